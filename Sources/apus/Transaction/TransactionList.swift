internal import ApusArguments
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives

/// `apus transaction list`.
struct TransactionList: ClusterCommand {
    static let help = """
        usage: apus transaction list [OPTION]...

        Lists transactional ids with state and producer.

          --state STATE           only those in this state: Ongoing, CompleteCommit,
                                  ...
          --hanging               instead: open transactions that no coordinator knows;
                                  they block read_committed consumers

          $ apus transaction list --state Ongoing

        """

    static let options = [Option("--state", "STATE"), Option("--hanging")]

    private static let known = [
        "Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
        "PrepareEpochFence", "Dead",
    ]

    private let states: [String]
    private let findsHanging: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        let state = try options.value(
            "--state", expecting: "one of \(Self.known.joined(separator: ", "))"
        ) { text in Self.known.first { $0.lowercased() == text.lowercased() } }
        states = state.map { [$0] } ?? []
        findsHanging = options.has("--hanging")
        if findsHanging, !states.isEmpty {
            throw UsageError(reason: "--hanging and --state cannot be combined")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if findsHanging {
            var code = ExitCode.success
            HangingTable(try await session.hangingTransactions(&code)).write(session)
            return code
        }
        let (transactions, failures) = try await session.admin.listTransactions(in: states)
        var table = Table(["ID", "STATE", "PRODUCER", "COORDINATOR"], rightAligned: [2, 3])
        for one in transactions {
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("id", one.id)
                object.add("state", one.state)
                object.add("producer", one.producer.rawValue)
                object.add("coordinator", Int64(one.coordinator.rawValue))
                object.end()
            } else {
                table.add([one.id, one.state, "\(one.producer)", "\(one.coordinator)"])
            }
        }
        if !session.usesJSON { table.write(to: session.output) }
        return failures.reduce(.success) { $0.combined(with: session.say($1)) }
    }
}

/// Hanging transactions, as `list` and `abort` show them.
struct HangingTable {
    private let transactions: [HangingTransaction]

    init(_ transactions: [HangingTransaction]) { self.transactions = transactions }

    func write(_ session: ClusterSession) {
        var table = Table(
            ["TOPIC", "PARTITION", "PRODUCER", "EPOCH", "FROM", "LAST WRITE"],
            rightAligned: [1, 2, 3, 4])
        for one in transactions {
            let (topic, partition) = (one.partition.topic, one.partition.partition)
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("topic", topic)
                object.add("partition", Int64(partition.rawValue))
                object.add("producer", one.producer.rawValue)
                object.add("epoch", Int64(one.epoch.rawValue))
                object.add("from", one.start.rawValue)
                object.add("lastWrite", one.lastWrite.rawValue)
                object.end()
            } else {
                table.add([
                    topic, "\(partition)", "\(one.producer)", "\(one.epoch)", "\(one.start)",
                    UTCTime.text(one.lastWrite),
                ])
            }
        }
        if !session.usesJSON { table.write(to: session.output) }
    }
}

extension ClusterSession {
    /// In all partitions of the cluster. What cannot be asked is said.
    func hangingTransactions(_ code: inout ExitCode) async throws -> [HangingTransaction] {
        let topics = try await cluster.describe(topics: nil, by: deadline).topics
        // No broker lists the transactions of such a partition, so they would all seem to hang.
        if let log = topics.first(where: { $0.name == CoordinatorTopic.transactions }),
            let idle = log.partitions.first(where: { $0.leader == nil })
        {
            throw ClientError.invalid(
                "\(log.name)-\(idle.index) has no leader, so its transactions cannot be told from "
                    + "hanging ones; start one of its brokers, or see apus partition elect --unclean"
            )
        }
        let partitions = topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.name, partition: $0.index) }
        }
        let (hanging, failures) = try await admin.hangingTransactions(in: partitions.sorted())
        for failure in failures { code = code.combined(with: say(failure)) }
        return hanging
    }
}
