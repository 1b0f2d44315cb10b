internal import ApusArguments
internal import ApusClient
internal import ApusConnectSQL
internal import ApusEventsSQL
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaSQL
internal import LogCore

/// `apus sql`: runs queries on the topics of a cluster or a store.
struct SQLCommand: ClusterCommand {
    static let help = """
        usage: apus sql [QUERY] [OPTION]...
               apus sql --run [FILE] [OPTION]...

        Runs SQL on committed records, up to the topics' current end. A topic needs no
        declaration: the members of its JSON, Avro or Protobuf values are its columns,
        beside ROWKEY, ROWVALUE, ROWTIME, ROWPARTITION and ROWOFFSET.
        Without QUERY it reads standard input, or prompts.

        CREATE STREAM and CREATE TABLE store definitions in a catalog. Those with
        AS SELECT are persistent queries, which work while an instance runs them.

          -f, --file FILE         runs the statements in a file
          --store DIR             reads a store's directory instead of a cluster, also
                                  while a program writes to it
          --csv                   prints CSV; --json prints an object a line
          --from-beginning        EMIT CHANGES begins with the earliest records
          --max-memory SIZE       for groups, joins and sorting; default 256MiB
          --registry URL          else as schema.registry.url in --command-config,
                                  SCHEMA_REGISTRY_URL or the profile says
          --connect URL           Kafka Connect's routes, for statements about
                                  connectors; else CONNECT_URL
          --catalog NAME          default _apus-sql
          --max-queries N         persistent queries in the catalog; default 32
          --run                   adds FILE's definitions, and is such an instance
          --until-end             with --run: exits at the topics' current end
          --instance NAME         with --run: its own name, for a quick restart
          --state-dir DIR         with --run: keeps copies of the state there

          $ apus sql 'SHOW TOPICS; DESCRIBE orders'
          $ apus sql 'SELECT customer, SUM(cents) AS total FROM orders
                      GROUP BY customer ORDER BY total DESC LIMIT 5'
          $ apus sql "SELECT * FROM orders WHERE country = 'DE' EMIT CHANGES"
          $ apus sql --store shop-data --csv 'SELECT * FROM TABLE(prices)'

        The exit code is 2 for a mistake in a statement, and 1 if a query fails.
        Warnings leave it 0. SET 'sql.dialect' = 'ksqldb' chooses ksqlDB's rules.

        """

    static let options: [Option] =
        [
            Option("--file", "FILE", or: ["-f"]), Option("--store", "DIR"), Option("--csv"),
            Option("--from-beginning"), Option("--max-memory", "SIZE"), Option("--catalog", "NAME"),
            Option("--max-queries", "N"), Option("--run"), Option("--until-end"),
            Option("--instance", "NAME"), Option("--state-dir", "DIR"), Option("--connect", "URL"),
        ] + RegistryOptions.known

    /// Whether a whole command line prompts or runs persistent queries.
    static func endsInOrder(_ arguments: [String], hasTerminal: Bool) -> Bool {
        let (word, rest) = Habits.command(in: arguments[...])
        guard word == "sql", let given = try? Options(rest, known: ClusterOptions.known + options)
        else {
            return false
        }
        return given.has("--run") || hasTerminal && given.operands.isEmpty && !given.has("--file")
    }

