internal import ApusPrimitives
internal import ApusRecordFormat

/// The last that a producer wrote, as far as the log remembers it: its batch stays, if need be
/// without records, so that recovery finds the producer's sequence number again.
struct LastBatch: Sendable {
    /// nil without sequence numbers in this epoch, as with offsets in transactions: its first marker stays.
    let dataOffset: Offset?
    let epoch: ProducerEpoch

    func isThis(_ header: RecordBatchHeader) -> Bool {
        if let dataOffset { return header.lastOffset == dataOffset }
        return header.attributes.isControl && header.producerEpoch == epoch
    }
}
