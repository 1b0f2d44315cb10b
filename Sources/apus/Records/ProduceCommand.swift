internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// `apus produce`: each line of standard input becomes a record.
struct ProduceCommand: ClusterCommand {
    static let help = """
        usage: apus produce TOPIC [OPTION]...

        Each line of standard input becomes a record. If a broker restarts, records are
        retried for up to --timeout after they were read (here 2m by default). With
        --acks all, retries create no duplicates.

          -K, --key-separator TEXT
                                  a line is key, TEXT, value; else it is the value
          --null TEXT             a key or value that is TEXT is null, as in a
                                  tombstone
          --from-json             lines are objects as consume --json prints them; key,
                                  value, headers and timestamp are taken
          --raw                   keeps CR and byte-order marks, and does not convert
                                  UTF-16
          -H, --header NAME=VALUE
                                  for each record; may be repeated
          -p, --partition N       else the key's own, as Kafka's clients choose it
          -v, --details           prints the partition and offset of each line
          --acks 0|1|all          waits for no replica, the leader, or all in-sync
                                  replicas; default all
          -z, --compression CODEC
                                  none, gzip, snappy, lz4 or zstd; default none
          --batch-size BYTES      a batch is sent at this size; default 262144
          --linger T              or at this age; default 5ms

          $ echo 17:paid | apus produce orders -K : --details
          $ cat saved.json | apus produce orders --from-json

        """

    static let options =
        ProducerConfiguration.options + [
            .topicOperand, Option("--key-separator", "TEXT", or: ["-K"]), Option("--null", "TEXT"),
            Option("--partition", "N", or: ["-p"]),
            Option("--header", "NAME=VALUE", repeats: true, or: ["-H"]),
            Option("--acks", "0|1|all"),
            Option("--linger", "T"), Option("--from-json"), Option("--raw"),
            Option("--details", or: ["-v"]),
        ]

    private let topic: String
    private let configuration: ProducerConfiguration
    private let form: LineForm

    init(_ options: Options) throws(UsageError) {
        if options.operands.count > 1 {
            throw UsageError(
                reason: "records come from standard input: echo TEXT | apus produce TOPIC")
        }
        topic = try options.operand("TOPIC")
        form = try LineForm(options)
        configuration = try ProducerConfiguration(options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let producer = Producer(session.cluster, configuration)
        var run = ProduceRun(producer, topic: topic, form, session)
        await run.sendAll()
        // What was taken is sent, whatever became of the rest.
        write(await run.finish(), session)
        return run.code
    }

    private func write(_ report: ProducerReport, _ session: ClusterSession) {
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("topic", topic)
            object.add("acknowledged", Int64(report.acknowledged))
            object.add("sent", Int64(report.sent))
            object.add("failed", Int64(report.failed))
            return object.end()
        }
        var text = "\(report.acknowledged.counted("record")) acknowledged"
        if configuration.acks == .none {
            text = "\(report.sent.counted("record")) sent, none acknowledged (acks 0)"
        }
        if report.failed > 0 { text += ", \(report.failed) failed" }
        session.output.write(text + "\n")
    }
}

extension ProducerConfiguration {
    /// What both `produce` and `copy` take.
    static let options = [
        Option("--compression", "CODEC", or: ["-z"]), Option("--batch-size", "BYTES"),
    ]

    init(_ options: Options) throws(UsageError) {
        self.init()
        let levels: [String: Acknowledgement] = ["0": .none, "1": .leader, "all": .all, "-1": .all]
        acks = try options.value("--acks", expecting: "0, 1 or all") { levels[$0] } ?? acks
        let codecs = Compression.allCases.map(\.description).joined(separator: ", ")
        compression =
            try options.value("--compression", expecting: "one of \(codecs)") {
                Compression(name: $0)
            } ?? compression
        batchBytes = try options.number("--batch-size", in: 1...(1 << 30)) ?? batchBytes
        lingerMilliseconds = try options.timeSpan("--linger") ?? lingerMilliseconds
        deliveryMilliseconds = try options.timeSpan("--timeout") ?? deliveryMilliseconds
        keepsReceipts = options.has("--details")
    }
}
