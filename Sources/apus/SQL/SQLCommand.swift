internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// `apus sql`: runs queries on the topics of a cluster or a store.
struct SQLCommand: ClusterCommand {
    static let help = """
        usage: apus sql [QUERY] [OPTION]...

        Runs SQL on committed records, up to the topics' current end. A topic needs no
        declaration: the members of its JSON, Avro or Protobuf values are its columns,
        beside ROWKEY, ROWVALUE, ROWTIME, ROWPARTITION and ROWOFFSET. It writes nothing.
        Without QUERY it reads standard input, or prompts.

          -f, --file FILE         runs the statements in a file
          --store DIR             reads a store's directory instead of a cluster, also
                                  while a program writes to it
          --csv                   prints CSV; --json prints an object a line
          --from-beginning        EMIT CHANGES begins with the earliest records
          --max-memory SIZE       for groups, joins and sorting; default 256MiB
          --registry URL          else as schema.registry.url in --command-config,
                                  SCHEMA_REGISTRY_URL or the profile says

          $ apus sql 'SHOW TOPICS; DESCRIBE orders'
          $ apus sql 'SELECT customer, SUM(cents) AS total FROM orders
                      GROUP BY customer ORDER BY total DESC LIMIT 5'
          $ apus sql "SELECT * FROM orders WHERE country = 'DE' EMIT CHANGES"
          $ apus sql --store shop-data --csv 'SELECT * FROM TABLE(prices)'

        The exit code is 2 for a mistake in a statement. Warnings leave it 0.

        """

    static let options: [Option] =
        [
            Option("--file", "FILE", or: ["-f"]), Option("--store", "DIR"), Option("--csv"),
            Option("--from-beginning"), Option("--max-memory", "SIZE"),
        ] + RegistryOptions.known

    /// Whether a whole command line names no statements.
    static func prompts(_ arguments: [String]) -> Bool {
        let (word, rest) = Habits.command(in: arguments[...])
        guard word == "sql", let given = try? Options(rest, known: ClusterOptions.known + options)
        else {
            return false
        }
        return given.operands.isEmpty && !given.has("--file")
    }

    private let text: String?
    private let file: String?
    private let store: String?
    private let form: RowPrinter.Form
    private let followsFromStart: Bool
    private let memoryLimit: Int
    private let registry: RegistryOptions

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--csv", with: "--json")
        try options.refuse("--store", with: "--bootstrap-server", "--wait")
        guard options.operands.count <= 1 else {
            throw UsageError(reason: "put the query in quotes")
        }
        (text, file, store) = (
            options.operands.first, options.text("--file"), options.text("--store")
        )
        if text != nil, file != nil { throw UsageError(reason: "give a query or --file, not both") }
        if let text, text.hasSuffix(".sql"), !text.contains(" ") {
            throw UsageError(reason: "for a file, write --file \(text)")
        }
        form = options.has("--csv") ? .csv : options.has("--json") ? .json : .table
        followsFromStart = options.has("--from-beginning")
        memoryLimit =
            try options.value("--max-memory", expecting: "a size such as 512MiB or 2GiB") {
                Quantity.value($0).flatMap { Int(exactly: $0) }
            } ?? 256 << 20
        registry = try RegistryOptions(options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let shell = session.shell
        let progress = ScanProgress(shell)
        let decoder = SchemaDecoder(registry, shell)
        let topics: any SQLTopics =
            if let store {
                StoreTopics(
                    store: try await ReadOnlyStore.open(store), decoder: decoder, progress: progress
                )
            } else {
                ClusterTopics(session: session, decoder: decoder, progress: progress)
            }
        if let store, try await topics.names() == [] {
            session.note(
                "warning: \(store) has no topics; name the directory that the program opens as its store"
            )
        }
        var sql = SQLSession(
            topics, clock: PosixClock(), files: shell.files, memory: (memoryLimit, "--max-memory")
        ) {
            shell.stop.isMade || !shell.output.isOpen
        }
        sql.followsFromStart = followsFromStart
        var script = SQLScript(
            sql: sql, printer: RowPrinter(form, session), progress: progress, session: session)
        if let text { return try await script.run(text) }
        if let file, file != "-" { return try await script.run(shell.text(ofFile: file)) }
        if file == nil, shell.ask != nil { return await script.prompt() }
        return try await script.run(Self.text(of: shell.input))
    }

    private static func text(of input: Input) async throws -> String {
        var bytes: [UInt8] = []
        while case let piece = try await input.read(), !piece.isEmpty {
            bytes += piece.array
            guard bytes.count <= 1 << 20 else {
                throw UsageError(reason: "standard input has more than 1 MiB")
            }
        }
        guard let text = TypedText(Bytes(bytes)) else {
            throw UsageError(reason: "standard input is not text; save it as UTF-8")
        }
        return text.string
    }
}
