internal import LogCore
internal import Synchronization

// A store has no partitions to lose. So `process` takes some records, and finishes them before it
// takes more.

extension StoreBackend {
    /// The same as on a cluster. A copy may be far larger than its source's limit, which counts compressed
    /// bytes.
    private static let generousLimit = 64 << 20
    private static let roomForHeaders = 64 << 10

    func reportLoss(_ message: String) { base.warn(message) }

    func ensure(_ topic: String, partitions: Int, forCopiesFrom sources: [String]) async throws {
        if let error = EventLogError(checking: topic) { throw error }
        try await base.perform {
            // The topic of a re-key step may not exist yet.
            let limits = sources.compactMap {
                try? base.programTopic($0).settings.maximumBatchBytes
            }
            var settings = TopicSettings()
            settings.maximumBatchBytes = min(
                max((limits.max() ?? 0) + Self.roomForHeaders, Self.generousLimit), 1 << 30)
            settings.segmentBytes = max(settings.segmentBytes, settings.maximumBatchBytes)
            _ = try base.openTopic(topic, partitions: partitions, settings: settings)
        }
    }

    func process(_ request: ProcessRequest) async throws {
        let codecs = Codecs(
            topic: request.topic, key: request.codecs.key, value: request.codecs.value)
        try await read(request.reading, for: codecs) { feed in
            while let records = try await feed.next(limit: 16 * request.concurrency) {
                let finished = Finished(of: records)
                do { try await handle(records, request, finished) } catch {
                    feed.markDone(finished.offsets)
                    throw error
                }
            }
        }
    }

    /// Returns when all of the records are finished.
    private func handle(_ records: [LogRecord], _ request: ProcessRequest, _ finished: Finished)
        async throws
    {
        @Sendable func work(through sequence: [Int]) async throws {
            for index in sequence {
                _ = try await request.handler(records[index]) { milliseconds in
                    try await runtime.sleep(milliseconds: milliseconds)
                    return true
                }
                finished.insert(index)
            }
        }
        if request.concurrency == 1 { return try await work(through: Array(records.indices)) }
        var keyed = Dictionary(grouping: records.indices) { records[$0].key }
        let sequences = (keyed.removeValue(forKey: nil) ?? []).map { [$0] } + keyed.values
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (started, sequence) in sequences.sorted(by: { $0[0] < $1[0] }).enumerated() {
                if started >= request.concurrency { try await group.next() }
                group.addTask { try await work(through: sequence) }
            }
            while try await group.next() != nil {}
        }
    }
}

/// Which of some records are finished.
private final class Finished: Sendable {
    private let records: [LogRecord]
    private let flags: Mutex<[Bool]>

    init(of records: [LogRecord]) {
        self.records = records
        flags = Mutex(Array(repeating: false, count: records.count))
    }

    func insert(_ index: Int) { flags.withLock { $0[index] = true } }

    /// For each partition, the offset up to which all are finished.
    var offsets: [Int: Int64] {
        var (offsets, stopped) = ([Int: Int64](), Set<Int>())
        for (record, isFinished) in zip(records, flags.withLock { $0 }) {
            if !isFinished { stopped.insert(record.partition) }
            if !stopped.contains(record.partition) { offsets[record.partition] = record.offset + 1 }
        }
        return offsets
    }
}
