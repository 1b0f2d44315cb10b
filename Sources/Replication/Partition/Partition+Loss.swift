internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a replica does while its log has gaps, where it had records (`Log.gaps`).
///
/// - As a follower it does not fetch, so it cannot join the in-sync set. Its log is replaced by an empty one,
///   unless the leader lacks those records too.
/// - It leads only if no whole replica can, and hands over once others are in sync (`Withdrawals`). Until then it
///   keeps consumers from skipping a gap, coordinators from loading, and followers from deleting what it lacks.
/// - A sole replica serves what it has.
extension Partition {
    /// Those that another replica may be able to fill.
    func gaps(_ state: inout State) -> [Range<Offset>] {
        state.machine.leadership.assignment.replicas.count > 1 ? state.log.gaps : []
    }

    /// Has a consumer retry where another replica may have records that this one has lost.
    /// Committed records wait for a later gap too, which may have had the marker that aborted them.
    func requireNoGap(at offset: Offset, _ isolation: Isolation, _ state: inout State)
        throws(Refusal)
    {
        let gap = gaps(&state).first {
            isolation == .committed ? offset < $0.upperBound : $0.contains(offset)
        }
        guard let gap else { return }
        throw Refusal(
            .kafkaStorageError,
            "this replica of \(id) has lost offset \(max(offset, gap.lowerBound))")
    }

    /// Whether a coordinator must wait for another replica. Known once the log has been opened.
    package var hasGaps: Bool { withState { !gaps(&$0).isEmpty } }

    /// Where the log would start if it had lost nothing.
    func startBeforeLoss(_ start: Offset, _ state: inout State) -> Offset {
        guard let gap = gaps(&state).first, gap.upperBound == start else { return start }
        return gap.lowerBound
    }

    /// Decides what becomes of a follower's gaps. Returns whether it may fetch now.
    func resolveGaps(leaderStart: Offset) -> Bool {
        let log = currentLog
        guard log.gaps.allSatisfy({ $0.upperBound <= leaderStart }) else {
            requestRefill()
            return false
        }
        log.acceptGaps()
        return true
    }

    /// Has the log replaced by an empty one, as soon as the metadata allows it.
    func requestRefill() {
        let wasRequested = withState { exchange(&$0.awaitsRefill, with: true) }
        if !wasRequested { context.whenRefillIsDue.withLock { $0 }() }
    }

    var awaitsRefill: Bool { withState { $0.awaitsRefill } }
}
