internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Three brokers and three controllers that have founded a cluster, and an operator who asks one thing at a time.
///
/// Timeouts are the defaults. Nothing goes wrong but what the caller does to the nodes.
final class WatchedCluster {
    enum Layout: String, CaseIterable, Sendable {
        case combined, dedicated
    }

    /// Milliseconds within which writes go on, and within which everything else happens.
    static let (promise, patience): (Int64, Int64) = (15_000, 30_000)
    private static let rackSelector =
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"

    let scene: ClusterScene
    let brokers: [SimulatedNode]
    private let callers: [Int: Caller]

    /// Brokers that the operator does not turn to.
    var avoided: [Int] = []

    var controllers: [SimulatedNode] { scene.nodes }
    var nodes: [SimulatedNode] { controllers + brokers.filter { $0.id > controllers.count } }

    /// - Parameters:
    ///   - settings: of all nodes.
    ///   - brokerSettings: of brokers that are not controllers.
    ///   - hasRacks: each node has a rack of its own, and consumers read from the replica in theirs.
    init(
        _ layout: Layout = .combined, settings: [String] = [], brokerSettings: [String] = [],
        sleepsInSyncs: Bool = false, hasRacks: Bool = false, costs: WorkCosts = .machine,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        let roles = layout == .dedicated ? [NodeSettings.controllerOnly] : []
        func rackSettings(_ id: Int) -> [String] {
            hasRacks ? ["broker.rack=\(NodeSettings.rack(of: id))", Self.rackSelector] : []
        }
        // With dedicated controllers, a leader has a follower of each kind.
        let scene = try ClusterScene(
            of: 3, seed: 1, streaming: StreamingMix(.allBut(node: 6)),
            overrides: [NodeSettings.syncing(false)] + settings + roles,
            sleepsInSyncs: sleepsInSyncs, trace: trace, ownSettings: rackSettings)
        scene.fabric.weather = .calm
        var added: [SimulatedNode] = []
        for id in 4...6 where layout == .dedicated {
            let own = brokerSettings + rackSettings(id)
            added.append(try scene.addBroker(id, host: "node-\(id)", settings: own))
        }
        self.scene = scene
        brokers = added.isEmpty ? scene.nodes : added
        callers = Dictionary(uniqueKeysWithValues: brokers.map { ($0.id, Caller(scene, to: $0)) })
        let all = scene.nodes + added
        for node in all {
            node.change { $0 = DiskState() }
            node.costs = costs
            // As the daemon does.
            node.whenGivenUp = { [weak node] in node?.stop() }
            node.start()
        }
        try scene.within(Self.patience, "the nodes start") { all.allSatisfy(\.isUp) }
        for broker in brokers { callers[broker.id]?.start() }
    }

    deinit { for broker in brokers { callers[broker.id]?.stop() } }

    /// Checks `problem` until it returns nil, and lets time pass in between.
    func until(
        within milliseconds: Int64 = patience, _ problem: () throws(Violation) -> String?
    ) throws(Violation) {
        let limit = scene.agenda.now.adding(milliseconds: milliseconds)
        var pause: Int64 = 10
        while let found = try problem() {
            if scene.agenda.now > limit { throw Violation("for \(milliseconds) ms: \(found)") }
            try scene.pass(milliseconds: pause)
            pause = min(2 * pause, 500)
        }
    }

    /// Stops the nodes cleanly, all at once.
    func stop(_ nodes: [SimulatedNode]) throws(Violation) {
        for node in nodes { node.stop() }
        try scene.within(Self.patience, "the nodes stop") { nodes.allSatisfy(\.isDown) }
    }

    /// nil if the broker is down, or the connection is lost.
    func call<Request: RequestMessage>(
        _ broker: SimulatedNode?, _ request: Request, version: Int16
    ) throws(Violation) -> Request.Response? {
        guard let broker, broker.isUp else { return nil }
        return try callers[broker.id]?.call(request, version: version)
    }

    var anyBroker: SimulatedNode? { brokers.first { $0.isUp && !avoided.contains($0.id) } }

    func activeController() throws(Violation) -> SimulatedNode? {
        let question = HealthSurvey.quorum
        let response = try call(anyBroker, question.request, version: question.version)
        return controllers.first {
            Int32($0.id) == response?.topics.first?.partitions.first?.leaderId
        }
    }

    /// Sends a request to any broker, and does not wait for the response.
    func send<Request: RequestMessage>(_ request: Request, version: Int16) {
        if let broker = anyBroker { callers[broker.id]?.send(request, version: version) }
    }

    /// Creates a topic on all brokers, and waits until they have its logs.
    func createTopic(
        _ name: String, partitions: Int, settings: [(String, String)] = []
    ) throws(Violation) {
        let request = CreateTopicsRequest(
            name, partitions: partitions, replicas: brokers.count, configuration: settings)
        try until { () throws(Violation) in
            let last = "/data/\(name)-\(partitions - 1)"
            if brokers.allSatisfy({ $0.content.node(last) != nil }) { return nil }
            _ = try call(anyBroker, request, version: 5)
            return "topic \(name) is not created"
        }
    }

    /// What the health check finds now, by the questions and rules of `apus cluster` and the console.
    func findings() throws(Violation) -> [Finding] {
        var facts = ClusterFacts()
        var request = MetadataRequest()
        (request.topics, request.allowAutoTopicCreation) = (nil, false)
        guard let metadata = try probe(anyBroker, request, version: 9) else {
            facts.hasController = false
            return facts.findings
        }
        facts.addPartitions(of: metadata)
        try ask(anyBroker, HealthSurvey.quorum, for: &facts)
        for broker in brokers {
            let id = BrokerID(Int32(broker.id))
            // Without a controller id, the brokers that are listed are fenced too.
            if metadata.controllerId >= 0,
                metadata.brokers.contains(where: { $0.nodeId == id.rawValue })
            {
                try ask(broker, HealthSurvey.directories(of: id), for: &facts)
            } else {
                facts.fencedBrokers.append(id)
            }
        }
        return facts.findings
    }

    private func ask<Request>(
        _ broker: SimulatedNode?, _ question: HealthQuestion<Request>, for facts: inout ClusterFacts
    ) throws(Violation) {
        question.record(try probe(broker, question.request, version: question.version), &facts)
    }

    private func probe<Request: RequestMessage>(
        _ broker: SimulatedNode?, _ request: Request, version: Int16
    ) throws(Violation) -> Request.Response? {
        guard let broker, broker.isUp else { return nil }
        return try callers[broker.id]?.probe(request, version: version)
    }

    func problems() throws(Violation) -> [Finding] {
        try findings().filter { $0.severity == .problem }
    }

    func waitUntilHealthy() throws(Violation) {
        try until { () throws(Violation) in try problems().first?.sentence }
    }
}
