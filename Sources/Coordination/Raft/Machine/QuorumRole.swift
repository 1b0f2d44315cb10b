package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat

/// What a node does in the quorum, and what it knows while it does so.
///
/// An observer is no role of its own: it is unattached or follows, and never stands for election.
/// Whether a node observes or votes is a matter of the voter set, which may change at any record.
package enum QuorumRole: Sendable {
    /// Looks for a leader.
    case unattached(Unattached)
    /// Asks whether it would win an election. The epoch is unchanged.
    case prospective(Prospective)
    /// Has voted for itself in a new epoch, and asks for votes.
    case candidate(Candidate)
    case leader(Leader)
    case follower(Follower)
    /// Led this epoch, and does so no more.
    case resigned(Resigned)

    package struct Unattached: Sendable {
        /// Who leads, where only the address is missing.
        package var leader: BrokerID?
        var electionDeadline: MonotonicTime
    }

    package struct Prospective: Sendable {
        /// The leader that was lost, to go back to if it turns out to be alive.
        package var leader: QuorumPeer?
        var ballot: Ballot
        package var deadline: MonotonicTime
    }

    package struct Candidate: Sendable {
        var ballot: Ballot
        package var deadline: MonotonicTime
        /// When to try again; nil while the election can still be won.
        var retryTime: MonotonicTime?
        /// The leader whose silence led to this election.
        var lostLeader: BrokerID?

        /// Whether the election is lost, or split so that only the lost leader could still decide it.
        func isHopeless(in voters: VoterSet) -> Bool {
            var expected = ballot
            if let lostLeader, ballot.hasRefusal { expected.count(lostLeader, isGranted: false) }
            return expected.isLost(in: voters)
        }
    }

    package struct Follower: Sendable {
        package var leader: QuorumPeer
        /// The leader counts as lost then.
        package var deadline: MonotonicTime
        /// The leader has answered a Fetch of this node, so there is no reason for an election.
        var hasFetched = false
        /// The leader did not answer, so another controller is asked who leads now.
        var asksOthers = false
        var download: Download?
        /// When to tell the leader next that this voter's entry in the log is wrong.
        var updateTime: MonotonicTime
        /// UpdateRaftVoter was sent, and no Fetch has succeeded since.
        var hasSentUpdate = false
        /// When a controller without a vote asks for one next.
        var joinTime: MonotonicTime
    }

    /// How far a snapshot has come from the leader.
    struct Download: Sendable {
        let snapshot: SnapshotID
        var position: Int64 = 0
    }

    package struct Resigned: Sendable {
        /// The other voters, the one with the longest log first.
        let successors: [QuorumReplica]
        /// Those that know of the end of the epoch.
        var informed: Set<BrokerID> = []

        package var deadline: MonotonicTime
    }
}

extension QuorumRole {
    /// Who leads the epoch, as far as this node knows.
    package func leader(self id: BrokerID) -> BrokerID? {
        switch self {
        case .unattached(let role): role.leader
        case .prospective(let role): role.leader?.id
        case .candidate: nil
        case .leader, .resigned: id
        case .follower(let role): role.leader.id
        }
    }

    /// When an election is due, where one is under way or waited for.
    var electionDeadline: MonotonicTime? {
        switch self {
        case .unattached(let role): role.electionDeadline
        case .prospective(let role): role.deadline
        case .candidate(let role): role.deadline
        case .follower(let role): role.deadline
        case .resigned(let role): role.deadline
        case .leader: nil
        }
    }

    /// For logs and metrics, as Kafka names the states.
    package var name: String {
        switch self {
        case .unattached: "unattached"
        case .prospective: "prospective"
        case .candidate: "candidate"
        case .leader: "leader"
        case .follower: "follower"
        case .resigned: "resigned"
        }
    }
}

/// Votes as they come in.
struct Ballot: Sendable {
    private(set) var granted: Set<BrokerID> = []
    private var refused: Set<BrokerID> = []

    /// - Parameter voter: gives itself the first vote.
    init(of voter: BrokerID) { granted = [voter] }

    mutating func count(_ voter: BrokerID, isGranted: Bool) {
        if isGranted {
            granted.insert(voter)
            refused.remove(voter)
        } else if !granted.contains(voter) {
            refused.insert(voter)
        }
    }

    var hasRefusal: Bool { !refused.isEmpty }

    func isDecided(by voter: BrokerID) -> Bool {
        granted.contains(voter) || refused.contains(voter)
    }

    func isWon(in set: VoterSet) -> Bool {
        set.voters.count { granted.contains($0.id) } >= set.majority
    }

    /// Too many refused for a majority to be left.
    func isLost(in set: VoterSet) -> Bool {
        set.voters.count { !refused.contains($0.id) } < set.majority
    }
}
