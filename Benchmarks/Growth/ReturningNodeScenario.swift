internal import ApusWireProtocol

/// One of three nodes stops and starts again. The other two lead all partitions by then, and take it back into the in-sync sets.
struct ReturningNodeScenario: Scenario {
    let name = "growth-returning"
    let summary = "the leaders' time for each partition of a returning node, at 1,000 and 20,000"

    private static let topicSize = 1000

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let topics = bench.scaled(20)
        return [
            Figure(
                what:
                    "the leaders' time for a partition, with \(topics * Self.topicSize) beside \(Self.topicSize)",
                unit: "CPU µs", ours: try cost(bench, topics: topics),
                limit: try cost(bench, topics: 1),
                budget: .ratioAtMost(1.5))
        ]
    }

    private func cost(_ bench: Workbench, topics: Int) throws(BenchmarkFailed) -> Double {
        let synced = { (_: Int) in [Workbench.synced] }
        return try bench.withThreeNodes(settings: synced) {
            (cluster) throws(BenchmarkFailed) in
            let names = (0..<topics).map { "replicated-\($0)" }
            for name in names { try cluster.createTopic(name, partitions: Self.topicSize) }
            let client = KafkaClient(socket: try cluster.nodes[0].connect())
            try cluster.nodes[2].stop()
            try awaitInSync(2, of: names, client)
            pause(seconds: 1)
            let leaders = ThreeNodes(nodes: Array(cluster.nodes[..<2]))
            let before = leaders.processorSeconds
            let returned = try Served(cluster.nodes[2].process.again())
            defer { withExtendedLifetime(returned) {} }
            try awaitInSync(3, of: names, client)
            return (leaders.processorSeconds - before) * 1e6 / Double(topics * Self.topicSize)
        }
    }

    /// It asks for one topic at a time, so that its own requests cost the same for each partition at every size.
    private func awaitInSync(_ count: Int, of topics: [String], _ client: KafkaClient)
        throws(BenchmarkFailed)
    {
        let deadline = monotonicSeconds() + 120
        for name in topics {
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            var request = MetadataRequest()
            request.topics = [topic]
            while try client.call(request, version: 9).topics.flatMap(\.partitions).contains(
                where: { $0.isrNodes.count != count })
            {
                if monotonicSeconds() > deadline {
                    throw BenchmarkFailed("\(name) has not \(count) replicas in sync")
                }
                pause(milliseconds: 200)
            }
        }
    }
}
