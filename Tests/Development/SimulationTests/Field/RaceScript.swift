import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Synchronization

@testable import ApusSimulation

/// Three nodes whose threads stop only where a script says so, and the steps that scripts are made of.
///
/// A step that does not go as written throws a `Violation`. Only a script's last check throws a `Symptom`.
final class RaceScript {
    /// The damage that a race does.
    struct Symptom: Error, CustomStringConvertible { let description: String }

    /// The response to a request that is under way.
    final class Pending<Response: Sendable>: Sendable {
        fileprivate let result = Mutex<Response??>(nil)
    }

    static let topic = "t"
    /// In milliseconds.
    private static let patience: Int64 = 15_000

    let field: ControllerField
    private let appendLocks = AppendLocks()
    private var callers: [Caller] = []

    private final class AppendLocks: Sendable { let byNode = Mutex<[Int: LockUse]>([:]) }

    var scene: ClusterScene { field.scene }

    init(sabotage: Sabotage) throws {
        let settings = [
            "offsets.topic.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
        ]
        let scene = try ClusterScene(
            of: 3, seed: 1, overrides: ControllerField.settings + settings, sabotage: sabotage,
            isInterleaved: true)
        scene.pauses?.isScripted = true
        for node in scene.nodes {
            node.whenAppending = { [appendLocks, id = node.id] _, _ in
                guard let lock = HeldLocks.current.locks.first(where: { $0.rank == .partition })
                else { return }
                appendLocks.byNode.withLock { $0[id] = lock }
            }
        }
        field = try ControllerField(in: scene)
    }

    deinit { for caller in callers { caller.stop() } }

    func check(_ holds: Bool, otherwise symptom: String) throws(Symptom) {
        if !holds { throw Symptom(description: symptom) }
    }

    func require(_ holds: Bool, _ what: String) throws(Violation) {
        if !holds { throw Violation("the script expects that \(what)") }
    }

    func wait(until what: String, _ isSo: () -> Bool) throws {
        try scene.within(Self.patience, what, isSo)
    }

    // MARK: Threads and links

    /// The next thread of the node that reaches the place stops there.
    func hold(_ node: Int, at place: @escaping Breakpoint.Place) -> Breakpoint {
        let breakpoint = Breakpoint(in: field.node(node).host, at: place)
        scene.pauses?.breakpoint = breakpoint
        return breakpoint
    }

    func wait(for breakpoint: Breakpoint) throws {
        try wait(until: "a thread reaches the breakpoint") { breakpoint.isHolding }
    }

    /// The partition lock under which the node last wrote to its disk.
    func appendLock(of node: Int) throws -> LockUse {
        guard let lock = appendLocks.byNode.withLock({ $0[node] }) else {
            throw Violation("node \(node) has appended nothing")
        }
        return lock
    }

    /// A new connection that one of the node's two client loops serves.
    func connect(to id: Int, onLoop index: Int) throws -> Caller {
        let node = field.node(id)
        for _ in 0..<8 {
            let (caller, known) = (Caller(scene, to: node), scene.fabric.links)
            callers.append(caller)
            caller.start()
            _ = try caller.call(ApiVersionsRequest(), version: 0)
            let link = scene.fabric.links.last { link in
                link.client.ownHost == ClusterScene.clientHost && !known.contains { $0 === link }
            }
            if link?.server.home === node.loops[index] { return caller }
        }
        throw Violation("loop \(index) of node \(id) gets no connection")
    }

    /// No fetch of the follower reaches the leader any more, so that the script can fetch in its name.
    func mute(_ follower: Int, at leader: Int) {
        let endpoint = field.node(leader).endpoint
        scene.fabric.close(from: field.node(follower).host, to: endpoint.host, port: endpoint.port)
    }

    // MARK: Requests

    func send<Request: RequestMessage>(
        _ request: Request, version: Int16, over caller: Caller
    ) -> Pending<Request.Response> {
        let pending = Pending<Request.Response>()
        caller.send(request, version: version) { response in
            pending.result.withLock { $0 = .some(response) }
        }
        return pending
    }

    func response<Response>(to pending: Pending<Response>) throws -> Response {
        try wait(until: "the \(Response.self) arrives") { pending.result.withLock { $0 != nil } }
        guard let response = pending.result.withLock({ $0 ?? nil }) else {
            throw Violation("the connection is lost before the \(Response.self)")
        }
        return response
    }

    func call<Request: RequestMessage>(
        _ request: Request, version: Int16, over caller: Caller
    ) throws -> Request.Response {
        try response(to: send(request, version: version, over: caller))
    }

    // MARK: The topic

    /// - Parameter replicas: of each partition, with its leader first.
    func createTopic(replicas: [[Int]], settings: [(String, String)] = []) throws {
        var request = CreateTopicsRequest(
            Self.topic, partitions: -1, replicas: -1,
            configuration: [("min.insync.replicas", "1")] + settings)
        request.topics[0].assignments = replicas.enumerated().map { index, nodes in
            var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
            (assignment.partitionIndex, assignment.brokerIds) = (
                Int32(index), nodes.map(Int32.init)
            )
            return assignment
        }
        let code = try field.caller(1).call(request, version: 5)?.topics.first?.errorCode
        try require(code == 0, "the topic is created")
        try field.settle()
    }

    /// What the node's metadata says of a partition of the topic.
    func partition(_ index: Int32 = 0, at node: Int) -> PartitionImage? {
        field.node(node).image?.partition(
            TopicPartition(topic: Self.topic, partition: PartitionIndex(index)))
    }

    func inSync(at node: Int) -> [Int] {
        partition(at: node)?.isr.map { Int($0.rawValue) }.sorted() ?? []
    }

    /// Elects one of a partition's two replicas, and waits until it knows. The requests go to the other one.
    func elect(_ leader: Int, insteadOf old: Int, for index: Int32 = 0) throws {
        let order = AlterPartitionReassignmentsRequest(
            Self.topic, [index], replicas: [Int32(leader), Int32(old)])
        _ = try field.caller(old).call(order, version: 0)
        var topic = ElectLeadersRequest.TopicPartitions()
        (topic.topic, topic.partitions) = (Self.topic, [index])
        var election = ElectLeadersRequest()
        election.topicPartitions = [topic]
        _ = try field.caller(old).call(election, version: 2)
        try wait(until: "node \(leader) knows that it leads") {
            partition(index, at: leader)?.leader == BrokerID(Int32(leader))
        }
    }

    /// Writes one record.
    func produce(to index: Int32 = 0, over caller: Caller, acks: Int16) throws {
        let records = RecordBatchBuilder.batch([(nil, .empty)], at: scene.agenda.clock.wall())
        var request = ProduceRequest(records, to: Self.topic, partitions: index..<index + 1)
        request.acks = acks
        let response = try caller.call(request, version: 9)
        let code = response?.responses.first?.partitionResponses.first?.errorCode
        try require(code == 0, "the leader takes a record, not error \(code ?? -1)")
    }
}

extension LockUse {
    /// Whether a source file of that name takes it.
    func isIn(_ name: String) -> Bool { file.description.hasSuffix("/" + name) }
}
