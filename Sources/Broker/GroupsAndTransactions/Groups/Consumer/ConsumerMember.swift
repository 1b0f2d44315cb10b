package import ApusPrimitives
package import ApusWireProtocol

/// A member of a consumer group: what it says of itself, and where it stands.
package struct ConsumerMember: Equatable, Sendable {
    package let id: String
    var profile = ConsumerProfile.unknown
    package var state = ConsumerMemberState.joining

    /// Whether it speaks the classic protocol, in a group that moves from one to the other.
    var isClassic: Bool { profile.classic != nil }
}

/// What a member reads.
package struct ConsumerSubscription: Hashable, Sendable {
    /// Ascending and distinct.
    package fileprivate(set) var topics: [String] = []
    /// A regular expression beside `topics`; never empty.
    package fileprivate(set) var pattern: String?

    package static func == (left: Self, right: Self) -> Bool {
        left.pattern?.exact == right.pattern?.exact
            && left.topics.elementsEqual(right.topics) { $0.exact == $1.exact }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(pattern?.exact)
        for topic in topics { hasher.combine(topic.exact) }
    }
}

/// What a member says of itself (record type 5).
package struct ConsumerProfile: Equatable, Sendable {
    /// Set for a static member.
    var instanceID: String?
    package var rack: String?
    package var client: ShardClient
    /// How long it may take to give up partitions, in milliseconds.
    var rebalanceTimeout: Int32
    private(set) var subscription: ConsumerSubscription
    /// The assignor that it would like to have.
    var assignor: String?
    var classic: ClassicSide?

    /// What only members of the classic protocol have.
    struct ClassicSide: Equatable, Sendable {
        /// Milliseconds.
        let sessionTimeout: Int32
        /// In the order of the member's preference; the first counts.
        let protocols: [ClassicProtocol]
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.instanceID?.exact == right.instanceID?.exact && left.rack?.exact == right.rack?.exact
            && left.client == right.client && left.rebalanceTimeout == right.rebalanceTimeout
            && left.subscription == right.subscription && left.classic == right.classic
            && left.assignor?.exact == right.assignor?.exact
    }

    package static let unknown = ConsumerProfile(
        client: ShardClient(id: "", host: ""), rebalanceTimeout: -1,
        subscription: ConsumerSubscription())

    mutating func subscribe(to names: [String]) {
        subscription.topics = names.exactSet.sortedTexts
    }

    mutating func subscribe(toPattern text: String?) {
        subscription.pattern = text == "" ? nil : text
    }

    func reads(sameAs other: ConsumerProfile) -> Bool { subscription == other.subscription }

    /// The profile after a heartbeat, which tells only what changed.
    func updated(
        by request: ConsumerGroupHeartbeatRequest, from client: ShardClient
    ) -> ConsumerProfile {
        var profile = self
        profile.client = client
        profile.classic = nil
        profile.instanceID = request.instanceId ?? instanceID
        profile.rack = request.rackId ?? rack
        profile.assignor = request.serverAssignor ?? assignor
        if request.rebalanceTimeoutMs != -1 {
            profile.rebalanceTimeout = request.rebalanceTimeoutMs
        }
        if let names = request.subscribedTopicNames { profile.subscribe(to: names) }
        if let text = request.subscribedTopicRegex { profile.subscribe(toPattern: text) }
        return profile
    }
}

// MARK: Records

extension ConsumerProfile {
    init(_ value: ConsumerGroupMemberMetadataValue) {
        self = .unknown
        instanceID = value.instanceId
        rack = value.rackId
        client = ShardClient(id: value.clientId, host: value.clientHost)
        rebalanceTimeout = value.rebalanceTimeoutMs
        subscribe(to: value.subscribedTopicNames)
        subscribe(toPattern: value.subscribedTopicRegex)
        assignor = value.serverAssignor
        classic = value.classicMemberMetadata.map { classic in
            ClassicSide(
                sessionTimeout: classic.sessionTimeoutMs,
                protocols: classic.supportedProtocols.map {
                    ClassicProtocol(name: $0.name, metadata: $0.metadata)
                })
        }
    }

    package var value: ConsumerGroupMemberMetadataValue {
        var value = ConsumerGroupMemberMetadataValue()
        value.instanceId = instanceID
        value.rackId = rack
        value.clientId = client.id
        value.clientHost = client.host
        value.subscribedTopicNames = subscription.topics
        value.subscribedTopicRegex = subscription.pattern
        value.rebalanceTimeoutMs = rebalanceTimeout
        value.serverAssignor = assignor
        value.classicMemberMetadata = classic.map { classic in
            var side = ConsumerGroupMemberMetadataValue.ClassicMemberMetadata()
            side.sessionTimeoutMs = classic.sessionTimeout
            side.supportedProtocols = classic.protocols.map {
                var entry = ConsumerGroupMemberMetadataValue.ClassicProtocol()
                entry.name = $0.name
                entry.metadata = $0.metadata
                return entry
            }
            return side
        }
        return value
    }
}
