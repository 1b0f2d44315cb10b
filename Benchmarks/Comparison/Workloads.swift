internal import ApusPrimitives
internal import ApusWireProtocol

/// One figure of one round of a `Comparison`.
struct Measurement: Sendable {
    /// Tails and memory do not settle, so they say nothing about whether a system is warm.
    enum Kind { case rate, cost, other }

    let what: String
    let unit: String
    let value: Double
    let kind: Kind

    init(_ what: String, _ value: Double, _ unit: String, _ kind: Kind) {
        (self.what, self.value, self.unit, self.kind) = (what, value, unit, kind)
    }

    /// Less is better. nil for a figure that does not show warming.
    var cost: Double? { kind == .rate ? 1 / value : kind == .cost ? value : nil }
}

/// What a cluster of three nodes does in a round of a `Comparison`: always three replicas, and acks=all.
struct Workloads {
    /// For both systems. Each round deletes its bulk topic, so that the disk does not fill.
    static let settings = [
        "log.segment.delete.delay.ms=1000", "transaction.state.log.num.partitions=1",
    ]
    private static let (bulkPartitions, batchBytes) = (6, 512 << 10)
    private static let (transactionRecords, transactionPartitions) = (100, 10)

    private let cluster: ThreeNodes
    private let bench: Workbench
    /// Of the only partition of the topic "single".
    private let leader: Served
    private var transactions: TransactionProducer
    private var round = 0

    init(on cluster: ThreeNodes, _ bench: Workbench) throws(BenchmarkFailed) {
        (self.cluster, self.bench) = (cluster, bench)
        leader = cluster.nodes[try cluster.createTopic("single", partitions: 1)[0]]
        transactions = try cluster.transactionProducer(
            partitions: Self.transactionPartitions, .firstGeneration)
    }

    mutating func run() throws(BenchmarkFailed) -> [Measurement] {
        round += 1
        var figures = try sequential()
        for (rate, seconds) in [(1000, 10), (10_000, 4)] {
            let delivery = Delivery(
                topic: "single", port: leader.port, rate: rate, count: bench.scaled(rate * seconds))
            let times = try delivery.milliseconds().sorted()
            let ranks = [("median", 500), ("99th percentile", 990), ("99.9th percentile", 999)]
            figures += ranks.map { name, permille in
                Measurement(
                    "Producer to consumer, \(rate) records a second: \(name)",
                    times[times.count * permille / 1000], "ms", .other)
            }
        }
        figures += try transact() + bulk()
        let memory = cluster.residentBytes / 1e6
        return figures + [Measurement("Memory of all three nodes", memory, "MB", .other)]
    }

    /// The elapsed time, and the processor time of all nodes.
    private func seconds(of work: () throws(BenchmarkFailed) -> Void) throws(BenchmarkFailed) -> (
        elapsed: Double, processor: Double
    ) {
        func used() -> Double { cluster.nodes.reduce(0) { $0 + $1.process.processorSeconds } }
        let (start, before) = (monotonicSeconds(), used())
        try work()
        return (monotonicSeconds() - start, used() - before)
    }

    private func sequential() throws(BenchmarkFailed) -> [Measurement] {
        let client = KafkaClient(socket: try leader.connect())
        let frame = KafkaClient.produceFrame(
            topic: "single", acks: -1, try KafkaClient.batch(bytes: 0, value: 100))
        var cost = ReplicatedWork.Cost()
        try cost.improve(on: cluster.nodes, count: bench.scaled(8000)) {
            () throws(BenchmarkFailed) in _ = try client.produceFirst(frame)
        }
        let what = "One record of 100 bytes after another"
        return [
            Measurement("\(what): median", cost.medianSeconds * 1e6, "µs", .cost),
            Measurement("\(what): all three nodes", cost.processorSeconds * 1e6, "CPU µs", .cost),
        ]
    }

    private mutating func transact() throws(BenchmarkFailed) -> [Measurement] {
        let (count, start) = (bench.scaled(100), monotonicSeconds())
        for _ in 0..<count { try transactions.send(Self.transactionRecords) }
        let what =
            "Transactions of \(Self.transactionRecords) records over \(Self.transactionPartitions) partitions"
        return [Measurement(what, Double(count) / (monotonicSeconds() - start), "1/s", .rate)]
    }

    /// A producer for each partition, and then a consumer for each.
    private func bulk() throws(BenchmarkFailed) -> [Measurement] {
        let topic = "bulk-\(round)"
        let ports = try cluster.createTopic(topic, partitions: Self.bulkPartitions).map {
            cluster.nodes[$0].port
        }
        let (batch, count) = (try KafkaClient.batch(bytes: Self.batchBytes), bench.scaled(160))
        let records = Int64(batch.load(at: 57, as: Int32.self))
        let frames = ports.indices.map {
            KafkaClient.produceFrame(topic: topic, partition: Int32($0), acks: -1, batch)
        }
        // The first batch waits until the leader is ready and its followers fetch.
        let replies = try zip(ports, frames).map { (port, frame) throws(BenchmarkFailed) in
            try KafkaClient(socket: try BlockingSocket(port: port)).produceFirst(frame).count + 4
        }
        let writing = try seconds { () throws(BenchmarkFailed) in
            _ = try results(ofThreads: ports.count) { (index) throws(BenchmarkFailed) in
                let pipeline = Pipeline(
                    socket: try BlockingSocket(port: ports[index]), block: frames[index],
                    requestsABlock: 1, window: 5, replyBytes: replies[index])
                try TopicLoader.check(
                    try pipeline.run(blocks: count), expecting: Int64(count) * records)
            }
        }
        let reading = try seconds { () throws(BenchmarkFailed) in
            _ = try results(ofThreads: ports.count) { (index) throws(BenchmarkFailed) in
                var reader = PartitionReader(
                    socket: try BlockingSocket(port: ports[index]), topic: topic,
                    partition: Int32(index), fetchBytes: 2 * batch.count)
                while reader.offset < Int64(count) * records { _ = try reader.next() }
            }
        }
        try cluster.deleteTopic(topic)
        // The files go in the background, which must not count for the other system.
        pause(seconds: 3 * min(bench.scale, 1))
        let bytes = batch.count * count * ports.count
        return [("Producing", writing), ("Consuming", reading)].flatMap { name, seconds in
            let what = "\(name) records of 1 KB"
            return [
                Measurement(what, Double(bytes) / 1e6 / seconds.elapsed, "MB/s", .rate),
                Measurement(
                    "\(what): all three nodes", perGB(seconds.processor, bytes), "CPU s/GB", .cost),
            ]
        }
    }
}
