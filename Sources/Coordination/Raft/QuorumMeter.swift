internal import ApusPrimitives

/// How long elections and commits of the metadata quorum take, as this node sees it.
///
/// It looks at the quorum's machine after each step and needs no timer. Used on the quorum's loop only.
struct QuorumMeter: Sendable {
    /// From the first question for votes to a leader in a new epoch.
    private(set) var elections = RecentTimes()
    /// From a record in this leader's log to its commit. One at a time is followed.
    private(set) var commits = RecentTimes()
    private var election: (epoch: LeaderEpoch, start: MonotonicTime)?
    private var commit: (end: Offset, start: MonotonicTime)?

    mutating func note(_ machine: QuorumMachine, at now: MonotonicTime) {
        var isLeader = false
        switch machine.role {
        case .prospective, .candidate: if election == nil { election = (machine.epoch, now) }
        case .unattached, .resigned: break
        case .leader, .follower:
            if case .leader = machine.role { isLeader = true }
            // In the same epoch the leader that seemed lost was alive.
            if let election, machine.epoch > election.epoch {
                elections.add(from: election.start, to: now)
            }
            election = nil
        }
        let committed = machine.highWatermark ?? .zero
        if let followed = commit, isLeader, committed >= followed.end {
            commits.add(from: followed.start, to: now)
            commit = nil
        }
        if !isLeader {
            commit = nil
        } else if commit == nil, machine.log.end > committed {
            commit = (machine.log.end, now)
        }
    }
}
