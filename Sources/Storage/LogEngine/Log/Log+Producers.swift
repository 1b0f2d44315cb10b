package import ApusPrimitives
package import ApusRecordFormat

extension Log {
    /// nil for a log that is unused since a clean stop. This does not open it.
    package var producerSummary: ProducerSummary? {
        state.withLock { $0.contents?.producerSummary }
    }

    /// Where the producer's open transaction begins; nil without one.
    package func transactionStart(of id: ProducerID) throws(LogError) -> Offset? {
        try withContents { (contents, _) throws(LogError) in
            contents.producers.transactionStart(of: id)
        }
    }

    /// nil if the log does not know the producer.
    package func producer(_ id: ProducerID) throws(LogError) -> KnownProducer? {
        try withContents { (contents, _) throws(LogError) in
            contents.producers.entries[id].map {
                KnownProducer(epoch: $0.epoch, isInTransaction: $0.transactionStart != nil)
            }
        }
    }

    /// Whether the batch comes directly after its producer's last one.
    package func isNextInSequence(_ header: RecordBatchHeader) throws(LogError) -> Bool {
        try withContents { (contents, _) throws(LogError) in
            guard let entry = contents.producers.entries[header.producerID] else { return false }
            return entry.epoch == header.producerEpoch
                && (entry.lastSequence &+ 1) & .max == header.baseSequence
        }
    }
}
