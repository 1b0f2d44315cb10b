internal import ApusPrimitives
package import LogCore

/// The local logs from which a job reads its state.
///
/// On a store they are the state topic itself. For a cluster they are copies in a `CopyStore`.
///
/// A job takes over an existing `NAME-state` only if that has the inputs' partition count and no
/// retention, and is not an input or an output.
struct StateLogs: Sendable {
    private typealias Checkpoint = CopyStore.Checkpoint

    /// The memory for the filters of all partitions' key indexes.
    static let filterBytes = 8 << 20

    let topic: String
    /// Empty if the broker has no topic ids.
    let topicID: String
    private let partitions: Int
    private let backend: any EventBackend
    private let store: LogStore
    /// nil on a store.
    private let copies: CopyStore?

    init(job: String, partitions: Int, in log: EventLog) async throws {
        (topic, self.partitions, backend) = (Self.topic(of: job), partitions, log.backend)
        try await backend.ensure(
            topic, partitions: partitions, keeping: .newestPerKey, isState: true)
        let facts = try await backend.describe(topic)
        guard facts.partitions == partitions else {
            throw EventLogError(
                .partitionsDiffer,
                "the inputs of the job \(job) have \(partitions) partitions, and its state \(topic) "
                    + "has \(facts.partitions); \(Self.afterGrowth)", refusal: .changedPartitions)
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
            for number in copies.partitions where copies.usable(number, of: source) == nil {
                try copies.discard(number)
            }
        }
    }

    /// The way forward when a job's inputs have more partitions than its state.
    static let afterGrowth =
        "to start again, call log.reset(job) or give the job a new name, and read a grown input "
        + "through job.rekey, because the older records of a key are in another partition"

    static func topic(of job: String) -> String { "\(job)-state" }

    private var now: Int64 { backend.runtime.wallTime }
    private var source: Bytes { Bytes(topicID) }

    /// - Parameter hasFailed: whether a copy has failed. The next run then reads all state again.
    func close(hasFailed: Bool = false) async {
        if hasFailed { await copies?.closeAndDiscard() } else { await copies?.close() }
    }

    /// A log with all committed state of the partition.
    func load(_ partition: Int) async throws -> LogPartition {
        let log = try await completeLog(of: partition)
        log.allowKeyFilters(ofBytes: Self.filterBytes / partitions)
        return log
    }

    /// Whether a job has committed to the topic. Blocks.
    private static func hasProgress(_ topic: Topic) throws -> Bool {
        let key = RecordBytes(StateKey.job(.progress, nil, Bytes("")))
        var reader = topic.reader()
        while let record = try reader.next() {
            if record.key == key { return true }
        }
        return false
    }

    private func completeLog(of partition: Int) async throws -> LogPartition {
        guard let copies else {
            return try await store.perform {
                // A topic that a broker has created has no index yet.
                let topic = try store.topic(topic)
                var settings = topic.settings
                // The default settings, on a topic that a job has used: the store has lost its own.
                if settings == TopicSettings(), try Self.hasProgress(topic) { settings = .state }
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
        guard let copies else { return }
        guard let next, let last = records.last else {
            return try await copies.write(records, nil, of: source, to: log)
        }
        try await copies.write(
            records + [LastCopied(last, at: next - 1).record],
            Checkpoint(next: next, completeAt: now),
            of: source, to: log)
    }

    /// Throws `offsetOutOfRange` if the topic does not have the copy's last record.
    private func catchUp(_ partition: Int, in copies: CopyStore, keepsCopy: Bool) async throws
        -> LogPartition
    {
        let began = now
        let (log, kept) = try await store.perform { () -> (LogPartition, (LastCopied, Int64)?) in
            if keepsCopy, let (log, checkpoint) = copies.usable(partition, of: source),
                let last = LastCopied(in: log)
            {
                return (log, (last, checkpoint.completeAt))
            }
            return (try copies.begin(partition), nil)
        }
        var expected = kept?.0
        let diverged = EventLogError(.offsetOutOfRange, "\(topic) differs from its local copy")
        let request = ReadRequest(
            topic: topic, start: .state(partition: partition, from: expected?.offset), stop: .end)
        try await backend.read(request) { feed in
            while var records = try await feed.next(limit: 10_000) {
                if !records.isEmpty, let expected = expected.take() {
                    guard LastCopied(records.removeFirst()) == expected else { throw diverged }
                }
                guard let last = records.last else { continue }
                try await copies.write(
                    records.filter { $0.key != nil }.map { NewRecord($0.value, key: $0.key) }
                        + [LastCopied(last).record],
                    Checkpoint(next: last.offset + 1, completeAt: kept?.1 ?? began), of: source,
                    to: log)
            }
            if expected != nil { throw diverged }
            // The copy of an empty partition stays empty, which spares the job its lookups.
            guard let next = feed.positions[partition], next > 0 else { return }
            try await copies.write(
                [], Checkpoint(next: next, completeAt: began), of: source, to: log)
        }
        return log
    }
}

/// The last record of the state topic that a copy has. A cluster that has lost records, as after an
/// unclean election, has another at that offset. One that compaction has removed costs a new copy.
package struct LastCopied: Equatable, Sendable {
    private static let key = RecordBytes(StateKey.job(.lastCopied))

    package let offset: Int64
    private let checksum: UInt32

    init(_ record: NewRecord, at offset: Int64) {
        let parts = [Bytes(numbers: record.timestamp ?? 0), record.key?.bytes, record.value?.bytes]
        self.offset = offset
        checksum = parts.reduce(0) { CRC32C.checksum($1 ?? .empty, continuing: $0) }
    }

    package init(_ record: LogRecord) {
        self.init(
            NewRecord(record.value, key: record.key, timestamp: record.timestamp), at: record.offset
        )
    }

    /// Blocks.
    init?(in copy: LogPartition) {
        guard let stored = try? copy.newestValue(forKey: Self.key)?.bytes, stored.count == 16 else {
            return nil
        }
        (offset, checksum) = (
            stored.load(at: 0, as: Int64.self), stored.load(at: 12, as: UInt32.self)
        )
    }

    var record: NewRecord {
        NewRecord(RecordBytes(Bytes(numbers: offset, Int64(checksum))), key: Self.key)
    }
}
