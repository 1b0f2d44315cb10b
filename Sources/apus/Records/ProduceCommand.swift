internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient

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
                                  value, headers, timestamp and partition are taken
          --schema SUBJECT        the value is JSON, and is encoded with the subject's
                                  latest schema in a registry
          --key-schema SUBJECT    the same for the key
          --schema-version N      another version of --schema
          --message NAME          its Protobuf message; default the first
          --registry URL          else as schema.registry.url in --command-config,
                                  SCHEMA_REGISTRY_URL or the profile says
          --raw                   keeps CR and byte-order marks, also those of UTF-16
          -H, --header NAME=VALUE
                                  for each record; may be repeated
          --due T                 share groups get the records no earlier: 30s, 1h or
                                  5d after each is read, or 2024-05-01T10:30:00Z
          -p, --partition N       else the one in which the topic keeps the key
          -v, --details           prints the partition and offset of each line
          --acks 0|1|all          waits for no replica, the leader, or all in-sync
                                  replicas; default all
          -z, --compression CODEC
                                  none, gzip, snappy, lz4 or zstd; default none
          --batch-size BYTES      a batch is sent at this size; default 262144
          --linger T              or at this age; default 5ms

          $ echo 17:paid | apus produce orders -K : --details
          $ cat saved.json | apus produce orders --from-json
          $ echo '{"id": 17}' | apus produce orders --schema orders-value

        """

    static let options =
        ProducerSettings.options + RegistryOptions.known + [
            .topicOperand, Option("--key-separator", "TEXT", or: ["-K"]), Option("--null", "TEXT"),
            Option("--partition", "N", or: ["-p"]),
            Option("--header", "NAME=VALUE", repeats: true, or: ["-H"]),
            Option("--acks", "0|1|all"), Option("--due", "T"),
            Option("--linger", "T"), Option("--from-json"), Option("--raw"),
            Option("--details", or: ["-v"]), Option("--schema", "SUBJECT"),
            Option("--key-schema", "SUBJECT"), Option("--schema-version", "N"),
            Option("--message", "NAME"),
        ]

    private let topic: String
    private let settings: ProducerSettings
    private let showsDetails: Bool
    private let form: LineForm
    private let registry: RegistryOptions
    private let subjects: (key: String?, value: String?)
    private let version: Int32?
    private let message: String?

    init(_ options: Options) throws(UsageError) {
        if options.operands.count > 1 {
            throw UsageError(
                reason: "records come from standard input: echo TEXT | apus produce TOPIC")
        }
        topic = try options.operand("TOPIC")
        form = try LineForm(options, topic: topic)
        settings = try ProducerSettings(options)
        showsDetails = options.has("--details")
        registry = try RegistryOptions(options)
        subjects = (options.text("--key-schema"), options.text("--schema"))
        (version, message) = (try options.version("--schema-version"), options.text("--message"))
        let needless =
            ["--schema-version", "--message"] + (subjects.key == nil ? ["--registry"] : [])
        if subjects.value == nil, let option = needless.first(where: options.has) {
            throw UsageError(reason: "\(option) has no effect without --schema")
        }
        if subjects.key != nil, !options.has("--key-separator"), !options.has("--from-json") {
            throw UsageError(reason: "--key-schema needs keys; add --key-separator or --from-json")
        }
    }

    /// With the schemas of the subjects.
    private func encodingForm(_ shell: Shell) async throws -> LineForm {
        if subjects.key == nil, subjects.value == nil { return form }
        var form = form
        let registry = try registry.connect(shell)
        if let subject = subjects.key {
            form.keyEncoder = try await SubjectEncoder(
                subject, version: nil, message: nil, registry)
        }
        if let subject = subjects.value {
            form.valueEncoder = try await SubjectEncoder(
                subject, version: version, message: message, registry)
        }
        return form
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var form = try await encodingForm(session.shell)
        form.clock = session.cluster.clock
        let partitioner = try Partitioner.chosen(in: session.clientSettings)
        var settings = settings
        settings.partitioner = partitioner ?? .murmur2
        let writer = RecordWriter(session.cluster, settings)
        var run = ProduceRun(writer, form, showsDetails: showsDetails, session)
        if form.partition == nil {
            run.placer = RecordPlacer(topic, session.cluster, hasPartitioner: partitioner != nil)
        }
        await run.sendAll()
        // What was taken is sent, whatever became of the rest.
        write(await run.finish(), session)
        return run.code
    }

    private func write(_ report: RecordWriter.Report, _ session: ClusterSession) {
        let (acknowledged, sent) =
            settings.acks == .none ? (0, report.delivered) : (report.delivered, 0)
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("topic", topic)
            object.add("acknowledged", Int64(acknowledged))
            object.add("sent", Int64(sent))
            object.add("failed", Int64(report.failed))
            return object.end()
        }
        var text = "\(acknowledged.counted("record")) acknowledged"
        if settings.acks == .none {
            text = "\(sent.counted("record")) sent, none acknowledged (acks 0)"
        }
        if report.failed > 0 { text += ", \(report.failed) failed" }
        session.output.write(text + "\n")
    }
}
