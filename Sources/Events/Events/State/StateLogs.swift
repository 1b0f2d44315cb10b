internal import ApusPrimitives
internal import LogCore

/// The local logs from which a job reads its state.
///
/// On a store they are the state topic itself. For a cluster they are copies in a `CopyStore`. A copy
/// holds only committed records, and a checkpoint that is written after them, so reading on from the
/// checkpoint is right after any crash.
struct StateLogs: Sendable {
    /// How far a copy has the state topic.
    private struct Checkpoint {
        static let key = RecordBytes(StateKey.job(.checkpoint))

        let next: Int64
        /// When the copy last had all of it, in milliseconds since 1970.
        let completeAt: Int64
    }

    let topic: String
    /// Empty if the broker has no topic ids.
    let topicID: String
    private let backend: any EventBackend
    private let store: LogStore
    /// nil on a store.
    private let copies: CopyStore?

    init(job: String, partitions: Int, in log: EventLog) async throws {
        (topic, backend) = (Self.topic(of: job), log.backend)
        try await backend.ensure(
            topic, partitions: partitions, keeping: .newestPerKey, isState: true)
        let facts = try await backend.describe(topic)
        guard facts.partitions == partitions else {
            throw EventLogError(
                .partitionsDiffer,
                "the inputs of the job \(job) have \(partitions) partitions, and its state \(topic) "
                    + "has \(facts.partitions); to start again, call log.reset(job) or give the job a "
                    + "new name")
        }
        guard try await !backend.deletesRecords(topic) else {
            throw EventLogError(
                .invalidArgument,
                "the job \(job) would lose its state in \(topic), which deletes old records; compact "
                    + "that topic instead, or give the job another name")
        }
        topicID = facts.id
        if let own = backend.store {
            (store, copies) = (own, nil)
            return
        }
        let copies = try await CopyStore(named: job, of: log)
        (store, self.copies) = (copies.store, copies)
        // Copies of partitions that have moved to other instances would otherwise stay for ever.
        try? await store.perform { [self] in
            for number in copies.partitions where usableCopy(of: number, in: copies) == nil {
                try copies.discard(number)
            }
        }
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

    private var now: Int64 { backend.runtime.wallTime }

    func close() async { await copies?.close() }

    /// A log with all committed state of the partition.
    func load(_ partition: Int) async throws -> LogPartition {
        guard let copies else {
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
            return try await catchUp(partition, in: copies, keepsCopy: true)
        } catch let error as EventLogError where error.kind == .offsetOutOfRange {
            return try await catchUp(partition, in: copies, keepsCopy: false)
        }
    }

    /// Adds committed records to a copy.
    ///
    /// - Parameter next: the offset after them in the state topic, if it is known.
    func didCommit(_ records: [NewRecord], to log: LogPartition, next: Int64?) async throws {
        guard copies != nil else { return }
        try await write(
            records, next.map { Checkpoint(next: $0, completeAt: now) }, to: log)
    }

    private func catchUp(_ partition: Int, in copies: CopyStore, keepsCopy: Bool) async throws
        -> LogPartition
    {
        let began = now
        let (log, checkpoint) = try await store.perform { () -> (LogPartition, Checkpoint?) in
            if keepsCopy, let (log, checkpoint) = usableCopy(of: partition, in: copies) {
                return (log, checkpoint)
            }
            return (try copies.begin(partition), nil)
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

    /// nil if the copy is damaged or of another topic, or may have missed a deletion. Blocks.
    private func usableCopy(of partition: Int, in copies: CopyStore) -> (LogPartition, Checkpoint)?
    {
        guard let log = copies.log(of: partition), let checkpoint = try? checkpoint(of: log) else {
            return nil
        }
        return (log, checkpoint)
    }

    private func checkpoint(of log: LogPartition) throws -> Checkpoint? {
        guard let stored = try log.newestValue(forKey: Checkpoint.key) else { return nil }
        var reader = ByteReader(stored.bytes)
        let found = Checkpoint(next: try reader.readInt64(), completeAt: try reader.readInt64())
        let isUsable =
            try !topicID.isEmpty && reader.readBytes(count: reader.remaining) == Bytes(topicID)
            && found.completeAt > now - Retention.trustedLag.wholeMilliseconds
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
