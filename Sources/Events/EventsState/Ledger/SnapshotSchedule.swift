/// When the next snapshot is due, and which two are kept.
///
/// At a *checkpoint* every instance takes a digest of its state, and the one that asked for it writes the snapshot. The
/// checkpoint is *open* until that snapshot is announced.
///
/// Invariant: `latest` is after `previous` in both topics. So trimming up to `previous` harms no snapshot that counts later.
struct SnapshotSchedule: Sendable, Codable {
    private(set) var latest: StoredSnapshot?
    private(set) var previous: StoredSnapshot?
    /// The position of the last checkpoint, or 0, and its time.
    private var checkpoint: Int64 = 0
    private var checkpointTime: Int64 = 0
    private var bytesSince = 0
    private var hasCommandsSince = false

    /// What a record batch takes beside its value.
    private static let recordOverhead = 70

    /// Time counts too, so that a state with few commands has its digests compared, and so that another instance takes over from
    /// a writer that has died. A large state is given longer.
    ///
    /// - Parameter isLatestLost: whether an instance could no longer start from `latest`.
    func isDue(afterBytes limit: Int, time: Int64, isLatestLost: Bool) -> Bool {
        if checkpoint == 0 { return true }
        let size = latest?.size ?? 0
        let elapsed = Int(clamping: (time &- checkpointTime).magnitude)
        if checkpoint > latest?.position ?? 0 { return elapsed >= 30_000 + size / 1000 }
        return isLatestLost || bytesSince >= max(limit, size)
            || (hasCommandsSince && elapsed >= max(60_000, size / 100))
    }

    mutating func noteRecord(bytes: Int) { bytesSince += bytes + Self.recordOverhead }
    mutating func noteCommand() { hasCommandsSince = true }

    /// Returns false if another instance has opened one that the batch's writer had not seen.
    mutating func open(by batch: CommandBatch, position: Int64, time: Int64) -> Bool {
        guard batch.seen >= checkpoint else { return false }
        checkpoint = position
        checkpointTime = time
        bytesSince = 0
        hasCommandsSince = false
        return true
    }

    /// Returns false if it comes too late to count.
    mutating func announce(_ snapshot: StoredSnapshot) -> Bool {
        let isSameTopic =
            !snapshot.replacesLost
            && snapshot.topicID.utf8.elementsEqual((latest?.topicID ?? "").utf8)
        if let latest {
            guard snapshot.position > latest.position,
                snapshot.firstOffset > latest.firstOffset || !isSameTopic
            else { return false }
        }
        previous = isSameTopic ? latest : nil
        latest = snapshot
        return true
    }
}
