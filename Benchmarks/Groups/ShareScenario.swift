internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// Workers of a share group take the batches of one partition, each worker on its own thread and connection. The limit
/// is a consumer group's one member that fetches the same batches one at a time, and commits after each.
///
/// The last rows have batches of one record, of which every tenth is released once. Their limit is the same work
/// without retries. In the rows after those, the leader has to decompress each batch to look for due times, as in a
/// backlog from before a restart. Their limit is the same work without that.
struct ShareScenario: Scenario {
    let name = "groups-share"
    let summary =
        "records accepted a second and broker CPU a record, for 1, 10 and 100 workers on one partition"

    private static let topic = "queue"
    private static let singlesTopic = "singles"
    private static let compressedTopic = "compressed"
    private static let batchRecords = 100
    private static let valueBytes = 100
    /// The window has room for a batch for each of 100 workers.
    private static let settings = [
        "group.share.max.partition.max.record.locks=10000",
        "group.share.partition.max.record.locks=10000",
        "group.initial.rebalance.delay.ms=0",
        // The rows with retries measure the work of a retry, not its wait.
        "group.share.retry.backoff.ms=0",
    ]

    /// What it took to get through the partition once.
    private struct Pass {
        var seconds = Double.infinity
        var processorSeconds = Double.infinity
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory, Self.settings)
            let member = try SettledGroups<ClassicMember>(
                broker, members: 1, groups: 1, topic: Self.topic
            )
            .members[0]
            let batches = bench.scaled(20_000)
            let batchBytes = try Self.load(
                batches, of: Self.batchRecords, into: Self.topic, by: member.client)
            let records = batches * Self.batchRecords

            func best(
                _ prepare: (Int) throws(BenchmarkFailed) -> () throws(BenchmarkFailed) -> Void
            )
                throws(BenchmarkFailed) -> Pass
            {
                var best = Pass()
                for round in 0..<bench.rounds {
                    let (work, start) = (try prepare(round), monotonicSeconds())
                    best.processorSeconds = min(
                        best.processorSeconds, try broker.processorSeconds(of: work))
                    best.seconds = min(best.seconds, monotonicSeconds() - start)
                }
                return best
            }
            func consumed(fetchBytes: Int) throws(BenchmarkFailed) -> Pass {
                try best { _ in
                    { () throws(BenchmarkFailed) in
                        try Self.consume(records, fetchBytes, by: member)
                    }
                }
            }
            func figures(_ what: String, _ pass: Pass, beside limit: Pass?) -> [Figure] {
                let count = Double(records)
                return [
                    Figure(
                        what: what, unit: "records/s", ours: count / pass.seconds,
                        limit: limit.map { count / $0.seconds }),
                    Figure(
                        what: what, unit: "CPU ns/record",
                        ours: pass.processorSeconds * 1e9 / count,
                        limit: limit.map { $0.processorSeconds * 1e9 / count },
                        budget: limit.map { _ in .ratioAtMost(3) }),
                ]
            }

            let limit = try consumed(fetchBytes: batchBytes)
            var all = figures(
                "a consumer that fetches and commits 1 MiB at a time",
                try consumed(fetchBytes: 1 << 20), beside: nil)
            func worked(_ records: Int, of topic: String, by count: Int, retries: Bool = false)
                throws(BenchmarkFailed) -> Pass
            {
                try best { (round) throws(BenchmarkFailed) in
                    let workers = try ShareWorker.join(
                        count, group: "share-\(topic)-\(records)-\(count)-\(retries)-\(round)",
                        topic: topic,
                        by: member.client)
                    return { () throws(BenchmarkFailed) in
                        try Self.accept(records, by: workers, retries: retries, port: broker.port)
                    }
                }
            }
            func named(_ count: Int) -> String { "\(count) \(count == 1 ? "worker" : "workers")" }

