import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol

@testable import ApusSimulation

/// A cluster with default timeouts, in which every node leads one topic that has a replica on all nodes.
final class DiskField {
    let scene: ClusterScene
    let ids: [Int32]
    private let callers: [Caller]

    /// The topics with a replica on every node.
    var topics: [String] { ids.map { "led-by-\($0)" } }

    init(of count: Int = 3, overrides: [String] = [], seed: UInt64 = 1, sabotage: Sabotage = .none)
        throws
    {
        scene = try ClusterScene(
            of: count, seed: seed, overrides: [NodeSettings.syncing(false)] + overrides,
            sabotage: sabotage)
        scene.fabric.weather = .calm
        ids = Array(1...Int32(count))
        callers = scene.nodes.map { [scene] in Caller(scene, to: $0) }
        for node in scene.nodes {
            // As the daemon does.
            node.whenGivenUp = { [weak node] in node?.stop() }
            node.start()
        }
        try scene.within(30_000, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        for caller in callers { caller.start() }
        try scene.pass(milliseconds: 3000)
        for (id, topic) in zip(ids, topics) {
            try create(topic, on: [id] + ids.filter { $0 != id })
        }
        try requireWrites(within: 5000)
    }

    deinit { for caller in callers { caller.stop() } }

    func node(_ id: Int32) -> SimulatedNode { scene.nodes[Int(id) - 1] }

    func call<Request: RequestMessage>(
        _ id: Int32, _ request: Request, version: Int16
    ) throws -> Request.Response? {
        try callers[Int(id) - 1].call(request, version: version)
    }

    func until(
        _ what: String, within milliseconds: Int64, _ isSo: () throws -> Bool
    ) throws {
        let limit = scene.agenda.now.adding(milliseconds: milliseconds)
        while try !isSo(), scene.agenda.now <= limit { try scene.pass(milliseconds: 20) }
        if scene.agenda.now > limit { throw Violation("not within \(milliseconds) ms: \(what)") }
    }

    func partition(_ topic: String) throws -> PartitionImage {
        let id = TopicPartition(topic: topic, partition: PartitionIndex(0))
        guard let found = scene.nodes.image?.partition(id) else {
            throw Violation("there is no topic \(topic)")
        }
        return found
    }

    /// Of how many of `topics` the node is an in-sync replica.
    func inSyncCount(of id: Int32) throws -> Int {
        try topics.count { try partition($0).isr.contains(BrokerID(id)) }
    }

    func activeController() throws -> Int32 {
        var topic = DescribeQuorumRequest.TopicData()
        (topic.topicName, topic.partitions) = (TopicName.clusterMetadata, [.init()])
        var request = DescribeQuorumRequest()
        request.topics = [topic]
        guard let found = try call(1, request, version: 0)?.topics.first?.partitions.first else {
            throw Violation("the quorum is not described")
        }
        return found.leaderId
    }

    func create(_ topic: String, on replicas: [Int32], at id: Int32 = 1) throws {
        var request = CreateTopicsRequest(
            topic, partitions: -1, replicas: -1, configuration: [("min.insync.replicas", "2")])
        var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
        assignment.brokerIds = replicas
        request.topics[0].assignments = [assignment]
        try until("topic \(topic) is created", within: 5000) {
            let code = try call(id, request, version: 5)?.topics.first?.errorCode
            return code == 0 || code == ErrorCode.topicAlreadyExists.rawValue
        }
        try until("topic \(topic) is known", within: 1000) { (try? partition(topic)) != nil }
    }

    /// Sends one record to the leader with acks=all. Returns whether it was acknowledged.
    @discardableResult
    func write(to topic: String) throws -> Bool {
        let leader = try partition(topic).leader.rawValue
        guard leader >= 0, node(leader).isUp else { return false }
        var builder = RecordBatchBuilder()
        builder.append(
            timestamp: scene.agenda.clock.wall(), key: nil,
            value: Bytes([UInt8](repeating: 7, count: 20_000)))
        var request = ProduceRequest(try builder.build(), to: topic)
        (request.acks, request.timeoutMs) = (-1, 500)
        return try call(leader, request, version: 9)?.responses.first?.partitionResponses.first?
            .errorCode == 0
    }

    func requireWrites(to names: [String]? = nil, within milliseconds: Int64) throws {
        var waiting = names ?? topics
        try until("every topic acknowledges a record", within: milliseconds) {
            waiting = try waiting.filter { try !write(to: $0) }
            return waiting.isEmpty
        }
    }

    /// The end offset that the leader reports; nil after an error.
    func end(of topic: String) throws -> Int64? {
        let leader = try partition(topic).leader.rawValue
        guard leader >= 0 else { return nil }
        let id = TopicPartition(topic: topic, partition: PartitionIndex(0))
        let answer = try call(
            leader, OffsetQuestion.end.request([id]), version: OffsetQuestion.version)?.answers
            .first
        return answer.flatMap { $0.code == .noError ? $0.offset : nil }
    }
}
