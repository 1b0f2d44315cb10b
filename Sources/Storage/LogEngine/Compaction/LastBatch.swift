internal import ApusPrimitives
internal import ApusRecordFormat

/// A producer's last batch. Cleaning keeps at least its header, so that recovery finds the producer's
/// sequence number.
struct LastBatch: Sendable {
    /// nil if the producer has no sequence numbers in this epoch, as with offsets in transactions. Its
    /// first marker stays instead.
    let dataOffset: Offset?
    let epoch: ProducerEpoch

    func isThis(_ header: RecordBatchHeader) -> Bool {
        if let dataOffset { return header.lastOffset == dataOffset }
        return header.attributes.isControl && header.producerEpoch == epoch
    }
}
