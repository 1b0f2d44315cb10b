internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus perf consume`: reads records and reports their rate.
struct PerfConsume: ClusterCommand {
    static let help = """
        usage: apus perf consume TOPIC [OPTION]...

        Reads a topic's committed records, without a group, and reports the rate and
        this program's processor time per record. It first waits for open transactions.

          -n, --records N         stops after N records
          --latest                waits for N new records instead, and also reports the
                                  time since their timestamps; a producer on another
                                  machine needs the same clock

          $ apus perf consume bench
          $ apus perf consume bench --latest --records 10000

        """

    static let options = [
        .topicOperand, Option("--records", "N", or: ["-n", "--messages"]), Option("--latest"),
    ]

    private let topic: String
    private let limit: Int
    private let readsLatest: Bool

    init(_ options: Options) throws(UsageError) {
        topic = try options.operand("TOPIC")
        limit = try options.number("--records", in: 1...Int.max) ?? .max
        readsLatest = options.has("--latest")
        if readsLatest, !options.has("--records") {
            throw UsageError(reason: "--latest needs --records N")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if !readsLatest {
            let partitions = try await session.cluster.describe(topics: [topic]).topic(topic)
                .partitionIDs
            var ends = try await ReadEnds.of(partitions, readsCommitted: true, session.admin)
            try await ends.awaitTransactions(in: Set(partitions), session)
        }
        return try await Kafka.reading(session.cluster, committed: true) {
            try await measure($0, session)
        }
    }

    private func measure(_ kafka: Kafka, _ session: ClusterSession) async throws -> ExitCode {
        let stride = PerfRun.stride(for: limit)
        var run = PerfRun(session)
        var (count, bytes, latencies) = (0, 0, [Double]())
        try await kafka.read(
            KafkaTopic(topic), from: readsLatest ? .latest : .earliest,
            until: readsLatest ? .never : .end
        ) { records in
            defer { run.clearProgress() }
            for try await batch in records.batches {
                // The wait for the first record is not the consumer's time.
                if readsLatest, count == 0 { run = PerfRun(session) }
                let now = Double(session.cluster.clock.wall().rawValue)
                for record in batch {
                    if readsLatest, count % stride == 0 {
                        latencies.append(now - Double(record.timestamp))
                    }
                    bytes += (record.rawKey?.count ?? 0) + (record.rawValue?.count ?? 0)
                    count += 1
                    if count == limit { return }
                }
                run.showProgress(records: count, bytes: bytes)
            }
        }
        run.report(records: count, bytes: bytes, latencies: latencies)
        return .success
    }
}
