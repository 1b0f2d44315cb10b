package import ApusPrimitives

/// A *gap* is an empty batch of `size` offsets. It keeps a partition from giving the offset of a
/// lost record to a new one, which groups would skip.
///
/// Its offsets never had records, so lags and counts leave them out.
package enum OffsetGap {
    /// Stored gaps are recognised by this size, so it cannot change.
    package static let size: Int64 = 100_000_000

    package static func isGap(_ header: RecordBatchHeader) -> Bool {
        header.recordCount == 0 && !header.hasProducerID
            && Int64(header.lastOffsetDelta) == size - 1
    }

    package static func batch() throws(CompressionError) -> Bytes {
        try RecordBatchBuilder().build(lastOffset: Offset(size - 1))
    }
}
