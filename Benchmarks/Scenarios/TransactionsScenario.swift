internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Transactions of 100 records of 1 KB each, over so many partitions, by a client of the first
/// generation: partitions are added, one produce request, the end. Beside it the same produce requests of an
/// idempotent producer without transactions.
struct TransactionsScenario: Scenario {
    let name = "transactions"
    let summary = "broker CPU a transaction, beside the same records of an idempotent producer"

    private static let records = 100

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let count = bench.scaled(2000)
        let empty = try bench.best { () throws(BenchmarkFailed) in
            try Self.measure(bench, count, partitions: 1, records: 0, .firstGeneration)
                .processor
        }
        var figures = [Figure(what: "without records, 1 partition", unit: "CPU ms", ours: empty)]
        for partitions in [1, 10, 100] {
            var clock = Double.infinity
            let (ours, limit) = try bench.compare { () throws(BenchmarkFailed) in
                let cost = try Self.measure(
                    bench, count, partitions: partitions, records: Self.records,
                    .firstGeneration)
                clock = min(clock, cost.clock)
                return cost.processor
            } limit: { () throws(BenchmarkFailed) in
                try Self.measure(
                    bench, count, partitions: partitions, records: Self.records,
                    .idempotent
                ).processor
            }
            figures.append(
                Figure(
                    what:
                        "\(Self.records) records over \(partitions) partition\(partitions == 1 ? "" : "s")",
                    unit: "CPU ms",
                    ours: ours, limit: limit,
                    budget: partitions == 10 ? .ratioAtMost(1.5) : nil))
            figures.append(
                Figure(
                    what: "the same, elapsed time, sequential", unit: "ms", ours: clock))
        }
        let others: [(String, TransactionProducer.Kind)] = [
            ("over 10 partitions, by a client with KIP-890", .secondGeneration),
            ("no transaction, but as many requests and writes by Produce", .lookalike),
        ]
        for (what, kind) in others {
            let (ours, plain) = try bench.compare { () throws(BenchmarkFailed) in
                try Self.measure(bench, count, partitions: 10, records: Self.records, kind)
                    .processor
            } limit: { () throws(BenchmarkFailed) in
                try Self.measure(bench, count, partitions: 10, records: Self.records, .idempotent)
                    .processor
            }
            figures.append(Figure(what: what, unit: "CPU ms", ours: ours, limit: plain))
        }
        // The coordinator's first record; the data; ten markers and the coordinator's other two. With KIP-890
        // the first two come in one request.
        let loops: [(String, [(writes: UInt8, hundredsOfBytes: UInt8)])] = [
            (
                "a bare loop over 10 partitions: only the requests and writes, no sync",
                [(1, 1), (10, 100), (12, 1)]
            ),
            ("the same, with the two requests of KIP-890", [(11, 91), (12, 1)]),
        ]
        for (what, requests) in loops {
            let (with, without) = try bench.compare { () throws(BenchmarkFailed) in
                try Self.bare(bench, count, requests: requests)
            } limit: { () throws(BenchmarkFailed) in
                try Self.bare(bench, count, requests: [(10, 100)])
            }
            figures.append(Figure(what: what, unit: "CPU ms", ours: with, limit: without))
        }
        return figures
    }

    /// Milliseconds of a limit loop's processor for one round of requests.
    private static func bare(
        _ bench: Workbench, _ count: Int, requests: [(writes: UInt8, hundredsOfBytes: UInt8)]
    ) throws(BenchmarkFailed) -> Double {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let served = try bench.startLimit(["spread", directory + "/log", "12"], in: directory)
            let socket = try served.connect()
            let messages = requests.map { writes, size in
                let content = [UInt8](repeating: 7, count: 100 * Int(writes) * Int(size))
                return Bytes([writes, size] + content)
            }
            let seconds = try served.processorSeconds { () throws(BenchmarkFailed) in
                for message in repeatElement(messages, count: count).joined() {
                    try socket.send(message)
                    _ = try socket.receive(exactly: 1)
                }
            }
            socket.endSending()
            return seconds * 1000 / Double(count)
        }
    }

    /// Milliseconds of the broker's processor, and of the clock, for one transaction.
    private static func measure(
        _ bench: Workbench, _ count: Int, partitions: Int, records: Int,
        _ kind: TransactionProducer.Kind
    ) throws(BenchmarkFailed) -> (processor: Double, clock: Double) {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(
                in: directory, ["transaction.state.log.num.partitions=1"])
            let client = KafkaClient(socket: try broker.connect())
            try client.createTopic("t", partitions: partitions)
            var producer = try TransactionProducer(
                client, partitions: partitions, kind)
            for _ in 0..<10 { try producer.send(records) }
            let start = monotonicSeconds()
            let seconds = try broker.processorSeconds { () throws(BenchmarkFailed) in
                for _ in 0..<count { try producer.send(records) }
            }
            let elapsed = monotonicSeconds() - start
            try broker.stop()
            return (seconds * 1000 / Double(count), elapsed * 1000 / Double(count))
        }
    }
}
