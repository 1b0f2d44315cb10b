internal import ApusPrimitives
internal import ApusWireProtocol
internal import LogCore

/// What one operation costs, counted by valgrind.
///
/// A process runs once without the operation and once with many. The difference is theirs.
/// A broker's counts vary by a few percent between runs, so an operation fails only if every round is over a threshold.
/// Requests are sent a hundred at a time, unless the operation says otherwise, and those of transactions one by one.
/// The thresholds keep what was reached; they are no goals.
struct CostsScenario: Scenario {
    static let alone = CostsScenario(
        name: "costs",
        summary: "instructions, allocations and bytes of one operation, against thresholds",
        operations: Operation.allCases.filter { $0 != .replicate })
    static let replicated = CostsScenario(
        name: "replication-costs", summary: "three replicas: the same for one record after another",
        operations: [.replicate])

    let name: String
    let summary: String
    private let operations: [Operation]

    private enum Operation: String, CaseIterable {
        case produce = "a produce of 100 bytes"
        case loneProduce = "a produce of 100 bytes, one at a time"
        case replicate = "a produce of 100 bytes, one at a time, all three nodes"
        case guardedProduce = "a produce of 100 bytes, with ACLs and quotas"
        case fetch = "a fetch of one batch"
        case commit = "a commit of one offset"
        case transaction = "a transaction of 10 records over 10 partitions"
        case append = "an embedded append"
        case read = "an embedded read by offset"
        case lend = "a batch of one record, lent"
        case count = "a record of a windowed count, on a store"
        case join = "a record of a join, on a store"

        /// In the order of `units`: about a twentieth above what Swift 6.3 makes of it on x86-64.
        var thresholds: [Double] {
            switch self {
            case .produce: [11_200, 0.6, 800]
            case .guardedProduce: [12_700, 0.6, 800]
            case .loneProduce: [16_200, 1, 130]
            // The timers of three nodes count too, so the margin is a tenth.
            case .replicate: [183_000, 75, 7000]
            case .fetch: [19_300, 11.5, 1630]
            case .commit: [77_500, 41, 4900]
            case .transaction: [372_000, 128, 16_500]
            case .append: [6660, 2.1, 240]
            case .lend: [1600, 0.1, 2800]
            case .read: [7150, 5.1, 8800]
            // Several threads work for a job, so the margin is a tenth.
            case .count: [4350, 0.1, 110]
            case .join: [9500, 0.25, 570]
            }
        }

        /// Operations that need the same preparation share the run without them.
        var baseline: Self {
            switch self {
            case .read, .lend: .append
            case .fetch, .loneProduce: .produce
            case .join: .count
            default: self
            }
        }

        var timesABlock: Int {
            switch self {
            case .transaction: 5
            case .loneProduce: 25
            case .count, .join: JobLoop.records / CostsScenario.blocks
            default: CostsScenario.blockSize
            }
        }

        var isEmbedded: Bool { (Self.embedded + Self.jobs).contains(self) }
        static let embedded: [Self] = [.append, .read, .lend]
        static let jobs: [Self] = [.count, .join]
    }