    private let text: String?
    private let file: String?
    private let store: String?
    private let form: RowPrinter.Form
    private let followsFromStart: Bool
    /// nil unless it runs persistent queries.
    private let stop: StopPoint?
    private let instance: String?
    private let stateDirectory: String?
    private let connectURL: String?
    private var settings = SQLQueryOptions()
    private let registry: RegistryOptions

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--csv", with: "--json")
        try options.refuse("--store", with: "--bootstrap-server", "--wait")
        guard options.operands.count <= 1 else {
            throw UsageError(reason: "put the query in quotes")
        }
        stop = !options.has("--run") ? nil : options.has("--until-end") ? .end : .cancelled
        if stop == nil,
            let name = ["--until-end", "--instance", "--state-dir"].first(where: options.has)
        {
            throw UsageError(reason: "\(name) goes with --run")
        }
        let operand = options.operands.first
        if operand != nil, options.has("--file") {
            throw UsageError(reason: "give a query or --file, not both")
        }
        (text, file) =
            stop == nil
            ? (operand, options.text("--file")) : (nil, operand ?? options.text("--file"))
        (store, instance, stateDirectory) = (
            options.text("--store"), options.text("--instance"), options.text("--state-dir")
        )
        if let text, text.hasSuffix(".sql"), !text.contains(" ") {
            throw UsageError(reason: "for a file, write --file \(text)")
        }
        form = options.has("--csv") ? .csv : options.has("--json") ? .json : .table
        followsFromStart = options.has("--from-beginning")
        connectURL = options.text("--connect")
        registry = try RegistryOptions(options)
        settings.names = ("--max-memory", "--max-queries", "--registry URL")
        settings.catalog = options.text("--catalog") ?? settings.catalog
        settings.queryLimit =
            try options.number("--max-queries", in: 1...500) ?? settings.queryLimit
        settings.memoryLimit =
            try options.value("--max-memory", expecting: "a size such as 512MiB or 2GiB") {
                Quantity.value($0).flatMap { Int(exactly: $0) }
            } ?? settings.memoryLimit
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (shell, text) = (session.shell, try await statements(session.shell))
        var settings = settings
        settings.registry = try registry.connectIfAny(shell)?.0
        let home = SQLHome(store: store, settings, session)
        (home.instance, home.stateDirectory) = (instance, stateDirectory)
        let outcome: Result<ExitCode, any Error>
        do { outcome = .success(try await run(text, in: home, session)) } catch {
            outcome = .failure(error)
        }
        try await home.close()
        return try outcome.get()
    }

    /// nil for a prompt.
    private func statements(_ shell: Shell) async throws -> String? {
        if let text { return text }
        if let file, file != "-" { return try shell.text(ofFile: file) }
        if file == nil, stop != nil { return "" }
        return file == nil && shell.ask != nil ? nil : try await Self.text(of: shell.input)
    }

    private func run(_ text: String?, in home: SQLHome, _ session: ClusterSession) async throws
        -> ExitCode
    {
        let shell = session.shell
        let (progress, decoder) = (ScanProgress(shell), SchemaFinder(registry, shell).decoder())
        let statements = try? text.map { try SQLStatement.parse($0) }
        let writes = statements?.contains(where: \.writesLog) == true
        let catalogLog = try await home.catalogLog(writes: writes)
        let topics: any SQLTopics =
            if let store {
                StoreTopics(
                    store: try await ReadOnlyStore.open(store), decoder: decoder, progress: progress
                )
            } else {
                ClusterTopics(session: session, decoder: decoder, progress: progress)
            }
        if let store, !writes, try await topics.names() == [] {
            session.note(
                "warning: \(store) has no topics; name the directory that the program opens as its store"
            )
        }
        var sql = SQLConnection(catalogLog, topics: topics) {
            shell.stop.isMade || !shell.output.isOpen
        }
        if followsFromStart { sql.session.settings.startsAtEarliest = true }
        sql.connectorsAdvice = ConnectAddress.advice
        if text == nil || statements?.contains(where: { $0.connectorCommand != nil }) == true {
            // The variable may be meant for another program, so it fails only statements about connectors.
            do throws(UsageError) {
                sql.connectors = try ConnectAddress.connectors(at: connectURL, shell)
            } catch {
                guard connectURL == nil else { throw error }
                sql.connectorsAdvice = error.reason
            }
        }
        // One task fetches and adds up, and cannot keep more threads busy.
        sql.session.threads = min(PosixProcess.processorCount, 8)
        sql.session.usesColumns = shell.variables["APUS_SQL_COLUMNS"] != "0"
        var script = SQLScript(
            sql: sql, home: home, printer: RowPrinter(form, session), progress: progress,
            session: session)
        guard let text else { return await script.prompt() }
        let code = try await script.run(text, as: stop == nil ? .script : .definitions)
        guard let stop, code == .success else { return code }
        if shell.stop.isMade { return stop == .end ? .failed : .success }
        return try await home.runQueries(until: stop)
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
            throw UsageError(
                reason: "standard input has another encoding, or is not text; save it as UTF-8")
        }
        return text.string
    }
}
