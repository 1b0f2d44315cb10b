package import ApusPrimitives
package import ApusWireProtocol

/// A group as its coordinator lists it.
package struct ListedGroup: Sendable {
    package let id: String
    /// As Kafka names it: Stable, Empty, PreparingRebalance …; nil where the broker is too old to
    /// say.
    package let state: String?
    /// "classic", "consumer" and the like; nil where the broker is too old to say.
    package let type: String?
    /// What its members speak: "consumer" for consumers, empty for a group of stored offsets only.
    package let protocolType: String
    package let coordinator: BrokerID

    package var isShareGroup: Bool { type?.lowercased() == "share" }
}

/// What there is of groups, and which brokers could not be asked.
package struct GroupListing: Sendable {
    /// In the order of their ids.
    package let groups: [ListedGroup]
    package let failures: [ClientError]
}

/// A group with its members.
package struct GroupDescription: Sendable {
    /// By Kafka's names.
    package enum Kind: String, Sendable { case classic, consumer, share, streams }

    package let id: String
    package let kind: Kind
    package let state: String
    /// The rule by which partitions are given to members: the classic group's protocol, the new
    /// one's assignor. Empty while there is none.
    package let assignor: String
    /// nil for a classic group.
    package let epoch: Int32?
    package let coordinator: BrokerID
    /// In the order of their ids.
    package let members: [GroupMember]
    /// The epoch of the target assignment, in a group of the consumer protocol (KIP-848).
    package var targetEpoch: Int32?
}

package struct GroupMember: Sendable {
    package let id: String
    /// Of a static member (`group.instance.id`).
    package let instanceID: String?
    package let clientID: String
    package let host: String
    /// What it reads now, in order; nil where its group does not speak the consumers' protocol.
    package let assignment: [TopicPartition]?
    /// Set for a member of a streams group.
    package var tasks: StreamsTasks?
    /// The topics that it subscribes to. nil if the coordinator does not say, as while a classic group
    /// rebalances.
    package var topics: [String]?
    /// The user data of its subscription, in a classic group.
    package var userData: Bytes?
    /// Set in a group of the consumer protocol (KIP-848).
    package var epoch: Int32?
    /// What it is to read after the rebalance, in a group of the consumer protocol.
    package var targetAssignment: [TopicPartition]?
    /// Whether it speaks the consumer protocol itself, in such a group; nil if the coordinator does not say.
    package var isUpgraded: Bool?
}

/// The tasks of a member of a streams group, each named as Kafka Streams does: `0_3`.
package struct StreamsTasks: Sendable {
    /// The instance of the application.
    package let process: String
    package let active: [String]
    package let standby: [String]
}

/// How far a group has read a partition.
package struct CommittedOffset: Sendable, Equatable {
    /// That of the next record to read. In a share group, of the first that is not finished.
    package let offset: Offset
    /// What the consumer wrote beside it.
    package let metadata: String
    /// How many records a share group has not finished, if its coordinator says so (KIP-1226).
    package let lag: Int64?
    /// That of the last record read; nil if the consumer did not say.
    package internal(set) var leaderEpoch: LeaderEpoch?
    /// The records of a share group that wait or are kept.
    package internal(set) var backlog = ShareBacklog()
    /// That of a share group, if it was asked for.
    package internal(set) var progress: ShareProgress

    package init(
        offset: Offset, metadata: String = "", lag: Int64? = nil, progress: ShareProgress = .empty
    ) {
        self.progress = progress
        self.offset = offset
        self.metadata = metadata
        self.lag = lag
    }
}
