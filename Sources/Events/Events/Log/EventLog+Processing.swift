internal import LogCore
internal import Synchronization

extension EventLog {
    /// Calls `handler` for each record of a topic, as the consumer `name`, with retries and dead letters.
    ///
    /// Each record is handled at least once. Records with the same key are handled in order.
    ///
    /// - Parameters:
    ///   - concurrency: the most handlers that run at once.
    ///   - retries: how often a handler that has thrown is called again. A record that cannot be
    ///     decoded is not retried.
    ///   - pause: the time before each retry.
    ///   - deadLetters: the topic for records that fail every time, which is created if it is missing.
    ///     Without it, such a record ends the call with the handler's error, and is read again at the
    ///     next start.
    public func process<Key, Value>(
        _ topic: EventTopic<Key, Value>, as name: String, concurrency: Int = 1, retries: Int = 0,
        pause: Duration = .seconds(1), deadLetters: String? = nil,
        until stop: StopPoint = .cancelled,
        _ handler: @escaping @Sendable (Event<Key, Value>) async throws -> Void
    ) async throws {
        guard (1...100_000).contains(concurrency), retries >= 0 else {
            throw EventLogError(
                .invalidArgument, "concurrency must be 1 to 100000, and retries at least 0")
        }
        let start = ReadRequest.Start.named(try Self.checked(name), otherwise: .earliest)
        if let deadLetters {
            let partitions = try await backend.describe(topic.name).partitions
            try await ensureSideTopic(deadLetters, partitions: partitions, sources: [topic.name])
        }
        let handling = Handling(
            backend: backend, topic: topic.name, name: name, retries: retries, pause: pause,
            deadLetters: deadLetters
        ) { try await handler(Event(raw: $0, codecs: topic.codecs)) }
        let request = ReadRequest(topic: topic.name, start: start, stop: stop)
        try await backend.read(request, for: topic.codecs) { feed in
            // Few at a time, because a member that takes too long to ask again loses its partitions.
            while let records = try await feed.next(limit: 16 * concurrency) {
                let finished = Finished(of: records)
                do {
                    try await handling.handle(records, concurrency: concurrency, finished)
                } catch {
                    feed.markDone(finished.offsets)
                    throw error
                }
            }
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

/// What `process` does with its records.
private struct Handling: Sendable {
    let backend: any EventBackend
    let topic: String
    let name: String
    let retries: Int
    let pause: Duration
    let deadLetters: String?
    let handler: @Sendable (LogRecord) async throws -> Void

    /// Returns when all of the records are finished.
    func handle(_ records: [LogRecord], concurrency: Int, _ finished: Finished) async throws {
        @Sendable func work(through lane: [Int]) async throws {
            for index in lane {
                try await handle(records[index])
                finished.insert(index)
            }
        }
        if concurrency == 1 { return try await work(through: Array(records.indices)) }
        var keyed = Dictionary(grouping: records.indices) { records[$0].key }
        let lanes = (keyed.removeValue(forKey: nil) ?? []).map { [$0] } + keyed.values
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (started, lane) in lanes.enumerated() {
                if started >= concurrency { try await group.next() }
                group.addTask { try await work(through: lane) }
            }
            while try await group.next() != nil {}
        }
    }

    private func handle(_ record: LogRecord) async throws {
        var failures = 0
        while true {
            try Task.checkCancellation()
            do { return try await handler(record) } catch {
                // A handler that was cancelled has not failed.
                try Task.checkCancellation()
                failures += 1
                if failures > retries || (error as? EventLogError)?.kind == .decodingFailed {
                    guard let deadLetters else { throw error }
                    var output = EventOutput()
                    output.append(
                        NewRecord(deadLetter: record, of: topic, group: name, error: error),
                        to: deadLetters)
                    return try await backend.append(output)
                }
            }
            try await Task.sleep(for: .milliseconds(pause.wholeMilliseconds))
        }
    }
}
