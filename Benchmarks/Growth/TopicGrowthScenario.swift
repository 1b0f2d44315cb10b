internal import ApusWireProtocol

/// Topics with a setting of their own are created and deleted one by one, on a broker that has many others and on one that has none.
struct TopicGrowthScenario: Scenario {
    let name = "growth-topics"
    let summary = "creating and deleting a topic beside 6,000 others"

    private static let (crowd, steps) = (6000, 100)

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let (alone, crowded) = (try costs(bench, beside: 0), try costs(bench, beside: Self.crowd))
        return zip(["creating", "deleting"], zip(crowded, alone)).map { what, costs in
            Figure(
                what: "\(what) a topic beside \(Self.crowd), and beside none", unit: "CPU ms",
                ours: costs.0, limit: costs.1, budget: .ratioAtMost(1.5))
        }
    }

    /// Milliseconds of a creation and of a deletion.
    private func costs(_ bench: Workbench, beside crowd: Int) throws(BenchmarkFailed) -> [Double] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory, [Workbench.synced])
            let client = KafkaClient(socket: try broker.connect())
            _ = try TransactionProducer.coordinator(asking: client)
            for first in stride(from: 0, to: crowd, by: 500) {
                try create((first..<first + 500).map { "standing-\($0)" }, client)
            }
            let names = (0..<Self.steps).map { "passing-\($0)" }
            let batch = try KafkaClient.batch(bytes: 0, value: 100)
            pause(seconds: 1)
            let creating = try broker.processorSeconds { () throws(BenchmarkFailed) in
                for name in names { try create([name], client) }
            }
            for name in names {
                _ = try client.produceFirst(KafkaClient.produceFrame(topic: name, batch))
            }
            // The checkpoints list the new topics after five seconds.
            pause(seconds: 5.5)
            let deleting = try broker.processorSeconds { () throws(BenchmarkFailed) in
                for name in names { try client.deleteTopic(name) }
            }
            return [creating, deleting].map { $0 * 1000 / Double(Self.steps) }
        }
    }

    private func create(_ names: [String], _ client: KafkaClient) throws(BenchmarkFailed) {
        try client.createTopics(names, partitions: 1, settings: ["min.insync.replicas": "1"])
    }
}