            for count in [1, 10, 100] {
                all += figures(
                    "\(named(count)), batches of 100",
                    try worked(records, of: Self.topic, by: count),
                    beside: limit)
            }
            let singles = bench.scaled(200_000)
            try member.client.createTopic(Self.singlesTopic, partitions: 1)
            _ = try Self.load(singles, of: 1, into: Self.singlesTopic, by: member.client)
            for count in [1, 10] {
                let plain = try worked(singles, of: Self.singlesTopic, by: count)
                let retried = try worked(singles, of: Self.singlesTopic, by: count, retries: true)
                all.append(
                    Figure(
                        what: "\(named(count)), batches of 1, 10 % retries", unit: "records/s",
                        ours: Double(singles) / retried.seconds,
                        limit: Double(singles) / plain.seconds,
                        budget: .ratioAtLeast(0.5)))
            }
            let topic = Self.compressedTopic
            try member.client.createTopic(topic, partitions: 1)
            _ = try Self.load(
                batches, of: Self.batchRecords, into: topic, compression: .zstd, by: member.client)
            let known = try [1, 10].map { (count) throws(BenchmarkFailed) in
                (count, try worked(records, of: topic, by: count))
            }
            let due = RecordHeader(QueueHeaders.due, Bytes("0"))
            _ = try Self.load(1, of: 1, into: topic, headers: [due], by: member.client)
            for (count, limit) in known {
                let read = try worked(records + 1, of: topic, by: count)
                all.append(
                    Figure(
                        what: "\(named(count)), zstd batches of 100, read for due times",
                        unit: "records/s", ours: Double(records) / read.seconds,
                        limit: Double(records) / limit.seconds))
            }
            try broker.stop()
            return all
        }
    }

    /// Returns the size of a batch.
    private static func load(
        _ batches: Int, of records: Int, into topic: String, compression: Compression = .none,
        headers: [RecordHeader] = [], by client: KafkaClient
    ) throws(BenchmarkFailed) -> Int {
        var builder = RecordBatchBuilder(compression: compression)
        let now = PosixClock().wall()
        for _ in 0..<records {
            // Random digits, which compress to about half.
            let value = Bytes((0..<valueBytes).map { _ in UInt8.random(in: 48...57) })
            builder.append(timestamp: now, key: nil, value: value, headers: headers)
        }
        guard let batch = try? builder.build() else {
            throw BenchmarkFailed("a batch cannot be built")
        }
        let frame = KafkaClient.produceFrame(topic: topic, batch)
        for _ in 0..<batches { _ = try client.produceFirst(frame) }
        return batch.count
    }

    private static func consume(_ records: Int, _ fetchBytes: Int, by member: ClassicMember)
        throws(BenchmarkFailed)
    {
        var reader = PartitionReader(
            socket: member.client.socket, topic: topic, partition: 0, fetchBytes: fetchBytes)
        while reader.offset < records {
            _ = try reader.next()
            try member.commit(reader.offset, topic: topic, partition: 0)
        }
    }

    private static func accept(
        _ records: Int, by workers: [ShareWorker], retries: Bool, port: UInt16
    )
        throws(BenchmarkFailed)
    {
        let progress = Progress()
        let deadline = monotonicSeconds() + 600
        onThreads(workers.count) { number in
            do throws(BenchmarkFailed) {
                let client = KafkaClient(socket: try BlockingSocket(port: port))
                try workers[number].work(by: client, batch: batchRecords, retries: retries) {
                    count in
                    progress.accepted.add(count, ordering: .relaxed).newValue < records
                        && progress.failure.withLock { $0 == nil } && monotonicSeconds() < deadline
                }
            } catch {
                progress.failure.withLock { $0 = $0 ?? error }
            }
        }
        if let failure = progress.failure.withLock({ $0 }) { throw failure }
        let accepted = progress.accepted.load(ordering: .relaxed)
        guard accepted == records else {
            throw BenchmarkFailed("\(accepted) of \(records) records were accepted")
        }
    }

    private final class Progress: Sendable {
        let accepted = Atomic(0)
        let failure = Mutex<BenchmarkFailed?>(nil)
    }
}
