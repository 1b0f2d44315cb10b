package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
package import ApusWireProtocol
package import LogCore
internal import Synchronization

/// Moves replicas from one log directory of this broker to another (AlterReplicaLogDirs, KIP-113).
///
/// States of a move: *waiting* for those before it; *copying*, while the replica is used as ever; *closing*:
/// for a moment the partition takes no requests, the rest is copied, and the copy takes the log's place. A
/// move that is asked for again with the replica's present directory is given up. A restart gives up all.
///
/// Callable from any thread.
package final class ReplicaMoves: Sendable {
    private struct Move: Sendable {
        let target: LogDirectory
        /// Set while it copies.
        var copy: Log?
    }
    private struct State {
        var moves: [TopicPartition: Move] = [:]
        var waiting = Queue<TopicPartition>()
        var isRunning = false
    }
    private enum Failure: Error, CustomStringConvertible {
        case log(LogError)
        case reading(LogReadError)
        case isUnwanted
        case isCut

        var description: String {
            switch self {
            case .log(let error): "\(error)"
            case .reading(let error): "\(error)"
            case .isUnwanted: "the move was cancelled"
            case .isCut: "the copied records were repeatedly truncated"
            }
        }
    }

    /// Read at a time.
    private static let pieceBytes = 1 << 20
    /// So often a log is copied from its start before it is given up.
    private static let attempts = 3
    /// So often what has come meanwhile is copied while the partition is in use, if it takes longer than a
    /// moment (in milliseconds).
    private static let (passes, moment): (Int, Int64) = (50, 500)

    private let storage: Storage
    private let view: CurrentView
    private let publication: Publication
    private let state = Mutex(State())
    private let isStopped = Atomic<Bool>(false)
    private var world: World { storage.world }

    package init(storage: Storage, view: CurrentView, publication: Publication) {
        self.storage = storage
        self.view = view
        self.publication = publication
    }

    /// A copy that is being filled, for who asks how far it is.
    package struct Unfinished: Sendable {
        package let partition: TopicPartition
        package let directory: LogDirectory
        package let copy: Log
    }

    package var unfinished: [Unfinished] {
        state.withLock { state in
            state.moves.sorted { $0.key < $1.key }.compactMap { id, move in
                move.copy.map { Unfinished(partition: id, directory: move.target, copy: $0) }
            }
        }
    }

    func isMoving(_ id: TopicPartition) -> Bool { state.withLock { $0.moves[id] != nil } }

    /// Moves under way end at their next look.
    package func stop() { isStopped.store(true, ordering: .relaxed) }

    /// Begins to move a replica to the log directory at `path`.
    package func begin(_ id: TopicPartition, to path: String) -> ErrorCode {
        let targets = storage.partitionPlaces(view.now.settings).map { storage.directories[$0] }
        guard let target = targets.first(where: { $0.path == path }) else {
            let isUnusable = storage.unusableDirectories.contains(path)
            return isUnusable ? .kafkaStorageError : .logDirNotFound
        }
        if target.isOffline { return .kafkaStorageError }
        guard let partition = partition(id) else { return .replicaNotAvailable }
        let isCordoned = view.now.settings.cordonedDirectories.contains { $0 == path || $0 == "*" }
        if isCordoned, target.log(id) == nil { return .invalidReplicaAssignment }
        let mustRun = state.withLock { state in
            if target.log(id)?.topicID == partition.topicID {
                state.moves[id] = nil
                return false
            }
            if state.moves[id]?.target === target { return false }
            state.moves[id] = Move(target: target)
            state.waiting.append(id)
            defer { state.isRunning = true }
            return !state.isRunning
        }
        if mustRun, !world.background.submit(to: .cleaning, { [self] in run() }) {
            state.withLock { $0 = State() }
            return .kafkaStorageError
        }
        return .noError
    }

    private func partition(_ id: TopicPartition) -> Partition? {
        let held = view.now.partitions(of: id.topic)
        let index = Int(id.partition.rawValue)
        return held.indices.contains(index) ? held[index] : nil
    }

    // MARK: On a background thread

    private func run() {
        while let (id, target) = next() {
            do throws(Failure) {
                try move(id, to: target)
                world.log(.info, "replica \(id) has moved to \(target.path)")
            } catch .isUnwanted {
                world.log(.info, "replica \(id) stays where it is")
            } catch {
                world.log(.error, "replica \(id) cannot be moved to \(target.path): \(error)")
            }
            state.withLock { state in
                // Another directory may have been asked for.
                if state.moves[id]?.target === target { state.moves[id] = nil }
            }
        }
    }

    private func next() -> (TopicPartition, LogDirectory)? {
        state.withLock { state in
            while !isStopped.load(ordering: .relaxed), let id = state.waiting.popFirst() {
                if let move = state.moves[id] { return (id, move.target) }
            }
            state.isRunning = false
            return nil
        }
    }

    private func isWanted(_ id: TopicPartition, in target: LogDirectory) -> Bool {
        !isStopped.load(ordering: .relaxed)
            && state.withLock { $0.moves[id]?.target === target }
    }

    private func move(_ id: TopicPartition, to target: LogDirectory) throws(Failure) {
        for _ in 0..<Self.attempts {
            guard let partition = partition(id) else { throw .isUnwanted }
            let copy: Log
            do throws(LogError) {
                copy = try target.makeCopy(
                    LogDirectory.NewLog(
                        partition: id, topicID: partition.topicID,
                        configuration: partition.log.configuration))
            } catch {
                throw .log(error)
            }
            state.withLock { $0.moves[id]?.copy = copy }
            do throws(Failure) {
                return try move(partition, by: copy, to: target)
            } catch {
                target.discard(copy)
                guard case .isCut = error else { throw error }
            }
        }
        throw .isCut
    }

    private func move(
        _ partition: Partition, by copy: Log, to target: LogDirectory
    ) throws(Failure) {
        let source = partition.log
        let cutCount = try Self.attempt { () throws(LogError) in try source.cutCount }
        // What takes long is done while the partition is in use, until what has come meanwhile takes a
        // moment: then the partition, and all that the metadata asks for, has to wait.
        for _ in 0..<Self.passes {
            let end = world.clock.monotonic().adding(milliseconds: Self.moment)
            try fill(copy, from: source, for: target)
            try Self.attempt { () throws(LogError) in try copy.flush() }
            if world.clock.monotonic() < end { break }
        }
        // So it stays where the log is being cut now. The next attempt notices a partition that has gone.
        var result = Result<Void, Failure>.failure(.isCut)
        publication.replaceLog(of: partition) { [self] in
            do throws(Failure) {
                try fill(copy, from: source, for: target)
                let (count, end) = try Self.attempt { () throws(LogError) in
                    (try source.cutCount, try source.logEndOffset)
                }
                guard count == cutCount else { throw .isCut }
                let log = try Self.attempt { () throws(LogError) in
                    guard try copy.logEndOffset == end else {
                        throw .unexpectedEndOffset(expected: end, actual: try copy.logEndOffset)
                    }
                    return try target.adopt(copy, of: source)
                }
                storage.deleteLog(partition.id, of: partition.topicID, except: target)
                result = .success(())
                return log
            } catch {
                result = .failure(error)
                return source
            }
        }
        try result.get()
    }

    /// Copies what is not there yet, batch by batch, each proven to be what was written.
    private func fill(
        _ copy: Log, from source: Log, for target: LogDirectory
    ) throws(Failure) {
        let (range, isNew) = try Self.attempt { () throws(LogError) in
            let (copied, end) = (try copy.extent, try source.logEndOffset)
            let start = max(copied.endOffset, try source.logStartOffset)
            return (min(start, end)..<end, copied.startOffset == copied.endOffset)
        }
        var first = isNew
        var batches = LogBatches(of: source, in: range, pieceBytes: Self.pieceBytes)
        while true {
            guard isWanted(source.topicPartition, in: target) else { throw .isUnwanted }
            let batch: RecordBatch?
            do throws(LogReadError) { batch = try batches.nextBatch() } catch {
                throw .reading(error)
            }
            let isFirst = first
            first = false
            try Self.attempt { () throws(LogError) in
                // The source may begin later than at 0, with or without records.
                let start = batch?.header.baseOffset ?? range.upperBound
                if isFirst, start > .zero { try copy.truncateFully(startingAt: start) }
                if let batch { try copy.appendAsFollower(batch.bytes) }
            }
            if batch == nil { return }
        }
    }

    private static func attempt<Value>(
        _ body: () throws(LogError) -> Value
    ) throws(Failure) -> Value {
        do throws(LogError) { return try body() } catch { throw .log(error) }
    }
}
