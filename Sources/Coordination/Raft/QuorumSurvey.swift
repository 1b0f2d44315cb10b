internal import ApusMetadata
package import ApusPrimitives

/// This node's part in the metadata quorum at one moment.
package struct QuorumSurvey: Sendable {
    /// As Kafka names it.
    package let state: String
    package let leader: BrokerID
    package let vote: BrokerID
    package let epoch: LeaderEpoch
    package let highWatermark: Offset
    package let logEnd: Offset
    package let lastEpoch: LeaderEpoch
    package let voterCount: Int
    /// See `QuorumMachine.awaitsVote`.
    package let awaitsVote: Bool
    /// Only the leader knows.
    package let observerCount: Int?
    /// nil where there were none lately.
    package let elections: RecentTimes.Summary?
    package let commits: RecentTimes.Summary?

    init(_ machine: QuorumMachine, _ meter: QuorumMeter, at now: MonotonicTime) {
        var isLeader = false
        switch machine.role {
        case .leader:
            isLeader = true
            state = machine.role.name
        // Whoever has no vote only observes.
        case .unattached where !machine.isVoter, .follower where !machine.isVoter:
            state = "observer"
        default: state = machine.role.name
        }
        leader = machine.knownLeader?.id ?? .none
        vote = machine.vote?.id ?? .none
        epoch = machine.epoch
        highWatermark = machine.highWatermark ?? .none
        logEnd = machine.log.end
        lastEpoch = machine.log.lastEpoch
        awaitsVote = machine.awaitsVote
        voterCount = machine.voters.count
        observerCount = isLeader ? machine.observers(at: now).count : nil
        elections = meter.elections.summary(at: now)
        commits = meter.commits.summary(at: now)
    }
}
