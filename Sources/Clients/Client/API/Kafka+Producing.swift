internal import Synchronization

extension Kafka {
    /// Sends a record and waits until it is delivered. It leaves after `linger`, so a loop that
    /// sends many records is much faster with `enqueue`.
    ///
    /// - Parameters:
    ///   - key: nil for a record without a key.
    ///   - partition: nil leaves the choice to the partitioner.
    ///   - timestamp: milliseconds since 1970, or nil for now.
    /// - Throws: a `KafkaError` whose `isOutcomeUnknown` says whether the record may be in the log,
    ///   or `CancellationError` if the task was cancelled before the client took the record.
    @discardableResult
    public nonisolated(nonsending) func send<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: KafkaTopic<Key, Value>,
        headers: [KafkaHeader] = [], partition: Int32? = nil, timestamp: Int64? = nil
    ) async throws -> RecordReceipt {
        let record = ProducerRecord(
            topic: topic.name, value: nil, headers: headers, partition: partition,
            timestamp: timestamp)
        return try await producer().submit(value, key, topic, record, .awaited).receipt()
    }

    /// Sends a record of raw bytes and waits until it is delivered. It throws as the typed `send`.
    @discardableResult
    public nonisolated(nonsending) func send(_ record: ProducerRecord) async throws -> RecordReceipt
    {
        try await producer().submit(record, .awaited).receipt()
    }

    /// Hands a record to the client, which sends it in the background. This waits only for a
    /// topic's first metadata and for room in the buffer. Records that one task enqueues for one
    /// partition are written in that order.
    ///
    /// - Parameters:
    ///   - key: nil for a record without a key.
    ///   - partition: nil leaves the choice to the partitioner.
    ///   - timestamp: milliseconds since 1970, or nil for now.
    ///   - onDelivery: receives the result. Without it, the next `flush` throws a failure.
    /// - Throws: only if the record was not taken. It is then never sent.
    @discardableResult
    public nonisolated(nonsending) func enqueue<Key, Value>(
        _ value: Value, key: Key? = nil, to topic: KafkaTopic<Key, Value>,
        headers: [KafkaHeader] = [], partition: Int32? = nil, timestamp: Int64? = nil,
        onDelivery: DeliveryCallback? = nil
    ) async throws -> Delivery {
        let record = ProducerRecord(
            topic: topic.name, value: nil, headers: headers, partition: partition,
            timestamp: timestamp)
        return try await producer().submit(value, key, topic, record, .init(onDelivery))
    }

    /// Hands a record of raw bytes to the client. It behaves as the typed `enqueue`.
    @discardableResult
    public nonisolated(nonsending) func enqueue(
        _ record: ProducerRecord, onDelivery: DeliveryCallback? = nil
    ) async throws -> Delivery {
        try await producer().submit(record, .init(onDelivery))
    }

    /// Sends the records that the client has taken so far, and waits for their results and callbacks.
    ///
    /// - Throws: the first failure since the last flush, among the records that were enqueued
    ///   without a callback. Cancellation ends the wait, and delivery goes on.
    public func flush() async throws { try await producer().flush() }

    /// Gets ready to send to a topic, and returns the number of its partitions. The first record
    /// does the same. The cluster creates a missing topic if `auto.create.topics.enable` allows it.
    @discardableResult
    public func prepareToSend(to topic: String) async throws -> Int {
        try await producer().partitionCount(of: topic)
    }

    func producer() throws -> Producer {
        if let producer = cachedProducer.withLock({ $0 }) { return producer }
        let producer = try part(Producer.self) { try Producer(cluster, settings.producer) }
        cachedProducer.withLock { $0 = producer }
        return producer
    }
}
