package import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
package import ApusWireProtocol

/// Moves replicas between this broker's log directories, one at a time (AlterReplicaLogDirs, KIP-113).
///
/// States of a move: *waiting* for those before it; *copying* on the cleaning lane, while the replica is in use;
/// *switching* as a job of the `Publication`, in which the partition takes no requests, the rest is copied, and the copy
/// replaces the log. A request for another directory cancels a replica's move. After a restart the moves in
/// the `MoveList` begin again. Copying is throttled, except for the rest at the switch.
///
/// Callable from any thread. The control loop owns the queue.
package final class ReplicaMoves: Sendable {
    private struct Move: Sendable {
        let partition: Partition
        let target: LogDirectory
        /// Ends when the move is cancelled.
        let scope: Scope
    }
    private final class Schedule {
        var targets: [TopicPartition: LogDirectory] = [:]
        var order = Queue<TopicPartition>()
        var running: Move?
        let list: MoveList

        init(_ list: MoveList) { self.list = list }
    }
    /// What other threads may know of the moves.
    private struct Shown {
        /// The replicas whose moves are waiting or running.
        var ids: Set<TopicPartition> = []
        var future: (directory: LogDirectory, copy: Log)?
    }
    private enum Failure: Error {
        case cancelled
        /// Records that were copied may be gone from the source.
        case truncated
        case laneIsFull
        case failed(String)
    }
    private typealias Completion = @Sendable (Failure?) -> Void

    /// Read at a time.
    private static let pieceBytes = 1 << 20
    /// How often a log is copied from its start before the move fails.
    private static let attempts = 3
    /// Copying repeats, at most `passes` times, until a pass takes less than `passMilliseconds`.
    private static let (passes, passMilliseconds): (Int, Int64) = (50, 500)
    /// A throttled move pauses for this long at a time.
    private static let pauseMilliseconds: Int64 = 50
    /// Delay before an attempt is repeated that a background lane had no room for.
    private static let retryMilliseconds: Int64 = 1000

    private let storage: Storage
    private let view: CurrentView
    private let publication: Publication
    private let schedule: LoopBound<Schedule>
    private let shown = Guarded(Shown())
    private var world: World { storage.world }

    /// Resumes the moves that the last process did not finish. Blocks while it reads their list.
    ///
    /// - Parameter listDirectory: where that list is kept.
    package init(
        storage: Storage, view: CurrentView, publication: Publication, listDirectory: String
    ) {
        self.storage = storage
        self.view = view
        self.publication = publication
        let scope = publication.scope
        schedule = LoopBound(
            Schedule(MoveList(in: listDirectory, world: storage.world, scope: scope)),
            on: scope.loop)
        guard let unfinished = MoveList.read(in: listDirectory, storage.world) else { return }
        for entry in unfinished {
            guard let topic = view.now.image.topic(entry.topicID) else { continue }
            let id = TopicPartition(topic: topic.name, partition: entry.partition)
            let code = begin(id, to: entry.path)
            if code != .noError {
                world.log(.warn, "replica \(id) cannot go on moving to \(entry.path): \(code)")
            }
        }
        scope.execute { [self] in schedule.value.list.save(always: true) }
    }

    /// Calls `done` when the moves that were begun so far would survive a restart.
    package func save(then done: @escaping @Sendable () -> Void) {
        publication.scope.execute { [self] in schedule.value.list.save(then: done) }
    }

    /// The copy that is being filled in the directory, if there is one.
    package func futureLog(in directory: LogDirectory) -> Log? {
        shown.withLock { $0.future?.directory === directory ? $0.future?.copy : nil }
    }

    /// Whether a move of the replica is waiting or running.
    func isMoving(_ id: TopicPartition) -> Bool { shown.withLock { $0.ids.contains(id) } }

    /// Starts to move a replica to the log directory at `path`.
    package func begin(_ id: TopicPartition, to path: String) -> ErrorCode {
        let now = view.now
        let targets = storage.partitionPlaces(now.settings).map { storage.directories[$0] }
        guard let target = targets.first(where: { $0.path == path }) else {
            return storage.unusableDirectories.contains(path) ? .kafkaStorageError : .logDirNotFound
        }
        if target.isOffline { return .kafkaStorageError }
        if partition(id) == nil { return .replicaNotAvailable }
        let isCordoned = now.settings.cordonedDirectories.contains { $0 == path || $0 == "*" }
        if isCordoned, target.log(id) == nil { return .invalidReplicaAssignment }
        publication.scope.execute { [self] in enqueue(id, for: target) }
        return .noError
    }

    private func partition(_ id: TopicPartition) -> Partition? {
        try? view.now.replica(id.topic, id.partition.rawValue)
    }

    // MARK: On the control loop

    private func enqueue(_ id: TopicPartition, for target: LogDirectory) {
        let schedule = schedule.value
        if let move = schedule.running, move.partition.id == id, move.scope.isOpen {
            if move.target === target { return }
            move.scope.end()
        }
        shown.withLock { _ = $0.ids.insert(id) }
        schedule.list.set(
            partition(id).map {
                MoveList.Entry(topicID: $0.topicID, partition: id.partition, path: target.path)
            }, for: id)
        if schedule.targets.updateValue(target, forKey: id) == nil { schedule.order.append(id) }
        startNext()
    }

    private func startNext() {
        let schedule = schedule.value
        while schedule.running == nil, let id = schedule.order.popFirst() {
            guard let target = schedule.targets.removeValue(forKey: id),
                let partition = partition(id),
                target.log(id)?.topicID != partition.topicID
            else {
                forget(id)
                continue
            }
            let move = Move(
                partition: partition, target: target, scope: publication.scope.makeChild())
            schedule.running = move
            start(move, attempt: 1)
        }
    }

    private func start(_ move: Move, attempt: Int) {
        let done: Completion = publication.scope.callback { [self] in
            ended(move, attempt: attempt, $0)
        }
        if !world.background.submit(to: .cleaning, { [self] in run(move, done) }) {
            done(.laneIsFull)
        }
    }

    private func ended(_ move: Move, attempt: Int, _ failure: Failure?) {
        let (id, path) = (move.partition.id, move.target.path)
        switch failure {
        case .laneIsFull:
            return publication.scope.schedule(after: Self.retryMilliseconds) { [self] in
                start(move, attempt: attempt)
            }
        case .truncated where attempt < Self.attempts: return start(move, attempt: attempt + 1)
        case nil: world.log(.info, "replica \(id) has moved to \(path)")
        case .cancelled: world.log(.info, "replica \(id) stays where it is")
        case .truncated:
            world.log(
                .error,
                "replica \(id) cannot be moved to \(path): the copied records were repeatedly truncated"
            )
        case .failed(let reason):
            world.log(.error, "replica \(id) cannot be moved to \(path): \(reason)")
        }
        if schedule.value.targets[id] == nil { forget(id) }
        move.scope.end()
        schedule.value.running = nil
        startNext()
        schedule.value.list.save()
    }

    private func forget(_ id: TopicPartition) {
        shown.withLock { _ = $0.ids.remove(id) }
        schedule.value.list.set(nil, for: id)
    }

    // MARK: In the background

    /// One attempt, up to the switch.
    private func run(_ move: Move, _ done: @escaping Completion) {
        guard move.scope.isOpen, partition(move.partition.id) === move.partition else {
            return done(.cancelled)
        }
        let source = move.partition.currentLog
        let copy: Log
        let truncations: Int
        do throws(LogError) {
            truncations = try source.truncationCount
            copy = try move.target.createCopy(
                LogDirectory.NewLog(
                    partition: move.partition.id, topicID: move.partition.topicID,
                    configuration: source.configuration))
        } catch {
            return done(.failed("\(error)"))
        }
        shown.withLock { $0.future = (move.target, copy) }
        let finish: Completion = { [self] failure in
            if failure != nil { move.target.discard(copy, of: source) }
            shown.withLock { $0.future = nil }
            // After a truncation, the source may lack the next batch, or have one that overlaps the copy.
            if case .failed = failure, let count = try? source.truncationCount, count != truncations
            {
                return done(.truncated)
            }
            done(failure)
        }
        do throws(Failure) {
            let throttle = ReplicationThrottle()
            for pass in 0..<Self.passes {
                let end = world.clock.monotonic().adding(milliseconds: Self.passMilliseconds)
                // Each pass may be twice as fast as the last, so the copy catches up with any producer.
                try fill(copy, from: source, move) { pace($0 >> pass, move, throttle) }
                try Self.attempt { () throws(LogError) in try copy.flush() }
                if world.clock.monotonic() < end { break }
            }
            let isTaken = publication.submit { [self] partitions in
                // Even a switch that fails ends every wait at the partition.
                guard move.scope.isOpen else { return finish(.cancelled) }
                // This stands if the log is being truncated, or was replaced or retired meanwhile.
                var failure: Failure? = .truncated
                partitions.replaceLog(of: move.partition) { current in
                    guard current === source else { return current }
                    do throws(Failure) {
                        let log = try complete(copy, of: source, after: truncations, move)
                        failure = nil
                        return log
                    } catch {
                        failure = error
                        return source
                    }
                }
                finish(failure)
            }
            if !isTaken { throw .laneIsFull }
        } catch {
            finish(error)
        }
    }

    /// Copies the rest, makes the copy the replica's log, and deletes the source. Nobody changes that meanwhile.
    ///
    /// - Parameter truncations: how many the source had seen when copying began.
    private func complete(
        _ copy: Log, of source: Log, after truncations: Int, _ move: Move
    ) throws(Failure) -> Log {
        try fill(copy, from: source, move)
        // In this order, so that a gap which is being filled shows in one of them.
        let hasGaps = !source.gaps.isEmpty
        let count = try Self.attempt { () throws(LogError) in try source.truncationCount }
        guard count == truncations else { throw .truncated }
        if hasGaps { throw .failed("records are missing that another replica may have") }
        let log = try Self.attempt { () throws(LogError) in
            let (end, copied) = (try source.logEndOffset, try copy.logEndOffset)
            guard copied == end else { throw .unexpectedEndOffset(expected: end, actual: copied) }
            try storage.carryNote(of: source, to: move.target)
            return try move.target.adopt(copy, of: source)
        }
        let name = LogName(partition: move.partition.id, topicID: move.partition.topicID)
        storage.deleteLogs([name], except: move.target)
        return log
    }

    /// Copies the missing batches, and verifies each one's checksum.
    ///
    /// - Parameter copied: called with the size of each batch.
    private func fill(
        _ copy: Log, from source: Log, _ move: Move, copied: (Int) -> Void = { _ in }
    ) throws(Failure) {
        var (range, first) = try Self.attempt { () throws(LogError) in
            let (copied, end) = (try copy.extent, try source.logEndOffset)
            let start = max(copied.endOffset, try source.logStartOffset)
            // If records were deleted before they were copied, the copy starts again. With a gap, it would keep
            // the transactions open whose markers were among them.
            let restarts = copied.startOffset == copied.endOffset || start > copied.endOffset
            return (min(start, end)..<end, restarts)
        }
        var batches = LogBatches(of: source, in: range, pieceBytes: Self.pieceBytes)
        while true {
            guard move.scope.isOpen else { throw .cancelled }
            let batch: RecordBatch?
            do throws(LogReadError) { batch = try batches.nextBatch() } catch {
                // Retention may have overtaken the copy, which then starts again where the source does.
                let (start, end) = try Self.attempt { () throws(LogError) in
                    (try source.logStartOffset, try copy.logEndOffset)
                }
                guard start > max(end, range.lowerBound) else { throw .failed("\(error)") }
                (range, first) = (start..<max(start, range.upperBound), true)
                batches = LogBatches(of: source, in: range, pieceBytes: Self.pieceBytes)
                continue
            }
            let isFirst = exchange(&first, with: false)
            let isCurrent = try Self.attempt { () throws(LogError) in
                // The source may start within its first batch, or before it after a compaction.
                let start =
                    batch.map { min($0.header.baseOffset, range.lowerBound) } ?? range.upperBound
                if isFirst, start > .zero {
                    try copy.truncateFully(startingAt: start)
                    guard try copy.takeProducers(of: source) else { return false }
                }
                if let batch { try copy.appendAsFollower(batch.bytes) }
                return true
            }
            guard isCurrent else { throw .truncated }
            guard let batch else { return }
            copied(batch.bytes.count)
        }
    }

    /// Blocks until the bytes are paid for, the move is cancelled, or the rate changes.
    private func pace(_ bytes: Int, _ move: Move, _ throttle: ReplicationThrottle) {
        var unpaid = bytes
        while move.scope.isOpen {
            let now = world.clock.monotonic()
            throttle.use(bytesPerSecond: view.now.settings.replicas.moveBytesPerSecond)
            throttle.spend(exchange(&unpaid, with: 0), at: now)
            if throttle.debtEnd(at: now) == nil { return }
            world.clock.pause(milliseconds: Self.pauseMilliseconds)
        }
    }

    private static func attempt<Value>(_ body: () throws(LogError) -> Value) throws(Failure)
        -> Value
    {
        do throws(LogError) { return try body() } catch { throw .failed("\(error)") }
    }
}
