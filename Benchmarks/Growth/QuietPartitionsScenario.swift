/// A `QuietConsumer` of one broker.
struct QuietPartitionsScenario: Scenario {
    let name = "growth-quiet"
    let summary = "a record for a librdkafka consumer of 10, 1,000 and 10,000 quiet partitions"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory, [Workbench.synced])
            let client = KafkaClient(socket: try broker.connect())
            let sizes = [10, 1000, 10_000]
            let costs = try sizes.map { (size) throws(BenchmarkFailed) in
                let topic = "quiet-\(size)"
                try client.createTopic(topic, partitions: size)
                try client.awaitLogs(of: [topic], partitions: size)
                var consumer = try QuietConsumer(of: topic, partitions: size, on: [broker])
                return try bench.best { () throws(BenchmarkFailed) in
                    try consumer.cost(count: bench.scaled(100)).processorSeconds * 1000
                }
            }
            return zip(sizes, costs).dropFirst().map { size, cost in
                Figure(
                    what:
                        "a record written and consumed, with \(size) partitions beside \(sizes[0])",
                    unit: "CPU ms", ours: cost, limit: costs[0],
                    budget: size == 1000 ? .atMost(0.4) : nil)
            }
        }
    }
}
