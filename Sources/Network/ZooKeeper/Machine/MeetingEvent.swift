package import ApusPrimitives

/// What a node is told of its meeting at the start.
package struct MeetingSettings: Sendable {
    /// `zookeeper.connect`, for messages.
    package var name: String
    /// Empty, or with a slash before each name.
    package var chroot: String
    package var serverCount: Int
    /// Milliseconds that a node waits for others before it founds a cluster or takes a new id.
    package var foundingDelay: Int64
    /// Generated ids are greater.
    package var lastReservedID: Int32

    package init(
        name: String, chroot: String, serverCount: Int, foundingDelay: Int64, lastReservedID: Int32
    ) {
        (self.name, self.chroot, self.serverCount) = (name, chroot, serverCount)
        (self.foundingDelay, self.lastReservedID) = (foundingDelay, lastReservedID)
    }
}

/// How far a node's start has come. Each stage but the last asks a question, which a `MeetingOutcome` answers.
package enum MeetingStage: Sendable {
    /// It needs an id.
    case unnamed
    /// It has a directory id on disk, and needs a cluster.
    case empty(BrokerID, directory: UUID128)
    /// Its log directories belong to this cluster. It asks whether it may start.
    case member(BrokerID, directory: UUID128, clusterID: String)
    /// A member serves clients.
    case serving(BrokerListing)
}

package enum MeetingOutcome: Sendable, Equatable {
    case named(BrokerID)
    /// The node is one of these first voters.
    case found(clusterID: String, [MeetingMember])
    /// The cluster has a leader, from which the node learns the rest.
    case follow(clusterID: String)
    case admitted
    /// The node must not start.
    case refused(String)
}

/// What a running controller says of its cluster.
package struct ClusterAnswer: Sendable {
    let clusterID: String
    let founders: [MeetingMember]
    let hasLeader: Bool

    package init(clusterID: String, founders: [MeetingMember], hasLeader: Bool) {
        (self.clusterID, self.founders, self.hasLeader) = (clusterID, founders, hasLeader)
    }
}

package enum MeetingEvent: Sendable {
    /// The machine's `deadline` is reached.
    case timePassed
    case reached(MeetingStage)
    case connected(ZooKeeperSession)
    /// A connection has ended, or could not be made. Its requests get no replies.
    case disconnected(reason: String)
    /// One reply for each request of the last `send`.
    case replied([ZooKeeperReply])
    /// nil if no controller of a cluster responds there.
    case answered(QuorumAddress, ClusterAnswer?)
    /// The node is the active controller at this time; nil if it is not.
    case controls(Timestamp?)
}

package enum MeetingEffect: Sendable {
    /// In this order. The next ones come only after their replies.
    case send([ZooKeeperRequest])
    /// Ask this controller for its cluster.
    case ask(QuorumAddress)
    case decided(MeetingOutcome)
    /// The other members that ZooKeeper lists have changed.
    case met([MeetingMember])
    case log(LogLevel, String)
}
