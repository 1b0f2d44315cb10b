package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// What nodes of the quorum ask each other, without its form on the wire.
///
/// Fields are as the sender gave them: the machine checks them. The cluster id, the topic and the
/// partition are the translation's to check.
package enum QuorumRequest: Sendable {
    case vote(Vote)
    case beginEpoch(BeginEpoch)
    case endEpoch(EndEpoch)
    case fetch(Fetch)
    case fetchSnapshot(FetchSnapshot)
    /// Which versions of `kraft.version` do you know? On the wire this is ApiVersions.
    case kraftVersions
    case addVoter(AddVoter)
    case removeVoter(QuorumReplica)
    case updateVoter(UpdateVoter)

    /// The node that asks, where the request tells.
    package var sender: BrokerID? {
        switch self {
        case .vote(let request): request.candidate.id
        case .beginEpoch(let request): request.leader.id
        case .endEpoch(let request): request.leader.id
        case .fetch(let request): request.replica?.id
        case .fetchSnapshot(let request): request.replica?.id
        case .updateVoter(let request): request.voter.id
        case .kraftVersions, .addVoter, .removeVoter: nil
        }
    }

    package struct Vote: Sendable {
        package var candidate: QuorumReplica
        package var epoch: LeaderEpoch
        /// Whom the candidate means to ask; nil or zero parts are not checked.
        package var voter: QuorumReplica?
        package var lastEpoch: LeaderEpoch
        package var logEnd: Offset
        /// Asks whether an election would be won. Changes no vote.
        package var isPreVote: Bool
        /// See `QuorumMachine.committedHistory`.
        package var history: Timestamp?
    }

    /// A new leader makes itself known.
    package struct BeginEpoch: Sendable {
        package var leader: QuorumPeer
        package var epoch: LeaderEpoch
        package var voter: QuorumReplica?
        /// See `QuorumMachine.committedHistory`.
        package var history: Timestamp?
    }

    /// A leader resigns.
    package struct EndEpoch: Sendable {
        package var leader: QuorumPeer
        package var epoch: LeaderEpoch
        /// Who should stand for election, the best first.
        package var successors: [QuorumReplica]
    }

    package struct Fetch: Sendable, Equatable {
        /// Nil for an observer without an id.
        package var replica: QuorumReplica?
        package var epoch: LeaderEpoch
        /// The end of the replica's log. A voter promises that everything below is synced.
        package var offset: Offset
        package var lastEpoch: LeaderEpoch
        /// How long the answer may wait for news, in milliseconds.
        package var maxWaitMilliseconds: Int32
        /// The high watermark that the replica knows: `.none` for none. Nil where the request's
        /// version cannot say it.
        package var highWatermark: Offset?
        /// See `QuorumMachine.committedHistory`.
        package var history: Timestamp?
    }

    package struct FetchSnapshot: Sendable {
        package var replica: QuorumReplica?
        package var epoch: LeaderEpoch
        package var snapshot: SnapshotID
        /// The first byte wanted.
        package var position: Int64
        package var maxBytes: Int32
    }

    package struct AddVoter: Sendable {
        package var voter: QuorumReplica
        package var endpoints: [QuorumVoter.Endpoint]
        /// False: answer as soon as the change is in the leader's log.
        package var waitsForCommit: Bool

        package init(
            voter: QuorumReplica, endpoints: [QuorumVoter.Endpoint], waitsForCommit: Bool = true
        ) {
            self.voter = voter
            self.endpoints = endpoints
            self.waitsForCommit = waitsForCommit
        }
    }

    /// A voter's addresses or versions are not what the log says.
    package struct UpdateVoter: Sendable {
        package var voter: QuorumVoter
        package var epoch: LeaderEpoch
    }
}

/// The answer to a `QuorumRequest`. All carry what the sender knows of the leader, refusals too.
package struct QuorumAnswer: Sendable {
    package var error = ErrorCode.noError
    package var epoch: LeaderEpoch
    /// The leader of `epoch`, where it is known.
    package var leader: QuorumPeer?
    package var result = Result.done
    /// See `QuorumMachine.history(inResponseWith:)`.
    package var history: Timestamp?

    package enum Result: Sendable {
        /// There is nothing more to say, or the request was refused.
        case done
        case vote(isGranted: Bool)
        case records(LogPiece, highWatermark: Offset?)
        /// The replica must cut its log.
        case diverges(QuorumEpochEnd, highWatermark: Offset?)
        /// The replica must fetch this snapshot first.
        case needsSnapshot(SnapshotID, highWatermark: Offset?)
        case snapshot(SnapshotPiece)
        case kraftVersions(ClosedRange<Int16>)
    }
}

/// Records in the answer to a Fetch. The machine reads no file, so it gives their place.
package enum LogPiece: Sendable {
    /// Given by a machine: the driver puts whole batches from this offset on into the answer, one
    /// at least where there is one.
    case stored(from: Offset)
    /// Given to a machine.
    case received(ReceivedBatches)
}

/// A piece of a snapshot's file, as `LogPiece`.
package struct SnapshotPiece: Sendable {
    package var id: SnapshotID
    /// Of the whole snapshot, in bytes.
    package var size: Int64
    package var position: Int64
    package var content: Content

    package enum Content: Sendable {
        /// Given by a machine: the driver reads so many bytes at most.
        case stored(maxBytes: Int32)
        /// Given to a machine.
        case received(Bytes)
    }
}

/// Batches as the leader stores them, and what the machine must know of each.
package struct ReceivedBatches: Sendable {
    package struct Outline: Sendable {
        package var baseOffset: Offset
        /// The offset after the last record.
        package var end: Offset
        package var epoch: LeaderEpoch
        /// The records, where it is a control batch.
        package var controls: [ControlRecord]
        package var timestamp: Timestamp

        package init(
            baseOffset: Offset, end: Offset, epoch: LeaderEpoch, controls: [ControlRecord],
            timestamp: Timestamp = .none
        ) {
            self.baseOffset = baseOffset
            self.end = end
            self.epoch = epoch
            self.controls = controls
            self.timestamp = timestamp
        }
    }

    package var outlines: [Outline]
    /// All batches, one after another, their checksums checked.
    package var bytes: Bytes

    package init(outlines: [Outline], bytes: Bytes) {
        self.outlines = outlines
        self.bytes = bytes
    }
}
