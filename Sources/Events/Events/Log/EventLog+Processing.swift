internal import ApusCodecs
internal import LogCore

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
    ///     A record that is too large for it leaves a letter without a value. Without the topic, a
    ///     record that fails ends the call with the handler's error, and is read again at the next start.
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
        let name = try Self.checked(name)
        try topic.codecs.requireReadable()
        if let deadLetters {
            let partitions = try await backend.describe(topic.name).partitions
            try await ensureSideTopic(deadLetters, partitions: partitions, sources: [topic.name])
        }
        let handling = Handling(
            backend: backend, topic: topic.name, name: name, retries: retries, pause: pause,
            deadLetters: deadLetters
        ) { try await handler(Event(raw: $0, codecs: topic.codecs)) }
        var (key, value) = (
            RecordCodec<RecordBytes?>.recordBytes, RecordCodec<RecordBytes?>.recordBytes
        )
        key.preparation = topic.codecs.key.preparation
        value.preparation = topic.codecs.value.preparation
        try await backend.explainingDeletions(in: [topic.name], for: name) {
            try await backend.process(
                ProcessRequest(
                    topic: topic.name, name: name, stop: stop, concurrency: concurrency,
                    codecs: (key, value), handler: { try await handling.handle($0, waiting: $1) }))
        }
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

    /// Returns false if the record's partition is given up during a pause.
    func handle(_ record: LogRecord, waiting wait: ProcessRequest.Pause) async throws -> Bool {
        var failures = 0
        while true {
            try Task.checkCancellation()
            do {
                try await handler(record)
                // A handler that was cancelled may have returned before its work was complete.
                try Task.checkCancellation()
                return true
            } catch {
                // Nor has it failed.
                try Task.checkCancellation()
                failures += 1
                if failures > retries || (error as? EventLogError)?.kind == .decodingFailed {
                    try await setAside(record, after: error)
                    return true
                }
            }
            guard try await wait(pause.wholeMilliseconds) else { return false }
        }
    }

    /// Writes the record's dead letter, without its contents if it is too large. Throws `error` if there
    /// are no dead letters.
    private func setAside(_ record: LogRecord, after error: any Error) async throws {
        guard let deadLetters else { throw error }
        let letter = NewRecord(deadLetter: record, of: topic, group: name, error: error)
        try await DeadLetterTopic(name: deadLetters, backend: backend).write([
            (letter, "offset \(record.offset) of \(topic)-\(record.partition)")
        ])
    }
}
