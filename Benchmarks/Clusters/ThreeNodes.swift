internal import ApusPrimitives
internal import ApusWireProtocol

/// Three nodes on this machine, each broker and controller.
struct ThreeNodes {
    /// By node id.
    let nodes: [Served]

    var processorSeconds: Double { nodes.reduce(0) { $0 + $1.process.processorSeconds } }

    /// Creates a topic with three replicas. Returns each partition's leader, once every node knows the topic.
    @discardableResult
    func createTopic(_ topic: String, partitions: Int) throws(BenchmarkFailed) -> [Int] {
        try KafkaClient(socket: try nodes[0].connect()).createTopic(
            topic, partitions: partitions, replicas: 3)
        var request = MetadataRequest()
        request.topics = nil
        var found: [MetadataResponse.MetadataResponsePartition] = []
        let deadline = monotonicSeconds() + 120
        for node in nodes {
            let client = KafkaClient(socket: try node.connect())
            repeat {
                if monotonicSeconds() > deadline {
                    throw BenchmarkFailed("\(topic) is not in sync")
                }
                pause(milliseconds: 50)
                found =
                    try client.call(request, version: 9).topics.first { $0.name == topic }?
                    .partitions ?? []
            } while found.count(where: { $0.isrNodes.count == 3 }) < partitions
            try client.awaitLogs(of: [topic], partitions: partitions)
        }
        return found.sorted { $0.partitionIndex < $1.partitionIndex }.map { Int($0.leaderId) }
    }

    func deleteTopic(_ topic: String) throws(BenchmarkFailed) {
        try KafkaClient(socket: try nodes[0].connect()).deleteTopic(topic)
    }

    /// Creates the topic "t", and a producer that sends a request for each of its partitions.
    func transactionProducer(partitions: Int, _ kind: TransactionProducer.Kind)
        throws(BenchmarkFailed) -> TransactionProducer
    {
        let leaders = try createTopic("t", partitions: partitions)
        let clients = try nodes.map { (node) throws(BenchmarkFailed) in
            KafkaClient(socket: try node.connect())
        }
        // Each node has to know the coordinator before it can verify a partition.
        var coordinator = 0
        for client in clients { coordinator = try TransactionProducer.coordinator(asking: client) }
        return try TransactionProducer(
            KafkaClient(socket: try nodes[coordinator].connect()), partitions: partitions, kind,
            leaders: leaders.map { clients[$0] })
    }
}

extension Workbench {
    static let clusterSettings = [
        "controller.listener.names=CONTROLLER", "min.insync.replicas=2",
        // Leaders are looked up once, and must stay.
        "broker.session.timeout.ms=9000",
    ]

    /// The default, which the other scenarios turn off.
    static let synced = "log.acknowledge.after.flush=true"

    static func pageCacheSettings(_ isManaged: Bool) -> [String] {
        isManaged ? [] : ["log.page.cache.management.enable=false"]
    }

    /// Lends three nodes, with `min.insync.replicas=2`.
    ///
    /// - Parameters:
    ///   - settings: more of them, by node id.
    ///   - tool: a command that runs each node.
    ///   - listeners: the broker's listeners, by node id. Clients connect to the last one.
    func withThreeNodes<Result>(
        settings: (Int) -> [String] = { _ in [] }, under tool: [String] = [],
        listeners: (Int) -> String = { _ in "PLAINTEXT://127.0.0.1:0" },
        _ body: (ThreeNodes) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        try withDirectory { (directory) throws(BenchmarkFailed) in
            let ports = try LimitServer.freePorts(3).enumerated()
            let voters = ports.map { "\($0)@127.0.0.1:\($1)" }.joined(separator: ",")
            let started = try ports.map { (id, port) throws(BenchmarkFailed) in
                try spawnBroker(
                    in: "\(directory)/\(id)",
                    [
                        "node.id=\(id)", "controller.quorum.voters=\(voters)",
                        "listeners=\(listeners(id)),CONTROLLER://127.0.0.1:\(port)",
                    ] + Self.clusterSettings + settings(id), under: tool)
            }
            let nodes = try started.map { (process) throws(BenchmarkFailed) in try Served(process) }
            return try body(ThreeNodes(nodes: nodes))
        }
    }

    /// Lends three nodes that have a topic of one partition. Its leader is the first of them.
    func withReplicatedTopic<Result>(
        _ topic: String, _ settings: [String] = [],
        _ body: ([Served]) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        let ofNode: (Int) -> [String] = { _ in settings }
        return try withThreeNodes(settings: ofNode) { (cluster) throws(BenchmarkFailed) in
            var nodes = cluster.nodes
            nodes.swapAt(0, try cluster.createTopic(topic, partitions: 1)[0])
            return try body(nodes)
        }
    }
}

extension KafkaClient {
    func deleteTopic(_ topic: String) throws(BenchmarkFailed) {
        var request = DeleteTopicsRequest()
        (request.topicNames, request.timeoutMs) = ([topic], 60_000)
        let response = try call(request, version: 4)
        guard response.responses.first?.errorCode == 0 else {
            throw BenchmarkFailed("\(topic) was not deleted: \(response)")
        }
    }

    /// Waits until this broker has a log for each partition. It creates many logs after it has listed their topics.
    func awaitLogs(of topics: [String], partitions: Int) throws(BenchmarkFailed) {
        var request = DescribeLogDirsRequest()
        request.topics = nil
        let deadline = monotonicSeconds() + 120
        while monotonicSeconds() < deadline {
            let found = try call(request, version: 2).results.flatMap(\.topics)
            let count = found.filter { topics.contains($0.name) }.flatMap(\.partitions).count
            // The logs get their partitions a moment later.
            pause(milliseconds: 100)
            if count == topics.count * partitions { return }
        }
        throw BenchmarkFailed("the logs of \(topics) were not created")
    }
}
