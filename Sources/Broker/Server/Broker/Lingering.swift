internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings

/// Keeps a stopping broker's connections open after it has handed over, so that its clients learn where to go.
///
/// A client that finds the connection closed waits before it connects again. librdkafka even keeps waiting for a
/// closed coordinator in `send_offsets_to_transaction`, and looks for another only after NOT_COORDINATOR.
/// It also drops a broker that Metadata no longer lists, so coordinators hand over before the broker is fenced.
///
/// The wait depends on what the broker led that was written lately. It ends early if no other broker is left.
struct Lingering: Sendable {
    /// How recent the last write must be, and how long the broker then lingers, in milliseconds.
    private static let coordinator: (since: Int64, wait: Int64) = (10_000, 2000)
    private static let leader: (since: Int64, wait: Int64) = (2000, 300)
    private static let checkMilliseconds: Int64 = 50
    private static let handoverMilliseconds: Int64 = 1000

    private let member: MetadataMember
    private let node: BrokerID
    private let milliseconds: Int64
    /// The coordinators' partitions that were in use.
    private let coordinated: [TopicPartition]

    /// Whether this broker still leads one of those.
    var leadsCoordinator: Bool {
        let image = member.feed.newest
        return coordinated.contains { image.partition($0)?.leader == node }
    }

    /// Before the broker hands over.
    init(_ view: ClusterView, _ member: MetadataMember, now: Timestamp) {
        var longest: Int64 = 0
        var coordinated: [TopicPartition] = []
        for topic in view.image.topicsByName {
            let isCoordinated = view.settings.coordinatorTopics.contains { $0.name == topic.name }
            let rule = isCoordinated ? Self.coordinator : Self.leader
            for case (let image, let led?) in zip(
                topic.partitions, view.ledPartitions(of: topic.name))
            where image.isr.count > 1 && led.lastAppend.rawValue > now.rawValue - rule.since {
                longest = max(longest, rule.wait)
                if isCoordinated { coordinated.append(led.id) }
            }
        }
        self.coordinated = coordinated
        (self.member, node, milliseconds) = (member, view.settings.nodeID, longest)
    }

    /// Calls `done` once.
    func wait(_ done: @escaping @Sendable () -> Void) { wait(milliseconds, while: { true }, done) }

    /// Calls `done` once: when `leadsCoordinator` has turned false, or after a second.
    func waitForHandover(_ done: @escaping @Sendable () -> Void) {
        wait(Self.handoverMilliseconds, while: { leadsCoordinator }, done)
    }

    private func wait(
        _ milliseconds: Int64, while holds: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable () -> Void
    ) {
        let loop = member.quorum.loop
        loop.execute {
            wait(until: loop.now.adding(milliseconds: milliseconds), while: holds, done)
        }
    }

    private func wait(
        until end: MonotonicTime, while holds: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable () -> Void
    ) {
        let (loop, image) = (member.quorum.loop, member.feed.newest)
        guard loop.now < end, holds(), !member.quorum.hasLostMajority, !member.quorum.isLost,
            image.brokers.keys.contains(where: { $0 != node && image.isActive($0) })
        else { return done() }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.checkMilliseconds)) {
            wait(until: end, while: holds, done)
        }
    }
}
