package import ApusPrimitives

/// The last leader epoch that each log of one directory has *noted*: it matched that epoch's leader up to the epoch's start,
/// and that much was on disk. Elections rank logs by it, because an epoch can commit records without writing one of its own.
///
/// One write of the file serves all logs that wait, so that a failover of many partitions takes few syncs. The file has room for
/// them beforehand, because a leader without its note could not even be read on a full disk.
///
/// Invariants:
/// - A note is in the file only after the log's records are on disk, and counts only once it is in the file.
/// - Truncation never lowers a note.
/// - A log that was emptied or has lost flushed records has none from before that.
///
/// Callable from any thread.
package final class EpochNotes: Sendable {
    private struct Entry: Equatable {
        let topicID: TopicID
        let epoch: LeaderEpoch
        /// An earlier process took it, so a loss that is found later may have come after it.
        var isInherited = false
    }

    private struct Request {
        let log: Log
        let epoch: LeaderEpoch
        let end: Offset
        let loss: LogLoss?
        let done: @Sendable (LogError?) -> Void
    }

    private struct State {
        var entries: [TopicPartition: Entry] = [:]
        /// Bound: a partition has one request for each of its leader epochs that the disk has yet to answer.
        var requests: [Request] = []
        var isWorking = false
        /// The file may have notes that `entries` has dropped.
        var isFileStale = false
        /// The logs that may take notes, and the most bytes that their lines take.
        var expected: Set<TopicPartition> = []
        var wantedRoom = 0
        var room = 0
    }

    /// Beside the topic's name: three numbers, a topic id, and what separates them.
    private static let lineBytes = 56

    package static let fileName = "apus-epoch-notes"

    private let directory: LogDirectory
    private let state = Guarded(State())
    /// Held from reading `entries` for the file until the file's new notes are among them.
    private let file: Guarded<TwinFile>

    private var context: DirectoryContext { directory.context }
    private var path: String { directory.path + "/" + Self.fileName }

    /// Reads the file, and drops the notes of logs that are missing or that recovery has found damaged. Blocks.
    package init(of directory: LogDirectory) {
        self.directory = directory
        file = Guarded(TwinFile(Self.fileName, in: directory.path), rank: .checkpoint)
        let lines: [[Substring]]
        do throws(LogError) {
            let (content, room) = try file.withLock { (file) throws(LogError) in
                (try file.read(directory.context), file.room)
            }
            state.withLock { $0.room = room }
            guard let content else { return }
            lines = try CheckpointText.decode(content, fields: 4, file: path)
        } catch {
            context.world.log(
                .warn,
                "elections rank the logs of \(directory.path) by their records alone: \(error)")
            state.withLock { $0.isFileStale = true }
            tidy()
            return
        }
        let damaged = directory.damagedAtStart
        var entries = State().entries
        for fields in lines {
            guard let index = Int32(fields[1]), let topicID = TopicID(fields[2]),
                let epoch = Int32(fields[3])
            else { continue }
            let id = TopicPartition(topic: String(fields[0]), partition: PartitionIndex(index))
            guard directory.log(id)?.topicID == topicID, !damaged.contains(id) else { continue }
            entries[id] = Entry(topicID: topicID, epoch: LeaderEpoch(epoch), isInherited: true)
        }
        state.withLock { [entries] in
            $0.entries = entries
            $0.isFileStale = entries.count < lines.count
        }
        tidy()
    }

    package func holds(_ log: Log) -> Bool { log.context === context }

    /// `.none` if the log has no note.
    package func epoch(of log: Log) -> LeaderEpoch {
        guard let entry = state.withLock({ $0.entries[log.topicPartition] }),
            entry.topicID == log.topicID,
            !(entry.isInherited && log.loss?.isCertain == true)
        else { return .none }
        return entry.epoch
    }

    /// Flushes the log up to `end`, and notes the epoch. Calls `done` once, from any thread, maybe this one.
    package func note(
        _ epoch: LeaderEpoch, of log: Log, upTo end: Offset,
        then done: @escaping @Sendable (LogError?) -> Void
    ) {
        let request = Request(log: log, epoch: epoch, end: end, loss: log.loss, done: done)
        let wasWorking = state.withLock { state in
            state.requests.append(request)
            return exchange(&state.isWorking, with: true)
        }
        if wasWorking || context.world.background.submit(to: .durability, work) { return }
        while let refused = takeRequests() {
            for request in refused { request.done(.syncRefused(log.topicPartition)) }
        }
    }

    /// Has the file grow in the background until it can take the notes of these logs too. If that fails, their notes will say so.
    package func makeRoom(for ids: [TopicPartition]) {
        let isDue = state.withLock { state in
            for id in ids where state.expected.insert(id).inserted {
                state.wantedRoom += id.topic.utf8.count + Self.lineBytes
            }
            return !ids.isEmpty && state.wantedRoom > state.room
        }
        guard isDue else { return }
        _ = context.world.background.submit(to: .loading) { [self] in
            file.withLock { file in
                while state.withLock({ $0.wantedRoom > $0.room }) {
                    if (try? write(adding: [:], to: &file)) == nil { return }
                }
            }
        }
    }

    /// Gives a copy of a log that log's note, before the copy takes its place. Blocks.
    package func carry(_ epoch: LeaderEpoch, to id: TopicPartition, of topicID: TopicID)
        throws(LogError)
    {
        if epoch == .none { return try withdraw([id]) }
        try file.withLock { (file) throws(LogError) in
            try write(adding: [id: Entry(topicID: topicID, epoch: epoch)], to: &file)
        }
    }

    /// When it returns, no later start finds notes of these logs. Call it before a log is created, or goes on without its end.
    /// Blocks.
    package func withdraw(_ ids: [TopicPartition]) throws(LogError) {
        try file.withLock { (file) throws(LogError) in
            forget(ids)
            if state.withLock({ $0.isFileStale }) { try write(adding: [:], to: &file) }
        }
    }

    package func withdrawAll() throws(LogError) {
        try withdraw(state.withLock { Array($0.entries.keys) })
    }

    /// For deleted logs. The file keeps their notes until its next write.
    package func forget(_ ids: [TopicPartition]) {
        let gone = ids.filter { directory.log($0) == nil }
        state.withLock { state in
            for id in ids where state.entries.removeValue(forKey: id) != nil {
                state.isFileStale = true
            }
            for id in gone where state.expected.remove(id) != nil {
                state.wantedRoom -= id.topic.utf8.count + Self.lineBytes
            }
        }
    }

    /// Withdraws the notes that were taken before a loss. Call it before the checkpoints are written, after which no start
    /// would find the loss again. Blocks.
    package func tidy() {
        let lossy = directory.losses.filter(\.value.isCertain).keys
        let outdated = state.withLock { state in
            lossy.filter { state.entries[$0]?.isInherited == true }
        }
        // The directory reports a failure, and the next call tries again.
        try? withdraw(outdated)
    }

    private func takeRequests() -> [Request]? {
        state.withLock { state in
            state.isWorking = !state.requests.isEmpty
            return state.isWorking ? exchange(&state.requests, with: []) : nil
        }
    }

    @Sendable private func work() {
        while let requests = takeRequests() {
            var errors = Log.commit(requests.map { ($0.log, $0.end) })
            file.withLock { store(requests, &errors, in: &$0) }
            for (request, error) in zip(requests, errors) { request.done(error) }
        }
    }

    /// - Parameter errors: of the flush of each request.
    private func store(_ requests: [Request], _ errors: inout [LogError?], in file: inout TwinFile)
    {
        var added = State().entries
        for (place, request) in requests.enumerated() where errors[place] == nil {
            let (log, id) = (request.log, request.log.topicPartition)
            guard directory.log(id) === log, log.loss == request.loss else {
                errors[place] = .closed(id)
                continue
            }
            if request.epoch > max(epoch(of: log), added[id]?.epoch ?? .none) {
                added[id] = Entry(topicID: log.topicID, epoch: request.epoch)
            }
        }
        do throws(LogError) {
            if !added.isEmpty { try write(adding: added, to: &file) }
        } catch {
            errors = errors.map { $0 ?? error }
        }
    }

    private func write(adding added: [TopicPartition: Entry], to file: inout TwinFile)
        throws(LogError)
    {
        let (known, wasStale, wantedRoom) = state.withLock { state in
            (state.entries, exchange(&state.isFileStale, with: false), state.wantedRoom)
        }
        let lines = known.merging(added) { $1 }.sorted { $0.key < $1.key }.map {
            "\($0.key.topic) \($0.key.partition) \($0.value.topicID) \($0.value.epoch)"
        }
        do throws(LogError) {
            try context.requireOnline()
            guard directory.isLocked else {
                throw .unusableDirectory(directory.path, reason: "it is closed")
            }
            try context.writing { () throws(FileError) in
                let text = CheckpointText.encode(lines)
                // Room for later notes must not cost these theirs.
                let room = added.isEmpty && !wasStale ? wantedRoom : 0
                // Otherwise damage to one file could bring a withdrawn note back.
                for _ in 0..<(wasStale ? 2 : 1) { try file.write(text, room: room, context.files) }
            }
        } catch {
            if wasStale || !added.isEmpty { state.withLock { $0.isFileStale = true } }
            throw error
        }
        state.withLock { [room = file.room] in
            $0.entries.merge(added) { $1 }
            $0.room = room
        }
    }
}

extension LogDirectory {
    /// The logs from which this start's recovery has removed more than a power cut can explain.
    package var damagedAtStart: Set<TopicPartition> {
        if report.keptJournal != nil { return Set(logs { _ in true }.map(\.topicPartition)) }
        let found = report.findings.filter {
            if case .unchecked = $0.kind { false } else { !$0.kind.isTornEnd }
        }
        return Set(found.map(\.partition))
    }

    /// Those of them that only end too early, and have left no sign of records beyond their recovery point.
    package var onlyShortenedAtStart: Set<TopicPartition> {
        if report.keptJournal != nil { return [] }
        let others = report.findings.filter {
            if case .endsBelowRecoveryPoint = $0.kind { false } else { true }
        }
        return damagedAtStart.subtracting(others.map(\.partition))
    }
}
