internal import ApusPrimitives

/// The records of a consumer, one at a time or in batches. One task at a time may iterate.
///
/// Records of a partition come in the order of their offsets. Asking for more tells the consumer that
/// the loop has finished with what it was given before. If a partition cannot be read, asking throws
/// until the partition is paused or moved with `seek`.
public struct ConsumerRecords<Key, Value>: AsyncSequence, Sendable {
    /// Seeks, pauses and commits, from any task.
    public let consumer: KafkaConsumer
    let codecs: Codecs<Key, Value>

    /// Goes on where the last iteration stopped.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(records: self) }

    /// The iterator of `ConsumerRecords`.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let records: ConsumerRecords

        /// Waits for the next record; nil at the `ReadEnd`.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws -> ConsumerRecord<Key, Value>? {
            guard let raw = try await records.consumer.driver.nextRecord() else { return nil }
            return ConsumerRecord(raw: raw, codecs: records.codecs)
        }

        /// Waits for the next record; nil at the `ReadEnd`.
        public mutating func next() async throws -> ConsumerRecord<Key, Value>? {
            try await next(isolation: nil)
        }
    }

    /// The same records in batches of up to `maxPollRecords`. A batch is never empty.
    public var batches: Batches { Batches(records: self) }

    /// A consumer's records in batches.
    public struct Batches: AsyncSequence, AsyncIteratorProtocol, Sendable {
        fileprivate let records: ConsumerRecords

        /// Goes on where the last iteration stopped.
        public func makeAsyncIterator() -> Batches { self }

        /// Waits for the next batch; nil at the `ReadEnd`.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws -> ConsumerBatch<Key, Value>? {
            while let batch = try await records.nextBatch(within: nil) {
                if !batch.isEmpty { return batch }
            }
            return nil
        }

        /// Waits for the next batch; nil at the `ReadEnd`.
        public mutating func next() async throws -> ConsumerBatch<Key, Value>? {
            try await next(isolation: nil)
        }
    }

    /// The next batch, for a loop that has other things to do when no records come.
    ///
    /// - Parameters:
    ///   - timeout: how long to wait for a record; nil for no limit.
    ///   - limit: the most records; nil for `maxPollRecords`.
    /// - Returns: nil at the `ReadEnd`. The batch is empty after the timeout, and may be after a
    ///   rebalance or when one partition has reached its end.
    public nonisolated(nonsending) func nextBatch(
        within timeout: Duration?, limit: Int? = nil
    ) async throws -> ConsumerBatch<Key, Value>? {
        let driver = consumer.driver
        let records = try await driver.nextBatch(
            limit: Swift.max(limit ?? driver.settings.maxPollRecords, 1),
            until: timeout.map { driver.cluster.clock.monotonic().adding($0) })
        return records.map { ConsumerBatch(records: $0, codecs: codecs) }
    }

    /// Commits every record so far and waits. See `KafkaConsumer.commit()`.
    public func commit() async throws { try await consumer.commit() }

    /// Commits a record and all before it in its partition, and waits.
    public func commit(_ record: ConsumerRecord<Key, Value>) async throws {
        try await consumer.commit(record)
    }

    /// Commits every record so far, without waiting.
    public func commitLater() { consumer.commitLater() }
}
