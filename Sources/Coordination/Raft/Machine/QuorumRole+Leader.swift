package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

extension QuorumRole {
    package struct Leader: Sendable {
        /// Where the log ended at the election. The first record of this epoch lies here.
        let epochStart: Offset
        /// A record of this epoch is committed, so all before it are.
        package internal(set) var hasCommitted = false
        /// Everyone who fetches: voters and observers.
        package internal(set) var replicas: [QuorumReplica: ReplicaProgress] = [:]
        var heldFetches: [HeldFetch] = []
        /// Voters that fetched since the majority was last complete.
        var heard: Set<BrokerID> = []
        /// The majority must be complete again then.
        var quorumDeadline: MonotonicTime
        /// When BeginQuorumEpoch was last sent to a voter.
        var announcements: [BrokerID: MonotonicTime] = [:]
        package var change: VoterChange?
        /// What voters have said of themselves, while the log does not name them.
        var reported: [BrokerID: QuorumVoter] = [:]
        /// The addresses in each voter's latest UpdateRaftVoter, and when it arrived.
        package var addresses:
            [BrokerID: (endpoints: [QuorumVoter.Endpoint], time: MonotonicTime)] = [:]
    }

    /// How far a replica has come, as its fetches tell.
    package struct ReplicaProgress: Sendable {
        /// It has everything below, synced if it votes.
        package internal(set) var end: Offset
        package internal(set) var lastFetch: MonotonicTime
        /// When it last had everything that the leader had.
        package internal(set) var lastCaughtUp: MonotonicTime?
        /// The highest high watermark that it was told.
        var toldHighWatermark: Offset
        /// It was removed from the voters and has not fetched since.
        var isRemoved = false
    }

    /// A Fetch that found nothing new.
    struct HeldFetch: Sendable {
        let ticket: QuorumTicket
        let replica: QuorumReplica?
        let offset: Offset
        let knownHighWatermark: Offset
        var deadline: MonotonicTime
    }

    /// A change of the voters that somebody waits for. There is one at a time.
    package struct VoterChange: Sendable {
        package let ticket: QuorumTicket
        package let deadline: MonotonicTime
        var stage: Stage

        enum Stage: Sendable {
            /// The node that is to be added is asked for its versions.
            case checking(QuorumRequest.AddVoter)
            /// A removal waits until a majority of the remaining voters has fetched.
            case confirming(removal: BrokerID, heard: Set<BrokerID>)
            /// The record lies at the offset.
            case committing(Offset)
        }
    }
}
