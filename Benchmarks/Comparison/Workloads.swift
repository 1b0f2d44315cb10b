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

/// What a cluster of three nodes does in a round of a `Comparison`: always librdkafka, three replicas, and acks=all.
struct Workloads {
    /// For both systems. Each round deletes its topics, so that the disk does not fill.
    static let settings = [
        "log.segment.delete.delay.ms=1000", "transaction.state.log.num.partitions=1",
    ]
    private static let quietPartitions = 1000

    private var loads: ClientLoads
    private var quiet: QuietConsumer?
    private var round = 0

    private var bench: Workbench { loads.bench }

    init(on cluster: ThreeNodes, _ bench: Workbench) {
        loads = ClientLoads(cluster: cluster, bench: bench)
    }

    /// Later rounds measure only a consumer of quiet partitions. It comes last, because those partitions slow all else in Kafka.
    mutating func turnQuiet() throws(BenchmarkFailed) {
        try loads.cluster.createTopic("quiet", partitions: Self.quietPartitions)
        quiet = try QuietConsumer(
            of: "quiet", partitions: Self.quietPartitions, on: loads.cluster.nodes)
    }

    mutating func run() throws(BenchmarkFailed) -> [Measurement] {
        let quietCount = bench.scaled(60)
        if let cost = try quiet?.cost(count: quietCount) {
            return measurements(
                of: "A record for a consumer of \(Self.quietPartitions) quiet partitions", cost)
        }
        round += 1
        loads.suffix = "-\(round)"
        var figures = measurements(
            of: "One record of 100 bytes after another",
            try loads.sequential(count: bench.scaled(3000)))
        figures.append(
            Measurement(
                "\(ClientLoads.writers) writers of 100 bytes",
                try loads.writers(seconds: 2 * bench.scale), "1/s", .rate))
        for (rate, settings) in [(1000, ClientLoads.prompt), (10_000, [:])] {
            let times = try loads.delivery(rate: rate, count: bench.scaled(2 * rate), settings)
            figures += [("median", 50), ("99th percentile", 99)].map { name, percent in
                Measurement(
                    "Producer to consumer, \(rate) records a second: \(name)",
                    times[times.count * percent / 100], "ms", .other)
            }
        }
        figures.append(
            Measurement(
                "Transactions of \(ClientLoads.transactionRecords) records over \(ClientLoads.transactionPartitions) partitions",
                try loads.transactions(count: bench.scaled(60)), "1/s", .rate))
        figures += try bulk()
        return figures + [
            Measurement(
                "Memory of all three nodes", loads.cluster.residentBytes / 1e6, "MB", .other)
        ]
    }

    private func measurements(
        of what: String, _ cost: ReplicatedWork.Cost
    ) -> [Measurement] {
        [
            Measurement("\(what): median", cost.medianSeconds * 1e6, "µs", .cost),
            Measurement("\(what): all three nodes", cost.processorSeconds * 1e6, "CPU µs", .cost),
        ]
    }

    private func bulk() throws(BenchmarkFailed) -> [Measurement] {
        let (writing, reading) = try loads.bulk(megabytes: bench.scaled(300))
        // The files go in the background, which must not count for the other system.
        pause(seconds: 2 * min(bench.scale, 1))
        return [("Producing", writing), ("Consuming", reading)].flatMap { name, seconds in
            let what = "\(name) records of 1 KiB"
            return [
                Measurement(what, 1000 / seconds.elapsed, "MB/s", .rate),
                Measurement("\(what): all three nodes", seconds.processor, "CPU s/GB", .cost),
            ]
        }
    }
}
