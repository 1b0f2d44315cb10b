internal import ApusPrimitives

/// How the leader of a classic group divides partitions among the members. The names are Kafka's, so
/// members that use Java's client or librdkafka can be in the same group.
public struct PartitionAssignor: Sendable, Hashable, CustomStringConvertible {
    enum Kind: String, CaseIterable {
        case range
        case roundRobin = "roundrobin"
        case cooperativeSticky = "cooperative-sticky"
    }

    let kind: Kind

    /// Each member gets a run of neighbouring partitions of each topic. Members with equal
    /// subscriptions get the same partition numbers of all topics.
    public static let range = PartitionAssignor(kind: .range)
    /// The partitions of all topics are dealt out in turn.
    public static let roundRobin = PartitionAssignor(kind: .roundRobin)
    /// Moves as few partitions as balance allows. If it is a member's only assignor, the member goes
    /// on reading the partitions that stay with it during a rebalance (KIP-429).
    public static let cooperativeSticky = PartitionAssignor(kind: .cooperativeSticky)

    /// The name in the group protocol.
    public var description: String { kind.rawValue }
}

/// What one member of a classic group tells the leader.
struct MemberSubscription: Equatable, Sendable {
    var member: String
    /// `group.instance.id` of a static member.
    var instance: String?
    var topics: [String]
    var owned: [TopicPartition] = []
    /// The generation in which it was given `owned`.
    var generation: Int32 = -1
}

extension PartitionAssignor {
    /// - Parameter counts: partitions by topic; a topic that does not exist has none.
    /// - Returns: sorted partitions for every member, even for one that gets none.
    func assign(
        _ subscriptions: [MemberSubscription], counts: [ExactString: Int32]
    ) -> [ExactString: [TopicPartition]] {
        let members = subscriptions.sorted(by: Self.isBefore)
        var readers: [ExactString: [Int]] = [:]
        for (number, member) in members.enumerated() {
            for topic in member.topics.exactSet { readers[topic, default: []].append(number) }
        }
        let topics = readers.sorted { $0.key < $1.key }.map {
            SharedTopic(name: $0.key.text, count: counts[$0.key] ?? 0, readers: $0.value)
        }
        let shares =
            switch kind {
            case .range: Self.ranges(topics, members.count)
            case .roundRobin: Self.inTurn(topics, members.count)
            case .cooperativeSticky: StickyAssignment.shares(of: topics, members)
            }
        return Dictionary(zip(members.map(\.member.exact), shares.map { $0.sorted() })) { $1 }
    }

    private static func ranges(_ topics: [SharedTopic], _ members: Int) -> [[TopicPartition]] {
        var shares = [[TopicPartition]](repeating: [], count: members)
        for topic in topics {
            let (least, more) = topic.count.quotientAndRemainder(
                dividingBy: Int32(topic.readers.count))
            var next: Int32 = 0
            for (place, reader) in topic.readers.enumerated() {
                let end = next + least + (place < more ? 1 : 0)
                shares[reader] += (next..<end).map { TopicPartition(topic.name, $0) }
                next = end
            }
        }
        return shares
    }

    private static func inTurn(_ topics: [SharedTopic], _ members: Int) -> [[TopicPartition]] {
        var shares = [[TopicPartition]](repeating: [], count: members)
        var last = -1
        for topic in topics {
            for index in 0..<topic.count {
                last = topic.readers.first { $0 > last } ?? topic.readers[0]
                shares[last].append(TopicPartition(topic.name, index))
            }
        }
        return shares
    }

    /// Static members come first, by instance, so that one that comes back gets what it had.
    private static func isBefore(_ left: MemberSubscription, _ right: MemberSubscription) -> Bool {
        switch (left.instance, right.instance) {
        case (let one?, let other?): one.exact < other.exact
        case (_?, nil): true
        case (nil, _?): false
        case (nil, nil): left.member.exact < right.member.exact
        }
    }
}

/// A topic to be divided.
struct SharedTopic {
    let name: String
    let count: Int32
    /// The positions of its subscribers among the members, ascending. Never empty.
    let readers: [Int]
}
