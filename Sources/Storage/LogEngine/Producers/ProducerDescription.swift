package import ApusPrimitives

/// An idempotent producer as a log remembers it (DescribeProducers, KIP-664).
package struct ProducerDescription: Sendable, Equatable {
    package let id: ProducerID
    package let epoch: ProducerEpoch
    package let lastSequence: Int32
    package let lastTimestamp: Timestamp
    package let coordinatorEpoch: Int32
    /// The first offset of its open transaction; `.none` without one.
    package let transactionStart: Offset
}

/// What a log knows about one producer.
package struct KnownProducer: Sendable, Equatable {
    package let epoch: ProducerEpoch
    /// It has an open transaction in this log.
    package let isInTransaction: Bool

    package init(epoch: ProducerEpoch, isInTransaction: Bool) {
        self.epoch = epoch
        self.isInTransaction = isInTransaction
    }
}

/// What metrics show of a log's producers.
package struct ProducerSummary: Sendable {
    package let count: Int
    package let lastStableOffset: Offset
    /// When the oldest open transaction got its last record; nil without one.
    package let silentSince: Timestamp?
}

extension ProducerID {
    /// The producer of a store's transactions, which no coordinator knows. A cluster counts its ids from 0, and never
    /// gets this far.
    package static let embeddedStore = ProducerID(0x4150_5553_0000_0001)
}
