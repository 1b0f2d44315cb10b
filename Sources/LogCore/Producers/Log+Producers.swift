package import ApusPrimitives

/// What a log says of one producer.
package struct KnownProducer: Sendable, Equatable {
    package let epoch: ProducerEpoch
    /// A transaction of it has records here and no marker yet.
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
    /// Who writes the transactions of an embedded store (`StoreTransactions`). Clusters give ids from 0
    /// on, and never get so far.
    package static let embeddedStore = ProducerID(0x4150_5553_0000_0001)
}

extension Log {
    /// nil where nobody has used the log since a clean stop: it is not opened for this.
    package var producerSummary: ProducerSummary? {
        state.withLock { $0.contents?.producerSummary }
    }

    /// Where the producer's open transaction begins; nil without one.
    func transactionStart(of id: ProducerID) throws(LogError) -> Offset? {
        try withContents { (contents, _) throws(LogError) in
            contents.producers.transactionStart(of: id)
        }
    }

    /// nil where nothing is remembered of the producer.
    package func producer(_ id: ProducerID) throws(LogError) -> KnownProducer? {
        try withContents { (contents, _) throws(LogError) in
            contents.producers.entries[id].map {
                KnownProducer(epoch: $0.epoch, isInTransaction: $0.transactionStart != nil)
            }
        }
    }
}
