internal import ApusPrimitives
internal import ApusRecordFormat

/// A batch whose base offset is higher than expected. Only what follows it shows whether that is
/// damage.
///
/// No checksum covers a base offset. Compaction also leaves gaps, here or on the leader that this log
/// was copied from. After such a gap, the next batch starts after this one. If a bit has flipped
/// instead, the next batch overlaps this one, and fits the expected offset.
struct OffsetJump {
    let batch: LocatedBatch
    /// The end offset of the previous batch.
    let expected: Offset

    private var nextOffset: Offset { batch.header.nextOffset }

    /// The batch's end offset if it started at `expected`.
    private var nextIfExpected: Offset {
        expected.advanced(by: Int64(batch.header.lastOffsetDelta) + 1)
    }

    /// Whether a next batch that starts at `offset` proves the base offset wrong.
    func isRefuted(byNext offset: Offset) -> Bool {
        offset < nextOffset && offset >= nextIfExpected
    }

    /// Whether the recovery point proves the base offset wrong. It does if it is exactly
    /// `nextIfExpected`. This is for a batch that no valid batch follows.
    func isRefuted(byFlushUpTo point: Offset) -> Bool {
        point < nextOffset && point == nextIfExpected
    }

    var reason: String {
        "a batch at offset \(batch.header.baseOffset), \(expected) expected by what follows"
    }
}
