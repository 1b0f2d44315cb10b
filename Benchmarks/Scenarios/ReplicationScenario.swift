internal import ApusPrimitives
internal import ApusWireProtocol

/// Three nodes on this machine, each broker and controller, with three replicas of every partition.
enum ReplicationScenario: String, Scenario {
    case latency, throughput, idle

    var name: String { "replication-\(rawValue)" }
    var summary: String {
        switch self {
        case .latency: "three replicas: acks=all beside acks=1"
        case .throughput: "three replicas: CPU a GB of leader and follower, beside bare loops"
        case .idle: "three replicas: what idle partitions cost"
        }
    }

    private static let topic = "replicated"
    private static let batchBytes = 1 << 20
    private static let idleSeconds = 20.0

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        switch self {
        case .latency: try latency(bench)
        case .throughput: try throughput(bench)
        case .idle: try idling(bench)
        }
    }

    /// Lends the nodes, first the leader of the topic's only partition.
    private func withCluster<Result>(
        _ bench: Workbench, _ body: ([Served]) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let ports = try LimitServer.freePorts(3).enumerated()
            let voters = ports.map { "\($0)@127.0.0.1:\($1)" }.joined(separator: ",")
            let started = try ports.map { (id, port) throws(BenchmarkFailed) in
                try bench.spawnBroker(
                    in: "\(directory)/\(id)",
                    [
                        "node.id=\(id)", "controller.quorum.voters=\(voters)",
                        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)",
                        "controller.listener.names=CONTROLLER", "min.insync.replicas=2",
                        // The leader is looked up once, and must stay.
                        "broker.session.timeout.ms=9000",
                    ])
            }
            var nodes = try started.map { (process) throws(BenchmarkFailed) in try Served(process) }
            nodes.swapAt(0, try make(Self.topic, partitions: 1, on: nodes))
            return try body(nodes)
        }
    }

    /// Returns the first partition's leader, once every node knows the topic.
    @discardableResult
    private func make(_ topic: String, partitions: Int, on nodes: [Served]) throws(BenchmarkFailed)
        -> Int
    {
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
        }
        return Int(found[0].leaderId)
    }

    private func latency(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try withCluster(bench) { (nodes) throws(BenchmarkFailed) in
            let count = bench.scaled(10_000)
            let (all, one) = (
                try waits(nodes[0], acks: -1, count), try waits(nodes[0], acks: 1, count)
            )
            return [("median", 50), ("99th percentile", 99)].map { name, percent in
                Figure(
                    what: "acks=all beside acks=1, 1,000 records a second, \(name)", unit: "ms",
                    ours: all[count * percent / 100], limit: one[count * percent / 100])
            }
        }
    }

    /// Milliseconds, ascending. A record that has to wait for the one before counts that, too.
    private func waits(_ leader: Served, acks: Int16, _ count: Int) throws(BenchmarkFailed)
        -> [Double]
    {
        let client = KafkaClient(socket: try leader.connect())
        let frame = KafkaClient.produceFrame(
            topic: Self.topic, acks: acks, try KafkaClient.batch(bytes: 0, value: 100))
        _ = try client.produceFirst(frame)
        let start = monotonicSeconds()
        return try (0..<count).map { (number) throws(BenchmarkFailed) in
            var due = start + Double(number) / 1000
            if due > monotonicSeconds() {
                pause(seconds: due - monotonicSeconds())
                due = monotonicSeconds()
            }
            _ = try client.produceFirst(frame)
            return (monotonicSeconds() - due) * 1000
        }.sorted()
    }

    private func throughput(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let size = try KafkaClient.batch(bytes: Self.batchBytes).count
        let count = bench.scaled(512)
        var (follower, clock) = (Double.infinity, Double.infinity)
        let (leader, receiving) = try bench.compare { () throws(BenchmarkFailed) in
            try withCluster(bench) { (nodes) throws(BenchmarkFailed) in
                let loader = try TopicLoader(
                    nodes[0], topic: Self.topic, partition: 0, batchBytes: Self.batchBytes, acks: -1
                )
                try loader.load(batches: 16)
                let (start, before) = (monotonicSeconds(), nodes.map(\.process.processorSeconds))
                try loader.load(batches: count)
                clock = min(clock, perGB(monotonicSeconds() - start, size * count))
                let used = zip(nodes, before).map {
                    perGB($0.process.processorSeconds - $1, size * count)
                }
                follower = min(follower, (used[1] + used[2]) / 2)
                return used[0]
            }
        } limit: { () throws(BenchmarkFailed) in
            try bareReceiving(bench, size: size, count: count)
        }
        let leading = try bench.best { () throws(BenchmarkFailed) in
            try bareReceiving(bench, size: size, count: count, followers: 2)
        }
        let sending = try bench.best { () throws(BenchmarkFailed) in
            try bareSendFile(bench, total: count << 20)
        }
        return [
            Figure(what: "acks=all, batches of 1 MiB", unit: "MB/s", ours: 1000 / clock),
            Figure(
                what:
                    "the leader, beside receive, CRC, write and two sendfile, each measured alone",
                unit: "CPU s/GB",
                ours: leader, limit: receiving + 2 * sending, budget: .ratioAtMost(1.3)),
            Figure(
                what: "the leader, beside one bare loop that does all that for two followers",
                unit: "CPU s/GB", ours: leader, limit: leading, budget: .ratioAtMost(1.3)),
            Figure(
                what: "a follower, beside receive, CRC and write", unit: "CPU s/GB",
                ours: follower, limit: receiving, budget: .ratioAtMost(1.3)),
        ]
    }

    private func idling(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try withCluster(bench) { (nodes) throws(BenchmarkFailed) in
            func mean(_ figure: (ChildProcess) -> Double) -> Double {
                nodes.reduce(0) { $0 + figure($1.process) } / Double(nodes.count)
            }
            let count = bench.scaled(10_000)
            try make("idle", partitions: count, on: nodes)
            pause(seconds: 5)
            let (seconds, switches) = (mean(\.processorSeconds), mean(\.voluntarySwitches))
            pause(seconds: Self.idleSeconds)
            let what = "\(count) idle partitions, a node's"
            return [
                Figure(
                    what: "\(what) CPU", unit: "ms/s",
                    ours: (mean(\.processorSeconds) - seconds) * 1000 / Self.idleSeconds),
                Figure(
                    what: "\(what) wake-ups", unit: "1/s",
                    ours: (mean(\.voluntarySwitches) - switches) / Self.idleSeconds),
                Figure(what: "\(what) memory", unit: "MB", ours: mean(\.residentBytes) / 1e6),
            ]
        }
    }
}
