internal import ApusPrimitives
internal import Synchronization

/// Where a record was written.
public struct RecordReceipt: Sendable, Hashable {
    /// The name of the topic.
    public let topic: String
    /// The partition's number.
    public let partition: Int32
    /// nil if the broker did not say: with `acks` none, and rarely after a retry.
    public let offset: Int64?
    /// Milliseconds since 1970: the record's own time, or the broker's if the topic says so.
    public let timestamp: Int64
}

/// Receives the result of one record. Callbacks run one at a time, those of a partition in the
/// order of their records. Sending waits for them, so they must be quick.
public typealias DeliveryCallback = @Sendable (Result<RecordReceipt, KafkaError>) -> Void

/// A record that the client has taken. It is delivered whether or not you keep this.
public struct Delivery: Sendable {
    fileprivate let outcome: BatchOutcome
    fileprivate let index: Int
    private let timestamp: Timestamp

    init(_ outcome: BatchOutcome, index: Int, timestamp: Timestamp) {
        self.outcome = outcome
        self.index = index
        self.timestamp = timestamp
    }

    /// The partition that was chosen for the record.
    public var partition: Int32 { outcome.partition.partition.rawValue }

    /// Waits for the record's result. Any number of tasks may do so, at any time.
    ///
    /// - Throws: a `KafkaError` whose `isOutcomeUnknown` says whether the record may be in the log.
    ///   Cancellation ends the wait with such an error of the kind `cancelled`; delivery goes on.
    public func receipt() async throws -> RecordReceipt {
        let part = try await outcome.waitForPart(containing: index)
        let place = index - part.records.lowerBound
        return try part.result.get().receipt(at: place, timestamp, in: outcome.partition)
    }
}

/// Many deliveries, as runs of records that follow each other in a batch.
struct DeliveryRuns {
    private var runs: [(outcome: BatchOutcome, records: Range<Int>)] = []
    /// By partition number: the place of its latest run, or -1.
    private var latest: [Int] = []

    var isEmpty: Bool { runs.isEmpty }

    mutating func append(_ delivery: Delivery) {
        let number = Int(delivery.partition)
        if number >= latest.count { latest += repeatElement(-1, count: number + 1 - latest.count) }
        let (place, end) = (latest[number], delivery.index + 1)
        if place >= 0, runs[place].outcome === delivery.outcome,
            runs[place].records.upperBound == delivery.index
        {
            runs[place].records = runs[place].records.lowerBound..<end
        } else {
            latest[number] = runs.count
            runs.append((delivery.outcome, delivery.index..<end))
        }
    }

    /// Returns when all are delivered, or throws as `Delivery.receipt` does.
    nonisolated(nonsending) func wait() async throws {
        for (outcome, records) in runs {
            var next = records.lowerBound
            while next < records.upperBound {
                let part = try await outcome.waitForPart(containing: next)
                _ = try part.result.get()
                next = part.records.upperBound
            }
        }
    }
}

/// What a broker said about a batch that it accepted.
struct BatchPosition: Sendable {
    var firstOffset: Int64?
    var appendTime: Int64?

    func receipt(at index: Int, _ timestamp: Timestamp, in partition: TopicPartition)
        -> RecordReceipt
    {
        RecordReceipt(
            topic: partition.topic, partition: partition.partition.rawValue,
            offset: firstOffset.map { $0 + Int64(index) },
            timestamp: appendTime ?? timestamp.rawValue)
    }
}

typealias BatchResult = Result<BatchPosition, KafkaError>

/// The results of a batch's records, which all their `Delivery` values share. It does not hold the
/// records, so keeping a `Delivery` keeps no buffer. A batch that was split has several parts.
final class BatchOutcome: Sendable {
    struct Part: Sendable {
        let records: Range<Int>
        let result: BatchResult
    }

    private struct State {
        var parts: [Part] = []
        /// Created for the first waiter.
        var change: Promise<Void>?
    }

    let partition: TopicPartition
    private let state = Mutex(State())

    init(_ partition: TopicPartition) { self.partition = partition }

    /// The part with this record, or else a promise that succeeds when another part is added.
    func part(containing index: Int) -> (Part?, change: Promise<Void>?) {
        state.withLock { state in
            if let part = state.parts.first(where: { $0.records.contains(index) }) {
                return (part, nil)
            }
            state.change = state.change ?? Promise()
            return (nil, state.change)
        }
    }

    nonisolated(nonsending) func waitForPart(containing index: Int) async throws -> Part {
        while true {
            let (part, change) = part(containing: index)
            if let part { return part }
            do { try await change?.value } catch {
                throw KafkaError(
                    .cancelled, "cancelled while a record for \(partition) was on its way",
                    isOutcomeUnknown: true)
            }
        }
    }

    func add(_ part: Part) {
        state.withLock { state in
            state.parts.append(part)
            return state.change.take()
        }?.succeed()
    }
}

extension ProducerBatch {
    /// Tells the callbacks and the waiters.
    func complete(with result: BatchResult) {
        for callback in callbacks {
            callback.call(
                result.map {
                    $0.receipt(at: callback.index, callback.timestamp, in: outcome.partition)
                })
        }
        outcome.add(BatchOutcome.Part(records: firstIndex..<firstIndex + count, result: result))
    }

    func report(of result: BatchResult) -> DeliveryReport {
        var error: KafkaError?
        if case .failure(let failure) = result { error = failure }
        return DeliveryReport(
            topic: outcome.partition.topic, partition: outcome.partition.partition.rawValue,
            recordCount: count, firstOffset: try? result.get().firstOffset, error: error)
    }
}
