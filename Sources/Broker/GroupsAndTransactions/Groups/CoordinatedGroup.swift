package import ApusWireProtocol

/// A group, by the protocol that its members speak.
package enum CoordinatedGroup: Sendable {
    case classic(ClassicGroup)
    case consumer(ConsumerGroup)
    case share(ShareGroup)
    case streams(StreamsGroup)
    /// Of a kind that a later Kafka has added; see `GroupShard.replayUnknown`.
    case unserved

    /// Works on a classic group in place; nil for another kind.
    ///
    /// Its place is left vacant meanwhile: with a second holder every change inside would copy the
    /// group's tables.
    @discardableResult mutating func withClassic<Result, Failure: Error>(
        _ work: (inout ClassicGroup) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        guard case .classic(var group) = self else { return nil }
        self = Self.vacant
        defer { self = .classic(group) }
        return try work(&group)
    }

    /// Works on a group of the new protocol in place, as above; nil for another kind.
    @discardableResult mutating func withConsumer<Result, Failure: Error>(
        _ work: (inout ConsumerGroup) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        guard case .consumer(var group) = self else { return nil }
        self = Self.vacant
        defer { self = .consumer(group) }
        return try work(&group)
    }

    /// Works on a share group in place, as above; nil for another kind.
    @discardableResult mutating func withShare<Result>(_ work: (inout ShareGroup) -> Result)
        -> Result?
    {
        guard case .share(var group) = self else { return nil }
        self = Self.vacant
        defer { self = .share(group) }
        return work(&group)
    }

    /// Works on a streams group in place, as above; nil for another kind.
    @discardableResult mutating func withStreams<Result>(_ work: (inout StreamsGroup) -> Result)
        -> Result?
    {
        guard case .streams(var group) = self else { return nil }
        self = Self.vacant
        defer { self = .streams(group) }
        return work(&group)
    }

    private static let vacant = CoordinatedGroup.classic(ClassicGroup(id: ""))
}

// MARK: What holds for every kind

extension CoordinatedGroup {
    var isClassic: Bool {
        if case .classic = self { true } else { false }
    }

    /// Kafka's name of the kind.
    var typeName: String {
        switch self {
        case .classic: "classic"
        case .consumer: "consumer"
        case .share: "share"
        case .streams: "streams"
        case .unserved: "unknown"
        }
    }

    /// Whether the id is closed to members of consumer groups.
    var excludesConsumers: Bool {
        switch self {
        case .classic, .consumer: false
        case .share, .streams, .unserved: true
        }
    }

    /// Whether it ends when it has neither members nor offsets. Groups that are not served are left to Kafka.
    var expires: Bool {
        switch self {
        case .classic, .consumer, .streams: true
        case .share, .unserved: false
        }
    }

    /// The group, if its members commit offsets under their own epochs.
    var withEpochs: (any GroupWithEpochs)? {
        switch self {
        case .consumer(let group): group
        case .streams(let group): group
        case .classic, .share, .unserved: nil
        }
    }

    /// The error for a request that needs another kind of group under this id.
    func refusal(of id: String, as kind: String) -> Refusal {
        var text = "Group '\(id)' is not a \(kind) group: its type is \(typeName)."
        if case .unserved = self { text += " Apus keeps such groups, but does not serve them." }
        return Refusal(.groupIdNotFound, text)
    }

    var stateName: String {
        switch self {
        case .classic(let group): group.stateName
        case .consumer(let group): group.image.stateName
        case .share(let group): group.image.stateName
        case .streams(let group): group.image.stateName
        case .unserved: "Empty"
        }
    }

    var protocolType: String {
        switch self {
        case .classic(let group): group.protocolType ?? ""
        case .consumer: ClassicGroup.consumerType
        case .share, .streams, .unserved: typeName
        }
    }

    /// Whether it has no members.
    package var isEmpty: Bool {
        switch self {
        case .classic(let group): group.isEmpty
        case .consumer(let group): group.isEmpty
        case .share(let group): group.isEmpty
        case .streams(let group): group.isEmpty
        case .unserved: true
        }
    }

    /// Whether nothing would be lost if it were forgotten, offsets apart.
    var isVoid: Bool {
        switch self {
        case .classic(let group): group.isVoid
        case .consumer(let group): group.image.isVoid
        case .share, .streams, .unserved: false
        }
    }

    /// The records that the log has of it.
    package var records: [GroupRecord] {
        switch self {
        case .classic(let group): group.logged.map { [.metadata(of: group.id, $0)] } ?? []
        case .consumer(let group): group.image.records
        case .share(let group): group.image.records
        case .streams(let group): group.image.records
        case .unserved: []
        }
    }

    /// The records that take it out of the log.
    func tombstones(id: String) -> [GroupRecord] {
        switch self {
        case .classic, .unserved: [.metadata(of: id, nil)]
        case .consumer(let group): group.image.tombstones
        case .share(let group): group.image.tombstones
        case .streams(let group): group.image.tombstones
        }
    }

    package mutating func activate(_ step: inout GroupStep) {
        withClassic { $0.activate(&step) }
        withConsumer { $0.activate(&step) }
        withShare { $0.activate(&step) }
        withStreams { $0.activate(&step) }
    }

    /// From when on the retention of the group's offsets in a topic counts.
    func retentionStart(topic: String) -> RetentionStart {
        switch self {
        case .classic(let group): group.retentionStart(topic: topic)
        case .consumer, .streams: isSubscribed(to: topic) ? .never : .commit
        case .share, .unserved: .never
        }
    }

    /// Throws while the group's offsets must not be touched at all.
    func checkOffsetDeletion() throws(Refusal) {
        switch self {
        case .classic(let group): try group.checkOffsetDeletion()
        case .consumer, .streams, .unserved: break
        case .share(let group): throw refusal(of: group.id, as: "consumer")
        }
    }

    func isSubscribed(to topic: String) -> Bool {
        switch self {
        case .classic(let group): group.isSubscribed(to: topic)
        case .consumer(let group): group.isSubscribed(to: topic)
        case .streams(let group): group.isSubscribed(to: topic)
        case .share, .unserved: false
        }
    }
}
