package import ApusPrimitives

extension Log {
    /// nil where nobody has used the log since a clean stop: it is not opened for this.
    package var producerSummary: ProducerSummary? {
        state.withLock { $0.contents?.producerSummary }
    }

    /// Where the producer's open transaction begins; nil without one.
    package func transactionStart(of id: ProducerID) throws(LogError) -> Offset? {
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
