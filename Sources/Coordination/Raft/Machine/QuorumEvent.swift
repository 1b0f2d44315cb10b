package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// Names a request that waits for this node's answer. The driver makes them, each for one request.
package struct QuorumTicket: Hashable, Sendable {
    package let rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// Names a request of this node. The machine makes them, and never the same one twice.
package struct QuorumRequestID: Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Names a sync of the log.
package struct FlushID: Hashable, Sendable {
    package let rawValue: UInt64
}

/// What happens to a node of the quorum.
package enum QuorumEvent: Sendable {
    /// The machine's `deadline` is reached. The first event after a start is this one, too.
    case timePassed
    /// Somebody asks this node.
    case request(QuorumTicket, QuorumRequest)
    /// A request of this node was answered. An answer that comes twice, or late, does no harm.
    case answered(QuorumRequestID, QuorumAnswer)
    case unanswered(QuorumRequestID, NoAnswer)
    /// The election state of the last `persist` is synced.
    case electionPersisted
    /// Everything that was in the log when this `flush` was asked for is synced.
    case flushed(FlushID)
    /// The controller has decided on records.
    case proposed(QuorumProposal)
    /// A snapshot of this node's own log is on disk.
    case snapshotTaken(StoredSnapshot)
    /// Nothing before this snapshot is to be served any more, nor older snapshots: they go.
    case logTrimmed(to: SnapshotID)
    /// The snapshot from the leader has taken the place of the log.
    ///
    /// - Parameter controls: the control records in it.
    case snapshotInstalled(StoredSnapshot, controls: [ControlRecord])
    /// The snapshot from the leader is damaged, or nothing that this node can read. The log is as it was.
    case snapshotRefused
    /// The operator wants `kraft.version` 1: from here on the log says who votes. Does nothing where
    /// `unreadyVoters` names somebody.
    case dynamicVotersAsked
    /// The controller cannot go on: somebody else should lead.
    case resignationAsked
    /// A controller of this node's settings has the history that began then.
    case historySeen(Timestamp)
    /// The process is about to stop. `stopped` comes when it may.
    case stopAsked
    /// A voter's process has ended. Told to who stops, and so asks nobody any more.
    case voterGone(BrokerID)

    package enum NoAnswer: Error, Sendable {
        /// The connection ended, or none came about.
        case disconnected
        /// Every address of the node refuses connections: its process is gone.
        case refused
        /// The node does not know the request in this form.
        case unsupported
    }
}

/// Records that go into the log together or not at all.
package struct QuorumProposal: Sendable {
    /// The epoch in which the controller decided. Dropped if that is over; `leadershipEnded` tells
    /// the controller, if it has not yet.
    package var epoch: LeaderEpoch
    package var recordCount: Int32
    /// One batch, which the driver appends when the machine says so, and stamps with offset and
    /// epoch. Empty where the driver has appended it before it told the machine.
    package var content: Bytes

    package init(epoch: LeaderEpoch, recordCount: Int32, content: Bytes) {
        self.epoch = epoch
        self.recordCount = recordCount
        self.content = content
    }
}
