internal import ApusPrimitives
internal import LogCore

/// The local logs from which a job reads its state.
///
/// On a store they are the state topic itself. For a cluster they are copies, a topic for each
/// partition, in a store of the job's own. A copy holds only committed records, and a checkpoint that is
/// written after them, so reading on from the checkpoint is right after any crash.
struct StateLogs: Sendable {
    /// How far a copy has the state topic.
    private struct Checkpoint {
        static let key = RecordBytes(StateKey.job(.checkpoint))

        let next: Int64
        /// When the copy last had all of it, in milliseconds since 1970.
        let completeAt: Int64
    }

    let topic: String
    private let backend: any EventBackend
    private let topicID: String
    private let store: LogStore
    private let temporaryPath: String?

    init(job: String, partitions: Int, in log: EventLog) async throws {
        (topic, backend) = (Self.topic(of: job), log.backend)
        try await backend.ensure(
            topic, partitions: partitions, keeping: .newestPerKey, isState: true)
        let facts = try await backend.describe(topic)
        guard facts.partitions == partitions else {
            throw EventLogError(
                .partitionsDiffer,
                "the inputs of the job \(job) have \(partitions) partitions, and its state \(topic) "
                    + "has \(facts.partitions); give the job a new name to start again")
        }
        guard try await !backend.deletesRecords(topic) else {
            throw EventLogError(
                .invalidArgument,
                "the job \(job) would lose its state in \(topic), which deletes old records; compact "
                    + "that topic instead, or give the job another name")
        }
        topicID = facts.id
        if let own = backend.store {
            (store, temporaryPath) = (own, nil)
            return
        }
        guard log.stateDirectory != "" else {
            throw EventLogError(.invalidArgument, "stateDirectory must be a path, or nil")
        }
        let parent = PosixProcess.variable("TMPDIR").flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        let path =
            log.stateDirectory.map { "\($0)/\(job)" }
            ?? "\(parent)/apus-state-\(UUID128.random(PosixRandom()))"
        temporaryPath = log.stateDirectory == nil ? path : nil
        do { store = try await LogStore.open(path) } catch { throw EventLogError.wrapping(error) }
    }

    static func topic(of job: String) -> String { "\(job)-state" }

    /// Throws if the program uses the state's topic for something else.
    static func requireAbsent(of job: String, from topics: [String]) throws {
        guard topics.contains(topic(of: job)) else { return }
        throw EventLogError(
            .invalidArgument,
            "the job \(job) keeps its state in \(topic(of: job)), so it cannot read or write that "
                + "topic; give the job another name")
    }

    private var isCopy: Bool { backend.store == nil }

    func close() async {
        guard isCopy else { return }
        // What an unclean close loses is read again from the cluster.
        try? await store.close()
        guard let temporaryPath else { return }
        try? await store.disk.run { PosixFileSystem().removeTree(temporaryPath) }
    }

    /// A log with all committed state of the partition.
    func load(_ partition: Int) async throws -> LogPartition {
        guard isCopy else {
            return try await store.perform {
                // A topic that a broker has created has no index yet.
                let topic = try store.topic(topic)
                var settings = topic.settings
                settings.indexesKeys = true
                if settings != topic.settings { try topic.update(settings) }
                return try topic.partition(partition)
            }
        }
        do {
            return try await catchUp(partition, keepsCopy: true)
        } catch let error as EventLogError where error.kind == .offsetOutOfRange {
            return try await catchUp(partition, keepsCopy: false)
        }
    }

    /// Adds committed records to a copy.
    ///
    /// - Parameter next: the offset after them in the state topic, if it is known.
    func didCommit(_ records: [NewRecord], to log: LogPartition, next: Int64?) async throws {
        guard isCopy else { return }
        try await write(
            records, next.map { Checkpoint(next: $0, completeAt: LogStore.now) }, to: log)
    }

    private func catchUp(_ partition: Int, keepsCopy: Bool) async throws -> LogPartition {
        let began = LogStore.now
        let (log, checkpoint) = try await store.perform {
            try open(partition, keepsCopy: keepsCopy)
        }
        let request = ReadRequest(
            topic: topic, start: .state(partition: partition, from: checkpoint?.next), stop: .end)
        try await backend.read(request) { feed in
            while let records = try await feed.next(limit: 10_000) {
                guard let last = records.last else { continue }
                try await write(
                    records.filter { $0.key != nil }.map { NewRecord($0.value, key: $0.key) },
                    Checkpoint(next: last.offset + 1, completeAt: checkpoint?.completeAt ?? began),
                    to: log)
            }
            try await write(
                [], feed.positions[partition].map { Checkpoint(next: $0, completeAt: began) },
                to: log)
        }
        return log
    }

    /// Begins a new copy if the old one is of another topic, or may have missed a deletion. Blocks.
    private func open(_ partition: Int, keepsCopy: Bool) throws -> (LogPartition, Checkpoint?) {
        let name = "partition-\(partition)"
        if let log = try? store.topic(name).partition(0) {
            if keepsCopy, let checkpoint = try? checkpoint(of: log) { return (log, checkpoint) }
            try store.deleteTopic(name)
        }
        var settings = TopicSettings.state
        // Nobody reads the copy in order, so nobody needs to see its deletions.
        settings.compaction.deletedKeyRetention = .zero
        return (try store.createTopic(name, settings: settings).partition(0), nil)
    }

    private func checkpoint(of log: LogPartition) throws -> Checkpoint? {
        guard let stored = try log.newestValue(forKey: Checkpoint.key) else { return nil }
        var reader = ByteReader(stored.bytes)
        let found = Checkpoint(next: try reader.readInt64(), completeAt: try reader.readInt64())
        let isUsable =
            try !topicID.isEmpty && reader.readBytes(count: reader.remaining) == Bytes(topicID)
            && found.completeAt > LogStore.now - Retention.trustedLag.wholeMilliseconds
        return isUsable ? found : nil
    }

    private func write(_ records: [NewRecord], _ checkpoint: Checkpoint?, to log: LogPartition)
        async throws
    {
        let last = checkpoint.map { checkpoint in
            let value = Bytes(numbers: checkpoint.next, checkpoint.completeAt, rest: Bytes(topicID))
            return NewRecord(RecordBytes(value), key: Checkpoint.key)
        }
        try await store.perform {
            for piece in records.pieces(of: 1 << 20) { try log.append(piece) }
            if let last { try log.append([last]) }
        }
    }
}
