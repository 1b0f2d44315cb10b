internal import ApusPrimitives
internal import ApusWireProtocol

/// Three nodes with topics of 100 partitions and three replicas. The topics take turns to get one record of
/// 100 bytes in each partition, with acks=all. So requests are the same at every size, and only the number of
/// partitions differs. Then a consumer joins, which has all partitions in its fetch sessions.
struct PartitionGrowthScenario: Scenario {
    let name = "growth-partitions"
    let summary = "three replicas: CPU a record and memory, with 100 to 10,000 busy partitions"

    private static let topicSize = 100

    private struct Topic {
        let name: String
        /// For each node, the partitions that it leads, and a request that writes to them.
        let shares: [(partitions: [Int32], frame: Bytes)]
        /// Of every partition.
        var end: Int64 = 0
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            try measure(try start(bench, in: directory), bench)
        }
    }

    private func start(_ bench: Workbench, in directory: String) throws(BenchmarkFailed) -> [Served]
    {
        let ports = try LimitServer.freePorts(3)
        let voters = ports.indices.map { "\($0)@127.0.0.1:\(ports[$0])" }.joined(separator: ",")
        // Leaders are looked up once, and must stay.
        let shared = [
            "controller.quorum.voters=\(voters)", "controller.listener.names=CONTROLLER",
            "broker.session.timeout.ms=30000",
        ]
        var started: [ChildProcess] = []
        for (id, port) in ports.enumerated() {
            let own = [
                "node.id=\(id)", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)",
            ]
            started.append(try bench.spawnBroker(in: "\(directory)/\(id)", own + shared))
        }
        return try started.map { (process) throws(BenchmarkFailed) in try Served(process) }
    }

    private func measure(_ nodes: [Served], _ bench: Workbench) throws(BenchmarkFailed) -> [Figure]
    {
        let clients = try nodes.map { (node) throws(BenchmarkFailed) in
            KafkaClient(socket: try node.connect())
        }
        var (topics, turn): ([Topic], Int) = ([], 0)
        var readers: [SessionReader] = []
        func sum(_ figure: (ChildProcess) -> Double) -> Double {
            nodes.reduce(0) { $0 + figure($1.process) }
        }
        /// Microseconds of all nodes for a record.
        func write(turns: Int) throws(BenchmarkFailed) -> Double {
            let before = sum(\.processorSeconds)
            for _ in 0..<turns {
                turn = (turn + 1) % topics.count
                let shares = topics[turn].shares
                for (client, share) in zip(clients, shares) { try client.socket.send(share.frame) }
                for client in clients { try client.expectProduced() }
                topics[turn].end += 1
                for node in readers.indices {
                    try readers[node].read(partitions: shares[node].partitions.count)
                }
            }
            return (sum(\.processorSeconds) - before) * 1e6 / Double(turns * Self.topicSize)
        }
        var written = Growth(what: "a record written", unit: "CPU µs", budget: .ratioAtMost(1.4))
        var read = Growth(
            what: "a record written and consumed", unit: "CPU µs", budget: .ratioAtMost(1.4))
        var memory = Growth(what: "memory a replica", unit: "bytes")
        let (before, turns) = (sum(\.residentBytes), bench.scaled(200))
        for size in Growth.sizes {
            readers = []
            topics += try create(topics.count..<size / Self.topicSize, clients)
            _ = try write(turns: topics.count)
            written.values.append(
                try bench.best { () throws(BenchmarkFailed) in try write(turns: turns) })
            for node in nodes.indices {
                let ends = topics.map { topic -> SessionReader.Offsets in
                    (topic.name, topic.shares[node].partitions.map { ($0, topic.end) })
                }
                readers.append(try SessionReader(nodes[node], at: ends))
            }
            read.values.append(
                try bench.best { () throws(BenchmarkFailed) in try write(turns: turns) })
            memory.values.append((sum(\.residentBytes) - before) / Double(nodes.count * size))
        }
        return [written, read, memory].flatMap { $0.figures(of: "partitions") }
    }

    /// Returns once every node has the topics.
    private func create(_ numbers: Range<Int>, _ clients: [KafkaClient]) throws(BenchmarkFailed)
        -> [Topic]
    {
        let names = numbers.map { "busy-\($0)" }
        try clients[0].createTopics(names, partitions: Self.topicSize, replicas: 3)
        var request = MetadataRequest()
        request.topics = nil
        var found: [MetadataResponse.MetadataResponseTopic] = []
        let deadline = monotonicSeconds() + 120
        for client in clients {
            try client.awaitLogs(of: names, partitions: Self.topicSize)
            while true {
                found = try client.call(request, version: 9).topics.filter { topic in
                    names.contains { $0 == topic.name }
                        && topic.partitions.count(where: { $0.isrNodes.count == 3 })
                            == Self.topicSize
                }
                if found.count == names.count { break }
                if monotonicSeconds() > deadline { throw BenchmarkFailed("topics are not in sync") }
                pause(milliseconds: 100)
            }
        }
        let batch = try KafkaClient.batch(bytes: 0, value: 100)
        return names.map { name in
            let all = found.first { $0.name == name }?.partitions ?? []
            let shares = clients.indices.map { node -> (partitions: [Int32], frame: Bytes) in
                let led = all.filter { Int($0.leaderId) == node }.map(\.partitionIndex)
                return (led, KafkaClient.produceFrame(topic: name, partitions: led, batch))
            }
            return Topic(name: name, shares: shares)
        }
    }
}
