package import ApusPrimitives

/// An entry of the `.txnindex` of the segment that holds the transaction's abort marker. Readers of
/// committed data skip the producer's records between the two offsets.
package struct AbortedTransaction: Sendable, Equatable {
    package let producerID: ProducerID
    /// The transaction's first record, which may be in an earlier segment.
    package let firstOffset: Offset
    /// The offset of the marker.
    package let lastOffset: Offset
    /// The last stable offset when the marker was written: the start of the oldest other open
    /// transaction, or the offset after the marker.
    package let lastStableOffset: Offset
    /// The version of the entry's layout. Only 0 exists.
    package let version: Int16

    package init(
        producerID: ProducerID, firstOffset: Offset, lastOffset: Offset, lastStableOffset: Offset
    ) {
        self.producerID = producerID
        self.firstOffset = firstOffset
        self.lastOffset = lastOffset
        self.lastStableOffset = lastStableOffset
        version = 0
    }

    /// Whether the entry could belong to a segment with base offset `base`.
    package func isPlausible(inSegmentAt base: Offset) -> Bool {
        version == 0 && producerID > .none && firstOffset >= .zero && firstOffset < lastOffset
            && lastOffset >= base && lastStableOffset >= .zero
            && lastStableOffset.rawValue
                <= lastOffset.rawValue.addingReportingOverflow(1)
                .partialValue
    }
}

/// Layout: version (2), producer id (8), first offset (8), last offset (8), last stable offset (8).
extension AbortedTransaction: IndexEntry {
    package static let size = 34

    package init(from bytes: Bytes, at place: Int) {
        version = bytes.load(at: place, as: Int16.self)
        producerID = ProducerID(bytes.load(at: place + 2, as: Int64.self))
        firstOffset = Offset(bytes.load(at: place + 10, as: Int64.self))
        lastOffset = Offset(bytes.load(at: place + 18, as: Int64.self))
        lastStableOffset = Offset(bytes.load(at: place + 26, as: Int64.self))
    }

    package func write(into writer: inout ByteWriter) {
        writer.write(version)
        writer.write(producerID.rawValue)
        writer.write(firstOffset.rawValue)
        writer.write(lastOffset.rawValue)
        writer.write(lastStableOffset.rawValue)
    }

    package func mayFollow(_ earlier: AbortedTransaction) -> Bool {
        lastOffset > earlier.lastOffset
    }
}
