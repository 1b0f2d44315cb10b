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
///
/// The wait depends on what the broker led that was written lately. It ends early if no other broker is left.
struct Lingering: Sendable {
    /// How recent the last write must be, and how long the broker then lingers, in milliseconds.
    private static let coordinator: (since: Int64, wait: Int64) = (10_000, 2000)
    private static let leader: (since: Int64, wait: Int64) = (2000, 300)
    private static let checkMilliseconds: Int64 = 50

    private let member: MetadataMember
    private let node: BrokerID
    private let milliseconds: Int64

    /// Before the broker hands over.
    init(_ view: ClusterView, _ member: MetadataMember, now: Timestamp) {
        var longest: Int64 = 0
        for topic in view.image.topicsByName {
            let isCoordinated = view.settings.coordinatorTopics.contains { $0.name == topic.name }
            let rule = isCoordinated ? Self.coordinator : Self.leader
            let isInUse = zip(topic.partitions, view.ledPartitions(of: topic.name)).contains {
                $0.isr.count > 1 && ($1?.lastAppend ?? .none).rawValue > now.rawValue - rule.since
            }
            if isInUse { longest = max(longest, rule.wait) }
        }
        (self.member, node, milliseconds) = (member, view.settings.nodeID, longest)
    }

    /// Calls `done` once.
    func wait(_ done: @escaping @Sendable () -> Void) {
        let loop = member.quorum.loop
        loop.execute { wait(until: loop.now.adding(milliseconds: milliseconds), done) }
    }

    private func wait(until end: MonotonicTime, _ done: @escaping @Sendable () -> Void) {
        let (loop, image) = (member.quorum.loop, member.feed.newest)
        guard loop.now < end, !member.quorum.hasLostMajority, !member.quorum.isLost,
            image.brokers.keys.contains(where: { $0 != node && image.isActive($0) })
        else { return done() }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.checkMilliseconds)) {
            wait(until: end, done)
        }
    }
}
