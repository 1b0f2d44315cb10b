import ApusMetadata
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// Three nodes with rare heartbeats and no topics, for scenarios about the way to the controller.
final class ControllerField {
    let scene: ClusterScene
    private let callers: [Caller]

    static let settings = [
        "broker.heartbeat.interval.ms=3000", "broker.session.timeout.ms=9000",
        NodeSettings.syncing(false),
    ]

    convenience init(seed: UInt64 = 1) throws {
        try self.init(in: ClusterScene(of: 3, seed: seed, overrides: Self.settings))
    }

    /// Starts the scene's nodes.
    init(in scene: ClusterScene) throws {
        self.scene = scene
        scene.fabric.weather = .calm
        callers = scene.nodes.map { [scene] in Caller(scene, to: $0) }
        for node in scene.nodes { node.start() }
        try settle()
        for caller in callers { caller.start() }
    }

    deinit { for caller in callers { caller.stop() } }

    func node(_ id: Int) -> SimulatedNode { scene.nodes[id - 1] }
    func caller(_ id: Int) -> Caller { callers[id - 1] }
    func others(than id: Int) -> [Int] { (1...3).filter { $0 != id } }

    /// Waits until all nodes are up and have the same metadata.
    func settle() throws {
        try scene.within(30_000, "all nodes agree") {
            scene.nodes.allSatisfy(\.isUp) && scene.nodes.agree
        }
    }

    func activeController() throws -> Int {
        var topic = DescribeQuorumRequest.TopicData()
        (topic.topicName, topic.partitions) = (TopicName.clusterMetadata, [.init()])
        var request = DescribeQuorumRequest()
        request.topics = [topic]
        for _ in 0..<20 {
            let response = try caller(1).call(request, version: 0)
            if let partition = response?.topics.first?.partitions.first, partition.errorCode == 0 {
                return Int(partition.leaderId)
            }
            try scene.pass(milliseconds: 100)
        }
        throw Violation("no controller is active")
    }
}
