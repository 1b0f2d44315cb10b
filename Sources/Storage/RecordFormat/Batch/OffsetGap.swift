package import ApusPrimitives

/// A *gap* is an empty batch that spans a multiple of `unit` offsets. It keeps a partition from giving the offset of a
/// lost record to a new one, which groups would skip.
///
/// Its offsets never had records, so lags and counts leave them out.
package enum OffsetGap {
    /// Stored gaps are recognised by their sizes, so these two cannot change.
    package static let unit: Int64 = 1_000_000
    /// Of a *full* gap, the largest. It is taken if nobody knows how far the lost records went.
    package static let size: Int64 = 100_000_000

    package static func isGap(_ header: RecordBatchHeader) -> Bool {
        header.recordCount == 0 && !header.hasProducerID
            && isSize(Int64(header.lastOffsetDelta) + 1)
    }

    package static func isSize(_ count: Int64) -> Bool {
        (unit...size).contains(count) && count.isMultiple(of: unit)
    }

    package static func batch(of count: Int64) throws(CompressionError) -> Bytes {
        try RecordBatchBuilder().build(lastOffset: Offset(count - 1))
    }

    /// An offset that a partition's records are taken not to have reached: the one that its leaders have named, and at least
    /// a unit beyond its last gap or its beginning.
    package static func ceiling(named: Offset, gapEnd: Offset) -> Offset {
        max(named, min(gapEnd, Offset(.max - unit)).advanced(by: unit))
    }
}
