internal import ApusPrimitives
internal import ApusRecordFormat

/// Keeps a follower from copying a flipped bit in a base offset or a leader epoch: no checksum
/// covers them.
///
/// Offsets that jump in a topic that is not compacted, and epochs that fall, are asked for again.
/// That makes the leader check the place and repair it (`DamageWatch`). If it keeps sending them, its
/// log is like that, as where a topic was compacted earlier, and it is believed from then on.
///
/// In a compacted topic a jump is normal, and the next batch shows whether it is right. If the response ends
/// with the batch after a jump, it is asked for once more: the leader checks what it sends twice (`ReadChecks`).
struct HeaderDoubts {
    /// With the fetcher's pauses this is about nine seconds.
    private static let patience = 15

    /// Doubtful answers in a row.
    private var count = 0
    /// The fetch offset that was last repeated for a jump that nothing confirmed.
    private var repeated: Offset?

    /// Whether the batches are to be asked for again.
    mutating func refuses(
        _ records: Bytes, at position: LeaderSession.Position, isCompacted: @autoclosure () -> Bool
    ) -> Bool {
        if records.isEmpty || count >= Self.patience { return false }
        var (batches, next, epoch) = (RecordBatches(records), position.end, position.lastEpoch)
        var endsWithJump = false
        while let header = try? batches.next()?.header {
            if header.partitionLeaderEpoch < epoch || header.baseOffset > next && !isCompacted() {
                count += 1
                return true
            }
            endsWithJump = header.baseOffset > next
            (next, epoch) = (header.nextOffset, header.partitionLeaderEpoch)
        }
        count = 0
        // A batch that the size limit cuts off still shows its base offset.
        let isConfirmed =
            batches.remaining >= 8
            && Offset(records.load(at: batches.position, as: Int64.self)) >= next
        guard endsWithJump, !isConfirmed, repeated != position.end else { return false }
        repeated = position.end
        return true
    }
}