    private static let units = ["instructions", "allocations", "bytes"]
    private static let (blocks, blockSize) = (40, StoreLoop.blockSize)
    /// Without valgrind, a block of requests fits into one turn of the loop. With it, the usual turn would end after a
    /// number of requests that depends on the machine's speed, and each turn has its own cost.
    private static let loopSettings = ["num.network.threads=1", "internal.network.turn.ms=60000"]
    /// How long glibc searches for a free block depends on whatever the process has allocated before. That alone
    /// changes the count of a read by 7%, so it is left out. The allocations have their own thresholds.
    private static let withoutHeapSearch = [
        "--toggle-collect=_int_malloc", "--collect-atstart=yes",
    ]

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var baselines: [Operation: [Double]] = [:]
        var figures: [Figure] = []
        for operation in operations {
            var round: [Figure] = []
            for _ in 0..<bench.rounds {
                round = try measure(operation, &baselines[operation.baseline], bench)
                let missed = round.filter(\.isOverThreshold)
                if missed.isEmpty { break }
                for figure in missed { print(Results.line(figure) + ", in one round") }
                baselines[operation.baseline] = nil
            }
            figures += round
        }
        return figures
    }

    /// - Parameter baseline: the counts of a process without the operation; measured if nil.
    private func measure(_ operation: Operation, _ baseline: inout [Double]?, _ bench: Workbench)
        throws(BenchmarkFailed) -> [Figure]
    {
        let without = if let baseline { baseline } else { try count(operation, 0, bench) }
        baseline = without
        let totals = try count(operation, Self.blocks, bench)
        let times = Self.blocks * operation.timesABlock
        return Self.units.enumerated().map { index, unit in
            Figure(
                what: operation.rawValue, unit: unit,
                ours: (totals[index] - without[index]) / Double(times),
                budget: .threshold(operation.thresholds[index]))
        }
    }

    /// What whole processes take, in the order of `units`.
    private func count(_ operation: Operation, _ blocks: Int, _ bench: Workbench)
        throws(BenchmarkFailed) -> [Double]
    {
        var counts: [Double] = []
        // They say "Collected : 1234" and "Total: 1,234 bytes in 56 blocks".
        let tools = [("callgrind", Self.withoutHeapSearch, "Collected"), ("dhat", [], "Total:")]
        for (tool, options, label) in tools {
            let reports = try bench.withDirectory { (directory) throws(BenchmarkFailed) in
                let command =
                    [
                        "env", "SWIFT_DETERMINISTIC_HASHING=1", "valgrind", "--tool=\(tool)",
                        "--num-callers=1",
                        "--\(tool)-out-file=/dev/null", "--log-file=\(directory)/report-%p",
                    ] + options
                let run =
                    operation.isEmbedded ? runStore : operation == .replicate ? runThree : runBroker
                try run(operation, blocks, command, directory, bench)
                let names = (try? PosixFileSystem().list(directory)) ?? []
                return names.filter { $0.hasPrefix("report-") }.map { name in
                    // The totals follow a warning for each system call that valgrind does not know.
                    let file = try? PosixFileSystem().open("\(directory)/\(name)", .read)
                    return (try? file?.read(count: file?.size() ?? 0, at: 0))?.text ?? ""
                }
            }
            let totals = reports.map { report -> [Double] in
                let lines = report.split(separator: "\n").map { $0.split(separator: " ") }
                let words = lines.first { $0.contains { $0 == label } } ?? []
                return words.compactMap { Double(String($0.filter { $0 != "," })) }.reversed()
            }
            counts += totals.dropFirst().reduce(totals.first ?? []) { zip($0, $1).map(+) }
        }
        guard counts.count == Self.units.count, !counts.contains(0) else {
            throw BenchmarkFailed("valgrind counted \(counts), expected were \(Self.units)")
        }
        return counts
    }

    private func runBroker(
        _ operation: Operation, _ blocks: Int, _ tool: [String], _ directory: String,
        _ bench: Workbench
    ) throws(BenchmarkFailed) {
        var settings =
            Self.loopSettings + [
                "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
            ]
        if operation == .guardedProduce { settings += KafkaClient.guardedSettings }
        let broker = try Served(bench.spawnBroker(in: directory, settings, under: tool))
        try waitForReserve(in: directory)
        let client = KafkaClient(socket: try broker.connect())
        if operation == .transaction {
            try client.createTopic("t", partitions: 10)
            var producer = try TransactionProducer(client, partitions: 10, .firstGeneration)
            for _ in 0...blocks * operation.timesABlock { try producer.send(10) }
            return try broker.stop()
        }
        try client.createTopic("t", partitions: 1)
        if operation == .guardedProduce { try client.guardWrites(to: "t") }
        let produce = KafkaClient.produceFrame(
            topic: "t", try KafkaClient.batch(bytes: 0, value: 100))
        _ = try client.produceFirst(produce)
        if operation == .loneProduce {
            for _ in 0..<blocks * operation.timesABlock { _ = try client.produceFirst(produce) }
            return try broker.stop()
        }
        var commit = OffsetCommitRequest()
        (commit.groupId, commit.topics) = ("g", [.init("t", partitions: 0..<1, offset: 1)])
        // The number of retries depends on the machine's load, and each is counted. So they are
        // rare, and left out where they would outweigh a cheap operation's margin.
        if operation == .commit {
            try client.findCoordinator(of: "g")
            while KafkaClient.notYet.contains(
                try client.call(commit, version: KafkaClient.commitVersion).firstError)
            {
                pause(milliseconds: 50)
            }
        }
        let frame =
            switch operation {
            case .fetch: KafkaClient.fetchFrame(topic: "t", from: 0, bytes: 1000)
            case .commit: KafkaClient.frame(commit, version: KafkaClient.commitVersion)
            default: produce
            }
        let block = Bytes(Array(repeatElement(frame.array, count: Self.blockSize).joined()))
        for _ in 0..<blocks {
            try client.socket.send(block)
            for _ in 0..<Self.blockSize {
                if try !succeeds(operation, client) {
                    throw BenchmarkFailed("\(operation.rawValue) is refused")
                }
            }
        }
        try broker.stop()
    }

    private func runThree(
        _ operation: Operation, _ blocks: Int, _ tool: [String], _: String, _ bench: Workbench
    ) throws(BenchmarkFailed) {
        func settings(of _: Int) -> [String] { Self.loopSettings }
        try bench.withThreeNodes(settings: settings, under: tool) {
            (cluster) throws(BenchmarkFailed) in
            let leader = try cluster.createTopic("t", partitions: 1)[0]
            let client = KafkaClient(socket: try cluster.nodes[leader].connect())
            let produce = KafkaClient.produceFrame(
                topic: "t", acks: -1, try KafkaClient.batch(bytes: 0, value: 100))
            for _ in 0...blocks * operation.timesABlock { _ = try client.produceFirst(produce) }
            // A clean stop would move leaders, at a cost that varies.
            for node in cluster.nodes { node.process.interrupt() }
            for node in cluster.nodes { _ = node.process.wait() }
        }
    }

    /// A broker writes the reserve of its metadata log shortly after its start. That costs as much as
    /// hundreds of requests, so it must be in every run, the short ones too.
    private func waitForReserve(in directory: String) throws(BenchmarkFailed) {
        let path = directory + "/data/__cluster_metadata-0/apus-reserve"
        for _ in 0..<6000 {
            if (try? PosixFileSystem().attributes(path))?.size ?? 0 > 0 { return }
            pause(milliseconds: 20)
        }
        throw BenchmarkFailed("\(path) was not written")
    }

    /// Reads the next answer. A refusal would be cheap.
    private func succeeds(_ operation: Operation, _ client: KafkaClient) throws(BenchmarkFailed)
        -> Bool
    {
        switch operation {
        case .fetch:
            try client.receive(FetchRequest.self, version: KafkaClient.fetchVersion).responses
                .first?.partitions.first?.records?.count ?? 0 > 0
        case .commit:
            try client.receive(OffsetCommitRequest.self, version: KafkaClient.commitVersion)
                .firstError == 0
        default: try KafkaClient.produced(client.socket.receiveFrame()).errorCode == 0
        }
    }

    private func runStore(
        _ operation: Operation, _ blocks: Int, _ tool: [String], _ directory: String, _: Workbench
    ) throws(BenchmarkFailed) {
        let isJob = Operation.jobs.contains(operation)
        let counts = (isJob ? Operation.jobs : Operation.embedded).map {
            "\($0 == operation ? blocks * Self.blockSize : 0)"
        }
        let mode = isJob ? [JobLoop.command] : ["serve", "embedded"]
        let command = [Workbench.executable] + mode + [directory + "/store"] + counts
        let child = try ChildProcess(
            tool[0], tool.dropFirst() + command, errors: directory + "/log")
        if child.wait() != 0 { throw BenchmarkFailed(readStatusFile(child.errors) ?? "it failed") }
    }

}
