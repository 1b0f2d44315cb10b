package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// What the driver of a quorum machine does for it, in this order.
///
/// Reads and writes of the log must take place in the order of their effects; the driver need not
/// wait for one to end before it begins with a message.
package enum QuorumEffect: Sendable {
    /// Replace `quorum-state` durably, then say so with `electionPersisted`.
    ///
    /// It is the last effect of its step. What depends on it, and everything else that comes after
    /// it, stays in the machine until then, so no driver can let a vote out before it is synced.
    case persist(ElectionState)
    case send(QuorumRequestID, to: Destination, QuorumRequest)
    case answer(QuorumTicket, QuorumAnswer)

    /// Append this leader's batch.
    case append(LogBatch)
    /// Append batches as they came from the leader.
    case copy(ReceivedBatches)
    /// Cut the log, so that it ends at the offset.
    case truncate(to: Offset)
    /// Sync the log, then say so with `flushed`.
    case flush(FlushID)

    /// Write a piece of the leader's snapshot into its file; position 0 begins it again.
    case storeSnapshot(SnapshotID, position: Int64, Bytes)
    /// The snapshot is complete: sync it and let it take the place of the whole log, then say so
    /// with `snapshotInstalled`; or, if it cannot be used, `snapshotRefused`.
    case installSnapshot(SnapshotID)

    /// Everything below the offset is committed, and may be applied.
    case committed(Offset)
    /// This node leads, and everything before its epoch is committed: the controller may decide.
    case leadershipBegan(LeaderEpoch)
    /// What the controller decided in the epoch and is not committed yet may be lost.
    case leadershipEnded(LeaderEpoch)
    /// This node may stop now.
    case stopped
    /// Another node broke a rule that the quorum's safety rests on. Its message was not followed.
    /// Kafka ends the process here.
    case reportViolation(String)
    /// This node's metadata is of another history than the quorum's, so it must not go on. Nothing follows.
    case halt(String)

    package enum Destination: Sendable, Equatable {
        case peer(QuorumPeer)
        /// Any other controller, the next one each time, of those in
        /// `controller.quorum.bootstrap.servers` or `controller.quorum.voters`.
        case anyController
    }
}

/// A batch that this node appends as the leader.
package struct LogBatch: Sendable {
    package let baseOffset: Offset
    package let epoch: LeaderEpoch
    package let content: Content
    /// The timestamp that the batch must have; nil for the present time.
    package var timestamp: Timestamp?

    package enum Content: Sendable {
        /// The quorum's own records. The driver builds the batch.
        case controls([ControlRecord])
        case proposal(QuorumProposal)
    }
}

/// Effects in order, held back while an election state is on its way to the disk.
struct QuorumOutbox: Sendable {
    private var effects = Queue<QuorumEffect>()
    private var endsWithElection = false
    private var isPersisting = false

    mutating func append(_ effect: QuorumEffect) {
        effects.append(effect)
        endsWithElection = false
    }

    /// Nothing appended from here on leaves before the election state is synced.
    mutating func append(_ election: ElectionState) {
        // Nothing depends on the state before alone, so it need not be synced.
        if endsWithElection {
            effects[effects.count - 1] = .persist(election)
        } else {
            effects.append(.persist(election))
        }
        endsWithElection = true
    }

    mutating func electionPersisted() { isPersisting = false }

    /// Hands out what need not wait.
    mutating func release(into result: inout [QuorumEffect]) {
        while !isPersisting, let effect = effects.popFirst() {
            result.append(effect)
            if case .persist = effect { isPersisting = true }
        }
        if effects.isEmpty { endsWithElection = false }
    }
}
