internal import ApusPrimitives
internal import ApusWireProtocol

/// How a broker with 16 event loops spreads its work over its threads. That shows on a small machine how many cores of a large one
/// it could use.
struct CoresScenario: Scenario {
    let name = "growth-cores"
    let summary =
        "three replicas and 16 event loops: the share of the busiest threads, against thresholds"

    private static let partitions = 48

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let replicated = try shares(
            bench, [], batch: try KafkaClient.batch(bytes: 16 << 10), count: 300)
        let recompressed = try shares(
            bench, ["compression.type=gzip"], batch: try KafkaClient.batch(bytes: 256 << 10),
            count: 5)
        return [("replicated writes", replicated), ("recompression", recompressed)]
            .flatMap { what, shares in
                [
                    Figure(
                        what: "\(what): the four busiest threads", unit: "%", ours: shares.four,
                        budget: .threshold(40)),
                    Figure(what: "\(what): the busiest thread", unit: "%", ours: shares.one),
                ]
            }
    }

    /// Those of the median node, while a connection for each partition writes so many batches.
    private func shares(_ bench: Workbench, _ settings: [String], batch: Bytes, count: Int)
        throws(BenchmarkFailed) -> (four: Double, one: Double)
    {
        let all = { (_: Int) in [Workbench.synced, "num.network.threads=16"] + settings }
        return try bench.withThreeNodes(settings: all) {
            (cluster) throws(BenchmarkFailed) in
            let leaders = try cluster.createTopic("wide", partitions: Self.partitions)
            let writers = try leaders.enumerated().map {
                (partition, leader) throws(BenchmarkFailed) in
                let client = KafkaClient(socket: try cluster.nodes[leader].connect())
                let frame = KafkaClient.produceFrame(
                    topic: "wide", partition: Int32(partition), acks: -1, batch)
                _ = try client.produceFirst(frame)
                return (client: client, frame: frame)
            }
            let before = cluster.nodes.map(\.process.nanosecondsByThread)
            for _ in 0..<count {
                for writer in writers { try writer.client.socket.send(writer.frame) }
                for writer in writers { try writer.client.expectProduced() }
            }
            let shares = zip(cluster.nodes, before).map { node, before in
                let spent = node.process.nanosecondsByThread.map { $1 - (before[$0] ?? 0) }.sorted(
                    by: >)
                let total = spent.reduce(0, +)
                return (
                    four: 100 * spent.prefix(4).reduce(0, +) / total, one: 100 * spent[0] / total
                )
            }
            return shares.sorted { $0.four < $1.four }[1]
        }
    }
}
