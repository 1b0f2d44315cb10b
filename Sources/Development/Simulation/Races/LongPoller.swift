internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Waits for records of several partitions of a topic that never gets any.
///
/// It checks that a healthy node ends the fetch soon after it has lost the leadership of one of them.
///
/// `@unchecked Sendable`: see `SideClient`.
final class LongPoller: SideClient, @unchecked Sendable {
    static let topic = "idle"
    /// More than there are nodes, so that one node leads several.
    static let partitions: Range<Int32> = 0..<4
    static let creation = CreateTopicsRequest(topic, partitions: partitions.count, replicas: 3)

    private static let waitMilliseconds: Int32 = 10_000
    private static let limitMilliseconds: Int64 = 5000

    init(in scene: ClusterScene, seed: UInt64) {
        super.init("long-poller", pace: 20...200, in: scene, seed: seed)
    }

    override func step() {
        let leaders = Self.partitions.map { partition(Self.topic, $0)?.leader.rawValue }
        let choices = scene.nodes.map { node in
            (node: node, led: Self.partitions.filter { leaders[Int($0)] == Int32(node.id) })
        }
        guard let (node, led) = choices.max(by: { $0.led.count < $1.led.count }), !led.isEmpty
        else { return stepLater() }
        var request = FetchRequest(Self.topic, partitions: led, from: 0)
        (request.maxWaitMs, request.minBytes) = (Self.waitMilliseconds, 1)
        let isOver = Flag()
        // In later versions a follower may hold the fetch too.
        link.ask(Int32(node.id), request, version: 10) { [self] result in
            isOver.set()
            if case .success = result { progress += 1 }
            stepLater()
        }
        watch(led, on: node, until: isOver, lost: [:])
    }

    /// - Parameter lost: since when the node has known that it does not lead a partition.
    private func watch(
        _ led: [Int32], on node: SimulatedNode, until isOver: Flag, lost: [Int32: MonotonicTime]
    ) {
        guard !isOver.isSet, link.isWhole(to: node) else { return }
        let now = scene.agenda.now
        var lost = lost
        for index in led {
            let id = TopicPartition(topic: Self.topic, partition: PartitionIndex(index))
            let since = lost[index] ?? now
            let leads = node.image?.partition(id)?.leader.rawValue == Int32(node.id)
            lost[index] = leads || node.hasPaused(since: since) || node.hadDiskTrouble ? nil : since
            scene.judge.require(
                lost[index] == nil || now.milliseconds(since: since) < Self.limitMilliseconds,
                "\(name): a fetch still waits at node \(node.id), which no longer leads \(id)")
        }
        link.later(100...100) { [self, lost] in watch(led, on: node, until: isOver, lost: lost) }
    }
}
