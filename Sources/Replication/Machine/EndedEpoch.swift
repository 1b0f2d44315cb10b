internal import ApusPrimitives

/// How far a leader had got when its epoch ended.
///
/// A producer's wait begins after its append, and its result is passed on outside the partition's lock. An election can come
/// in between. Committed records are acknowledged all the same, because a producer would otherwise send them again.
struct EndedEpoch: Sendable {
    let epoch: LeaderEpoch
    /// The records below it are committed.
    let committed: Offset
    /// The records below it are committed, and known to be on this replica's disk.
    let flushed: Offset

    init(_ role: LeaderRole) {
        epoch = role.epoch
        committed = role.highWatermark
        flushed = min(committed, role.flushedEnd ?? .zero)
    }
}
