package import ApusPrimitives
package import ApusRecordFormat

/// Which records of a partition `Kafka.process` handles one after another.
public struct ProcessingOrder: Sendable, Hashable {
    private let number: UInt8

    /// All records of a partition. Only different partitions run at the same time.
    public static let byPartition = ProcessingOrder(number: 0)
    /// Records with the same key. Records without a key have no order.
    public static let byKey = ProcessingOrder(number: 1)
    /// None of them.
    public static let unordered = ProcessingOrder(number: 2)

    func lane(of key: KafkaBytes?) -> Bytes? {
        self == .byPartition ? .empty : self == .byKey ? key?.bytes : nil
    }
}

/// What `Kafka.process` does next when a handler has thrown.
public struct RetryStep: Sendable, Hashable {
    /// nil for a retry topic.
    let times: Int?
    let delay: Duration

    /// Calls the handler again, up to `times` times, each after `delay`. This keeps the order, so
    /// the records that must follow this one wait.
    public static func inPlace(times: Int, after delay: Duration) -> RetryStep {
        RetryStep(times: times, delay: delay)
    }

    /// Moves the record to the topic `NAME-retry-N`, from which it is handled again after `delay`.
    /// This gives up the order, so no other record waits. N counts these steps from 0.
    public static func topic(after delay: Duration) -> RetryStep {
        RetryStep(times: nil, delay: delay)
    }
}

/// Thrown by a handler for a record that no retry can help. It goes straight to the dead letters;
/// in a share group it is rejected.
public struct UnprocessableRecord: Error, Sendable, CustomStringConvertible {
    /// The reason, which a dead letter of `process` carries in a header.
    public let description: String

    /// Creates the error.
    public init(_ reason: String) { description = reason }
}

extension KafkaEvent.Kind {
    /// A handler has thrown. The record is retried, or goes to the dead letters.
    public static let handlerFailed = Self("handlerFailed")
}

extension Kafka {
    /// Calls `handler` for each record of a topic as a member of a group, until the task is cancelled.
    ///
    /// Each record is handled at least once: the group's offset never passes a record that is not
    /// finished. A record is finished when its handler returns, or when its copy in a retry topic or
    /// the dead letters is acknowledged. Those topics are created if they are missing.
    ///
    /// On revocation, running handlers finish and their work is committed. If partitions are lost,
    /// their handlers are cancelled. When the task is cancelled, running handlers have
    /// `closeTimeout` to finish before they are cancelled too. The record of a cancelled handler is
    /// read again, even if the handler returns.
    ///
    /// - Parameters:
    ///   - concurrency: the most handlers that run at once.
    ///   - retry: the steps that follow a failure, in order. `UnprocessableRecord` and a failure to
    ///     decode skip them.
    ///   - deadLetters: the topic for records that fail in every step. Without it, such a record
    ///     ends the call with the handler's error, and is read again at the next start.
    ///   - settings: nil for the client's. `commitMode` is ignored.
    /// - Throws: `CancellationError` after a clean shutdown, and otherwise what ended the work.
    public func process<Key, Value>(
        _ topic: KafkaTopic<Key, Value>, group: String, concurrency: Int = 1,
        order: ProcessingOrder = .byKey, retry: [RetryStep] = [], deadLetters: String? = nil,
        settings: ConsumerSettings? = nil,
        _ handler: @escaping @Sendable (ConsumerRecord<Key, Value>) async throws -> Void
    ) async throws {
        let plan = try RetryPlan(topic.name, group: group, steps: retry, deadLetters: deadLetters)
        let codecs = Codecs(topic.key, topic.value)
        let service = ConsumerService(
            kafka: self, plan: plan, settings: settings ?? self.settings.consumer
        ) { try await handler(ConsumerRecord(raw: $0, codecs: codecs)) }
        try await service.run(
            concurrency: concurrency, order: order,
            preparing: (topic.key.preparation, topic.value.preparation))
    }

    /// Like `process`, for `EventLog`, whose handler does its own retries. Running handlers are
    /// cancelled as soon as the call ends.
    ///
    /// - Parameters:
    ///   - steps: those of the handler's codecs.
    ///   - failure: gives the error with which a loss ends the call, or nil to go on.
    ///   - handler: returns false if the record is not finished.
    package func schedule(
        _ topic: String, group: String, concurrency: Int, order: ProcessingOrder,
        until end: ReadEnd, settings: ConsumerSettings,
        preparing steps: (key: CodecPreparation?, value: CodecPreparation?),
        failure: @escaping @Sendable (DataLoss) -> (any Error)?,
        _ handler:
            @escaping @Sendable (RecordPlace, _ content: Bytes, _ partition: Int, RetryWait)
            async throws -> Bool
    ) async throws {
        let processor = try Processor(
            self, concurrency: concurrency, order: order, grace: .zero,
            handler: { raw, wait in
                let number = Int(raw.batch.partition.partition.rawValue)
                return try await handler(raw.place, raw.batch.records.content, number, wait)
            })
        try await processor.run(
            [topic], group: group, until: end, settings, preparing: steps,
            hooks: ConsumerHooks(dataLost: { if let error = failure($0) { processor.fail(error) } })
        )
    }
}
