internal import ApusPrimitives
internal import ApusWireProtocol

/// How long small syncs wait after a burst of writes.
///
/// Three nodes share the disk, so it gets three times the burst. The topic is deleted at once, and its files are
/// removed while further topics are created. Each creation syncs the metadata log and new directories.
struct BurstScenario: Scenario {
    let name = "growth-burst"
    let summary = "creating topics after 600 MB were written and deleted"

    private static let partitions = 6
    private static let creations = 20

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var (managed, unmanaged) = (Double.infinity, Double.infinity)
        for _ in 0..<bench.rounds {
            unmanaged = min(unmanaged, try slowestCreation(bench, isManaged: false))
            managed = min(managed, try slowestCreation(bench, isManaged: true))
        }
        return [
            Figure(
                what: "the slowest creation of a topic after \(bench.scaled(600)) MB were written "
                    + "and deleted, beside page cache management off",
                unit: "s", ours: managed, limit: unmanaged, budget: .atMost(0.5))
        ]
    }

    /// From the request until the new topic has acknowledged a record with `acks=all`.
    private func slowestCreation(_ bench: Workbench, isManaged: Bool) throws(BenchmarkFailed)
        -> Double
    {
        func settings(of _: Int) -> [String] {
            ["log.segment.delete.delay.ms=1000", "log.retention.check.interval.ms=1000"]
                + Workbench.pageCacheSettings(isManaged)
        }
        return try bench.withThreeNodes(settings: settings) {
            (cluster) throws(BenchmarkFailed) in
            let leaders = try cluster.createTopic("burst", partitions: Self.partitions)
            try synchronizeFileSystem(of: bench.directory)
            for (partition, leader) in leaders.enumerated() {
                try TopicLoader(
                    cluster.nodes[leader], topic: "burst", partition: Int32(partition),
                    batchBytes: 1_000_000, acks: -1
                ).load(batches: bench.scaled(600 / Self.partitions))
            }
            try cluster.deleteTopic("burst")
            let clients = try cluster.nodes.map { (node) throws(BenchmarkFailed) in
                KafkaClient(socket: try node.connect())
            }
            var slowest = 0.0
            for number in 0..<Self.creations {
                let start = monotonicSeconds()
                try create("small\(number)", clients)
                slowest = max(slowest, monotonicSeconds() - start)
                pause(milliseconds: 200)
            }
            return slowest
        }
    }

    private func create(_ topic: String, _ clients: [KafkaClient]) throws(BenchmarkFailed) {
        try clients[0].createTopic(topic, partitions: Self.partitions, replicas: 3)
        let frame = KafkaClient.produceFrame(
            topic: topic, acks: -1, try KafkaClient.batch(bytes: 0, value: 100))
        let deadline = monotonicSeconds() + 60
        while monotonicSeconds() < deadline {
            for client in clients {
                try client.socket.send(frame)
                if try KafkaClient.produced(client.socket.receiveFrame()).errorCode == 0 { return }
            }
            pause(milliseconds: 2)
        }
        throw BenchmarkFailed("no node acknowledges a record of \(topic)")
    }
}
