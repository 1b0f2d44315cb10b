internal import LogCore

extension EventLog {
    /// Reads a topic under a name, and commits each batch's output with the name's positions. So each
    /// record has its output exactly once.
    ///
    ///     try await log.transform(orders, as: "invoicing") { batch, output in
    ///         for order in batch { try output.append(Invoice(order.value), to: invoices) }
    ///     }
    ///
    /// After a crash or a rebalance `body` may see a record again, so anything else that it does can
    /// happen twice. For state, several inputs or windows, run a `StreamJob`.
    ///
    /// - Throws: the error of `body`, or an `EventLogError`. A later call goes on without losing or
    ///   repeating output.
    public nonisolated(nonsending) func transform<Key, Value>(
        _ topic: EventTopic<Key, Value>, as name: String, until stop: StopPoint = .cancelled,
        _ body:
            nonisolated(nonsending) (EventBatch<Key, Value>, inout EventOutput) async throws ->
            Void
    ) async throws {
        _ = try await backend.describe(topic.name)
        let preparations = topic.codecs.preparation.map { [(topic: topic.name, step: $0)] } ?? []
        try await backend.work(
            WorkRequest(topics: [topic.name], name: try Self.checked(name), instance: instance),
            preparing: preparations
        ) { feed in
            var loop = WorkLoop(feed, Stateless(), until: stop)
            try await loop.run { inbox in
                var (records, output) = ([LogRecord](), EventOutput())
                for number in inbox.lanes.indices {
                    while inbox.lanes[number].nextTime != nil {
                        records.append(inbox.lanes[number].take())
                    }
                }
                if !records.isEmpty {
                    try await body(EventBatch(records: records, codecs: topic.codecs), &output)
                }
                return output
            }
        }
    }
}

private struct Stateless: Worker {
    let mergesByTime = false
    let hasWork = false

    func reset() {}
    nonisolated(nonsending) func prepare(_ places: [Place]) async throws {}
    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {}
}
