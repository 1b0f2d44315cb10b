import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// Brokers with settings of ZooKeeper's time, and a ZooKeeper that runs. The brokers are down, with empty disks.
final class ZooKeeperField {
    private final class Lines: Sendable {
        let kept = Guarded<[String]>([])
        var all: [String] { kept.withLock { $0 } }
    }

    let scene: ClusterScene
    let zooKeeper: MockZooKeeper
    private(set) var brokers: [SimulatedNode] = []
    private let lines = Lines()

    init(of count: Int, seed: UInt64 = 1, hasIDs: Bool = true) throws {
        // The scene's own node is never started.
        scene = try ClusterScene(of: 1, seed: seed, overrides: []) { [lines] line in
            lines.kept.withLock { $0.append(line) }
        }
        scene.fabric.weather = .calm
        zooKeeper = MockZooKeeper(in: scene)
        try zooKeeper.start()
        brokers = try (1...count).map { try broker(hasIDs ? $0 : -1, on: "broker-\($0)") }
    }

    deinit { zooKeeper.kill() }

    func broker(_ id: Int, on host: String, _ settings: String...) throws -> SimulatedNode {
        let cleared = [
            "process.roles=", "controller.quorum.voters=", "controller.listener.names=", "node.id=",
        ]
        return try scene.addBroker(
            max(id, 0), host: host,
            settings: cleared + [
                "broker.id=\(id)", "zookeeper.connect=absent,\(MockZooKeeper.host)/kafka",
            ] + settings)
    }

    func hasLogged(_ text: String) -> Bool { lines.all.contains { $0.contains(text) } }

    func start(_ nodes: some Sequence<SimulatedNode>) throws {
        for node in nodes { node.start() }
        try until("the brokers are up") { nodes.allSatisfy(\.isUp) }
    }

    func stop(_ nodes: some Sequence<SimulatedNode>) throws {
        for node in nodes { node.stop() }
        try until("the brokers are down") { nodes.allSatisfy(\.isDown) }
    }

    func wipe(_ nodes: some Sequence<SimulatedNode>) {
        for node in nodes {
            node.kill()
            node.change { $0 = DiskState() }
        }
    }

    /// Starts a broker, which must refuse to go on for this reason.
    func expectRefusal(of node: SimulatedNode, _ reason: String) throws {
        node.start()
        try until("the start fails") { node.isDown }
        #expect(
            lines.all.last { $0.contains("does not start") }?.contains(reason) == true, "\(tail)")
    }

    /// As `Scene.within`, for a condition that is too slow to check after each step.
    func until(_ what: String, _ isSo: () throws -> Bool) throws {
        for _ in 0..<400 {
            if try isSo() { return }
            try scene.pass(milliseconds: 100)
        }
        throw Violation("not within 40 s: \(what)\n\(tail)")
    }

    private var tail: String { lines.all.suffix(30).joined(separator: "\n") }

    /// The directory ids of the voters, by their ids.
    func voters(askedAt node: SimulatedNode) throws -> [Int32: UUID128] {
        var request = DescribeQuorumRequest()
        request.topics = [
            .with { ($0.topicName, $0.partitions) = (TopicName.clusterMetadata, [.init()]) }
        ]
        let caller = Caller(scene, to: node)
        caller.start()
        defer { caller.stop() }
        let voters = try caller.call(request, version: 2)?.topics.first?.partitions.first?
            .currentVoters
        return Dictionary(
            uniqueKeysWithValues: (voters ?? []).map { ($0.replicaId, $0.replicaDirectoryId) })
    }

    /// Starts the brokers that are down. They must become one cluster, of which three vote with their present disks,
    /// and ZooKeeper must list it. Returns its id.
    @discardableResult
    func formOneCluster(of nodes: [SimulatedNode]? = nil) throws -> String {
        let nodes = nodes ?? brokers
        try start(nodes)
        let ids = Set(nodes.compactMap(\.image?.clusterID))
        try #require(ids.count == 1, "\(tail)")
        let id = try #require(ids.first)
        let disks = nodes.map {
            String(decoding: $0.content.content("/data/meta.properties") ?? [], as: UTF8.self)
        }
        try until("they vote") {
            let voters = try voters(askedAt: nodes[0]).values
            return voters.count == min(3, nodes.count)
                && voters.allSatisfy { voter in disks.contains { $0.contains("\(voter)") } }
        }
        try until("ZooKeeper lists them") {
            zooKeeper.children(of: "/kafka/brokers/ids").count == nodes.count
                && zooKeeper["/kafka/controller"] != nil
                && zooKeeper["/kafka/cluster/id"]?.hasPrefix(#"{"version":"1","id":"\#(id)""#)
                    == true
        }
        return id
    }
}
