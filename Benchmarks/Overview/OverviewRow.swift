internal import ApusPrimitives
internal import LogCore

/// One row of the overview. It measures as the scenario of the same work does, with less data.
struct OverviewRow: Sendable {
    /// What Apus and its limit reached in one round. Higher is better.
    typealias Rates = (ours: Double, limit: Double)

    let subject: String
    let work: String
    let unit: String
    /// What the bare loop does.
    let limit: String
    /// The part of the scenario's data that one round uses.
    let scale: Double
    let measure: @Sendable (Workbench) throws(BenchmarkFailed) -> Rates

    static let all = embedded + oneNode + threeNodes

    private static let embedded = [
        OverviewRow(
            subject: "LogCore", work: "append 100 B records", unit: "M records/s", limit: "write",
            scale: 0.5
        ) { (bench) throws(BenchmarkFailed) in
            let rates = try appending(bench, 1000, count: bench.scaled(3000), isSynced: false)
            return (rates.ours / 1e6, rates.limit / 1e6)
        },
        OverviewRow(
            subject: "LogCore", work: "append one and sync", unit: "records/s",
            limit: "write, fdatasync", scale: 0.25
        ) { (bench) throws(BenchmarkFailed) in
            try appending(bench, 1, count: bench.scaled(1000), isSynced: true)
        },
        OverviewRow(
            subject: "LogCore", work: "append 64 KiB batches", unit: "GB/CPU s",
            limit: "CRC, write", scale: 0.5
        ) { (bench) throws(BenchmarkFailed) in
            try rates(of: LogAppendScenario().figure(bench, batchBytes: 64 << 10))
        },
        OverviewRow(
            subject: "LogCore", work: "read with forEachRecord", unit: "M records/s",
            limit: "read, no parsing", scale: 0.5
        ) { (bench) throws(BenchmarkFailed) in
            let scenario = ReadScenario()
            return try scenario.withRecords(bench) { (partition, log) throws(BenchmarkFailed) in
                try rates(of: scenario.sequential(bench, partition, log).lent) { $0 / 1e6 }
            }
        },
        OverviewRow(
            subject: "LogCore", work: "read at random offsets", unit: "reads/s",
            limit: "pread of 4 KiB", scale: 0.25
        ) { (bench) throws(BenchmarkFailed) in
            let scenario = ReadScenario()
            return try scenario.withRecords(bench) { (partition, log) throws(BenchmarkFailed) in
                try rates(of: scenario.random(bench, partition, log))
            }
        },
    ]

    private static let oneNode = [
        OverviewRow(
            subject: "1 node", work: "produce 1 MiB batches", unit: "GB/CPU s",
            limit: "recv, CRC, write", scale: 0.25
        ) { (bench) throws(BenchmarkFailed) in
            try rates(of: ProduceScenario().figure(bench, batchBytes: 1 << 20)) { 1 / $0 }
        },
        OverviewRow(
            subject: "1 node", work: "fetch 1 MiB a request", unit: "GB/CPU s", limit: "sendfile",
            scale: 0.25
        ) { (bench) throws(BenchmarkFailed) in
            try bench.withDirectory { (directory) throws(BenchmarkFailed) in
                try fetching(bench, from: [try bench.startBroker(in: directory)])
            }
        },
    ]

    private static let threeNodes = [
        OverviewRow(
            subject: "3 nodes", work: "produce 1 MiB, acks=all", unit: "GB/CPU s",
            limit: "3 bare replicas", scale: 0.25, measure: replicating),
        OverviewRow(
            subject: "3 nodes", work: "produce singly, acks=all", unit: "records/s",
            limit: "3 bare replicas", scale: 0.25
        ) { (bench) throws(BenchmarkFailed) in
            let (ours, limit) = try SequentialReplicationScenario().costs(bench)
            return (1 / ours.medianSeconds, 1 / limit.medianSeconds)
        },
        OverviewRow(
            subject: "3 nodes", work: "fetch 1 MiB a request", unit: "GB/CPU s", limit: "sendfile",
            scale: 0.125
        ) { (bench) throws(BenchmarkFailed) in
            try bench.withReplicatedTopic(FetchedTopic.name) { (nodes) throws(BenchmarkFailed) in
                try fetching(bench, from: nodes)
            }
        },
    ]

    /// - Parameter rate: converts a value of the figure to the row's unit.
    private static func rates(of figure: Figure, _ rate: (Double) -> Double = { $0 })
        throws(BenchmarkFailed) -> Rates
    {
        guard let limit = figure.limit else { throw BenchmarkFailed("\(figure.what) has no limit") }
        return (rate(figure.ours), rate(limit))
    }

    /// Records a second, in `count` appends of `batch` records.
    private static func appending(_ bench: Workbench, _ batch: Int, count: Int, isSynced: Bool)
        throws(BenchmarkFailed) -> Rates
    {
        (
            try RecordsScenario.appending(bench, batch, count, isSynced ? .synced : .pageCache),
            try RecordsScenario.writing(bench, batch, count, isSynced: isSynced)
        )
    }

    /// Fills a partition, and reads it from the first of the nodes, which leads it.
    private static func fetching(_ bench: Workbench, from nodes: [Served]) throws(BenchmarkFailed)
        -> Rates
    {
        let total = bench.scaled(1 << 30)
        let topic = try FetchedTopic(on: nodes[0], bytes: total, isReplicated: nodes.count > 1)
        let followers = nodes.dropFirst()
        let before = processorSeconds(of: followers)
        let leading = try topic.secondsPerGB(over: try nodes[0].connect())
        let following = perGB(processorSeconds(of: followers) - before, total)
        return (1 / (leading + following), 1 / (try bareSendFile(bench, total: total)))
    }

    /// The limit is a bare leader that also sends to two followers, plus those two.
    @Sendable private static func replicating(_ bench: Workbench) throws(BenchmarkFailed) -> Rates {
        let topic = "replicated"
        let size = try KafkaClient.batch(bytes: 1 << 20).count
        let count = bench.scaled(512)
        let seconds = try bench.withReplicatedTopic(topic) { (nodes) throws(BenchmarkFailed) in
            let loader = try TopicLoader(
                nodes[0], topic: topic, partition: 0, batchBytes: 1 << 20, acks: -1)
            try loader.load(batches: 16)
            let before = processorSeconds(of: nodes)
            try loader.load(batches: count)
            return processorSeconds(of: nodes) - before
        }
        let leading = try bareReceiving(bench, size: size, count: count, followers: 2)
        let following = try bareReceiving(bench, size: size, count: count)
        return (1 / perGB(seconds, size * count), 1 / (leading + 2 * following))
    }

    private static func processorSeconds(of nodes: some Sequence<Served>) -> Double {
        nodes.reduce(0) { $0 + $1.process.processorSeconds }
    }
}
