internal import ApusPrimitives
internal import ApusWireProtocol

/// What an interleaved cluster run adds to the clients of a plain one.
final class SideLoad {
    static let topics = [KeyedTopic.creation, LongPoller.creation]
    /// Cleaning, checkpoints and the expiry of members happen within a run.
    static let settings = [
        "log.cleaner.backoff.ms=500", "log.cleaner.dedupe.buffer.size=2097152",
        "log.retention.check.interval.ms=1000", "log.flush.offset.checkpoint.interval.ms=3000",
        "log.flush.start.offset.checkpoint.interval.ms=3000",
        "group.consumer.session.timeout.ms=\(ClusterMember.sessionMilliseconds)",
        "group.consumer.min.session.timeout.ms=1000", "group.consumer.heartbeat.interval.ms=500",
        "group.consumer.min.heartbeat.interval.ms=100",
    ]

    let churn: Churn
    /// Those that check something.
    let clients: [SideClient]
    private let members: [ClusterMember]
    private unowned let scene: ClusterScene
    var random: SeededRandom

    init(beside topic: String, in scene: ClusterScene, seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let busy = [topic, KeyedTopic.name, "__consumer_offsets"]
        churn = Churn(of: busy + busy + [topic, LongPoller.topic], in: scene, seed: random.next())
        let group = ClusterMember.Group()
        members = (1...3).map {
            ClusterMember("member-\($0)", of: group, in: scene, seed: random.next())
        }
        clients =
            members + [
                KeyedTopic(in: scene, seed: random.next()),
                NewTopics(in: scene, seed: random.next()),
                LongPoller(in: scene, seed: random.next()),
            ]
        (self.scene, self.random) = (scene, random)
    }

    func start() {
        scene.onLoop { [all = clients + [churn]] in for client in all { client.start() } }
    }

    func stop() { for client in clients + [churn] { client.stop() } }

    /// Call this once the faults have ended. Every client must make progress, and the group must become stable.
    func finish(within milliseconds: Int64) throws(Violation) {
        for member in members { member.isSteady = true }
        let before = clients.map(\.progress)
        try scene.eventually(within: milliseconds) {
            if let (stuck, _) = zip(clients, before).first(where: { $0.progress == $1 }) {
                return "\(stuck.name) makes progress"
            }
            let owned = members.flatMap(\.owned).map(\.partition.rawValue).sorted()
            let isStable = owned == Array(LongPoller.partitions)
            return isStable ? nil : "the members own each partition once, not \(owned)"
        }
        stop()
    }
}
