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
    /// happen twice. A batch has about as many records as `body` has handled in a second, or more if that
    /// hardly makes the call slower. For state, several inputs or windows, run a `StreamJob`.
    ///
    /// - Throws: the error of `body`, or an `EventLogError`. A later call goes on without losing or
    ///   repeating output.
    public nonisolated(nonsending) func transform<Key, Value>(
        _ topic: EventTopic<Key, Value>, as name: String, until stop: StopPoint = .cancelled,
        _ body:
            nonisolated(nonsending) (EventBatch<Key, Value>, inout EventOutput) async throws ->
            Void
    ) async throws {
        try topic.codecs.requireReadable()
        _ = try await backend.describe(topic.name)
        let preparations = topic.codecs.preparation.map { [(topic: topic.name, step: $0)] } ?? []
        try await backend.work(
            WorkRequest(topics: [topic.name], name: try Self.checked(name), instance: instance),
            preparing: preparations
        ) { feed in
            let (batches, runtime) = (PacedBatches(), backend.runtime)
            var pace = Pace(allowsFixedCost: true)
            var loop = WorkLoop(feed, batches, until: stop, runtime)
            try await loop.run { inbox in
                var output = EventOutput()
                let records = batches.take(pace.limit ?? .max, from: inbox)
                if records.isEmpty { return output }
                pace.begin(at: runtime.now)
                try await body(EventBatch(records: records, codecs: topic.codecs), &output)
                pace.didFinish(records.count, at: runtime.now)
                return output
            }
        }
    }
}

/// Cuts what has arrived into batches. The partitions take turns at being first.
private final class PacedBatches: Worker {
    /// A store takes only so much output in one transaction.
    private static let batchBytes = 1 << 20

    let drainsFeed = false
    let patience: Int64? = nil
    private var turn = 0

    func take(_ limit: Int, from inbox: Inbox) -> [LogRecord] {
        var (records, bytes) = ([LogRecord](), 0)
        turn += 1
        for step in inbox.queues.indices {
            let queue = inbox.queues[(turn + step) % inbox.queues.count]
            while records.count < limit, bytes < Self.batchBytes, !queue.isAtTarget,
                let record = queue.first
            {
                records.append(record)
                bytes += record.sizeInBytes
                queue.removeFirst()
            }
        }
        return records
    }

    func hasWork(in inbox: Inbox) -> Bool {
        inbox.queues.contains { !$0.isEmpty && !$0.isAtTarget }
    }
    func isAtTargets(of inbox: Inbox) -> Bool { inbox.queues.allSatisfy(\.isAtTarget) }

    func reset() {}

    nonisolated(nonsending) func prepare(_ inbox: Inbox, _ feed: any WorkFeed) async throws -> Bool
    {
        true
    }

    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {}
}
