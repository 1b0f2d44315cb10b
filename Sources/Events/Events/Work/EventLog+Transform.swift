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
    /// hardly makes the call slower. It has fewer if its output would exceed about 4 MiB. If a store refuses
    /// the output as too large, `body` gets the records again in smaller batches. For state, several inputs
    /// or windows, run a `StreamJob`.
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
        var request = WorkRequest(
            topics: [topic.name], name: try Self.checked(name), instance: instance,
            stateDirectory: stateDirectory)
        request.stopsAtEnd = stop.isAtEnd
        let runtime = backend.runtime
        var budget = OutputBudget(bytes: runtime.limits.roundBytes)
        while true {
            do {
                return try await backend.work(request, preparing: preparations) { feed in
                    let batches = PacedBatches()
                    var pace = Pace(allowsFixedCost: true)
                    var loop = WorkLoop(feed, batches, until: stop, runtime)
                    try await loop.run { inbox in
                        var output = EventOutput()
                        let records = batches.take(
                            min(pace.limit ?? .max, budget.beginBatch()), from: inbox)
                        if records.isEmpty { return output }
                        pace.begin(at: runtime.now)
                        try await body(EventBatch(records: records, codecs: topic.codecs), &output)
                        pace.didFinish(records.count, at: runtime.now)
                        budget.didFinish(records.count, outputBytes: output.bytes)
                        return output
                    }
                }
            } catch let error as EventLogError {
                // A cluster refuses only single records, for which a smaller batch would not help.
                guard case .appendTooLarge? = error.cause as? LogStoreError, budget.shrink() else {
                    throw error
                }
            }
        }
    }
}

/// How many records a batch may have, so that its output fits a transaction.
private struct OutputBudget {
    private var bytes: Int
    private var limit = Int.max
    /// It is nil while a batch is being handled, so that an error of the handler is never retried.
    private var finished: (count: Int, outputBytes: Int)?

    init(bytes: Int) { self.bytes = bytes }

    /// Returns the most records for the batch.
    mutating func beginBatch() -> Int {
        finished = nil
        return limit
    }

    mutating func didFinish(_ count: Int, outputBytes: Int) {
        finished = (count, outputBytes)
        limit = max(bytes / max(outputBytes / count, 1), 1)
    }

    /// Notes that the last batch's output was refused. Returns false if no batch can be smaller.
    mutating func shrink() -> Bool {
        guard let refused = finished.take(), refused.count > 1 else { return false }
        bytes = min(bytes, refused.outputBytes / 2)
        return true
    }
}

/// Cuts what has arrived into batches. The partitions take turns at being first.
private final class PacedBatches: Worker {
    /// Large records tend to have large results, before an `OutputBudget` has seen any.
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
