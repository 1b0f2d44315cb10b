internal import ApusPrimitives
internal import ApusWireProtocol

/// Three nodes on this machine, each broker and controller, with three replicas of every partition.
enum ReplicationScenario: String, Scenario {
    case latency, idle

    var name: String { "replication-\(rawValue)" }
    var summary: String {
        switch self {
        case .latency: "three replicas: acks=all beside acks=1"
        case .idle: "three replicas: what idle partitions cost"
        }
    }

    private static let topic = "replicated"
    private static let idleSeconds = 20.0

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        switch self {
        case .latency: try latency(bench)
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
