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

    private func latency(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withReplicatedTopic(Self.topic) { (nodes) throws(BenchmarkFailed) in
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
            try bench.withReplicatedTopic(Self.topic) { (nodes) throws(BenchmarkFailed) in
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
                unit: "CPU s/GB", ours: leader, limit: leading, budget: .ratioAtMost(1.2)),
            Figure(
                what: "a follower, beside receive, CRC and write", unit: "CPU s/GB",
                ours: follower, limit: receiving, budget: .ratioAtMost(1.2)),
        ]
    }

    private func idling(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withReplicatedTopic(Self.topic) { (nodes) throws(BenchmarkFailed) in
            func mean(_ figure: (ChildProcess) -> Double) -> Double {
                nodes.reduce(0) { $0 + figure($1.process) } / Double(nodes.count)
            }
            let count = bench.scaled(10_000)
            try ThreeNodes(nodes: nodes).createTopic("idle", partitions: count)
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
