internal import ApusArguments
internal import ApusCatalogs
internal import ApusClient
internal import ApusEventsSQL
internal import ApusPrimitives
internal import ApusSQL

/// Runs statements, from a text or from a prompt, and says what went wrong. Used by one task.
struct SQLScript {
    enum Role { case script, prompt, definitions }

    private static let help = """
        SHOW TOPICS;                  also STREAMS, TABLES, QUERIES and CONNECTORS
        DESCRIBE name;                the columns of a topic, a stream or a table
        SELECT * FROM name LIMIT 10;  EMIT CHANGES in place of LIMIT follows it
        exit                          leaves; apus sql --help has the options

        """

    var sql: SQLConnection
    let home: SQLHome
    let printer: RowPrinter
    let progress: ScanProgress
    let session: ClusterSession

    /// Nothing runs unless all statements parse. It stops at the first that fails.
    mutating func run(_ text: String, as role: Role) async throws -> ExitCode {
        do {
            let statements = try SQLStatement.parse(text)
            if statements.isEmpty, role == .script {
                throw UsageError(reason: "there is no statement; try SHOW TOPICS")
            }
            let writes = statements.contains(where: \.writesLog)
            sql.catalogLog = try await home.catalogLog(writes: writes)
            if role == .definitions {
                try await sql.start(with: statements) { [session] output in
                    if case .message(let sentence) = output { session.note(sentence) }
                    if case .warning(let sentence) = output { session.note("warning: \(sentence)") }
                }
                return .success
            }
            try await sql.check(statements)
            let known =
                writes ? try await sql.catalogLog.catalog().queries : nil
            for statement in statements { try await run(statement, countsRows: role == .prompt) }
            if let known,
                try await sql.catalogLog.catalog().queries.contains(where: { !known.contains($0) }),
                try await !sql.catalogLog.reports().contains(where: \.isRunning)
            {
                session.note(
                    "warning: no instance runs persistent queries at present; start one with apus sql --run"
                )
            }
            return .success
        } catch let error as EventLogError
            where error.kind == .unavailable && !error.isOutcomeUnknown
        {
            // The command line has its own sentences and exit codes for the client's errors.
            throw (error.cause as? KafkaError)?.underlying ?? error
        } catch let error as SQLError {
            session.note("\(error)")
            if !SQLStatement.mayHoldSecrets(text) { point(at: error, in: text) }
            return error.kind == .invalidStatement || error.kind == .unsupported ? .usage : .failed
        } catch let problem as SQLConnectorProblem {
            for line in "\(problem)".split(whereSeparator: \.isNewline) {
                session.note(String(line))
            }
            return problem.status == 400 ? .usage : .failed
        } catch is CancellationError {
            if session.output.isOpen { session.note("stopped") }
            return .success
        }
    }

    private mutating func run(_ statement: SQLStatement, countsRows: Bool) async throws {
        let (printer, progress, session) = (printer, progress, session)
        progress.begin(isShown: !statement.follows)
        var isComplete = false
        defer {
            progress.clear()
            printer.end(isComplete: isComplete, countsRows: countsRows)
        }
        try await sql.run(statement) { output in
            progress.clear()
            switch output {
            case .columns(let names): printer.begin(names)
            case .rows(let rows):
                printer.add(rows)
                if statement.follows { printer.flush() }
            case .message(let sentence):
                printer.flush()
                session.note(sentence)
            case .warning(let sentence):
                printer.flush()
                session.note("warning: \(sentence)")
            }
        }
        isComplete = true
    }

    /// Shows the line of the mistake, or the part of it that is near, with a mark below.
    private func point(at error: SQLError, in text: String) {
        let lines = text.split(omittingEmptySubsequences: false) {
            $0 == "\n" || $0 == "\r\n" || $0 == "\r"
        }
        guard let line = lines.dropFirst(error.line - 1).first else { return }
        let scalars = line.unicodeScalars.filter { $0 != "\u{feff}" }.map { $0 == "\t" ? " " : $0 }
        func shown(_ part: ArraySlice<Unicode.Scalar>) -> String {
            String(String.UnicodeScalarView(part)).printable
        }
        let before = shown(scalars.prefix(error.column - 1).suffix(50))
        let after = shown(scalars.dropFirst(error.column - 1).prefix(76 - min(before.count, 50)))
        session.shell.errors.write(
            "  \(before)\(after)\n  \(String(repeating: " ", count: before.count))^\n")
        session.shell.errors.flush()
    }

    /// Reads statements from the terminal until its end. An error ends only its statement.
    mutating func prompt() async -> ExitCode {
        session.note(
            "end each statement with a semicolon; Ctrl-C stops a query, or else leaves"
        )
        var text = ""
        while session.output.isOpen,
            let line = session.shell.stop.whileIdle({
                session.ask(text.isEmpty ? "sql> " : "  -> ")
            })
        {
            let word = line.lowercased().filter { !$0.isWhitespace && $0 != ";" }
            if text.isEmpty, ["exit", "quit", "\\q"].contains(word) { return .success }
            if text.isEmpty, word == "help" {
                session.output.write(Self.help)
                continue
            }
            text += line + "\n"
            if SQLStatement.isUnfinished(text) { continue }
            do { _ = try await run(exchange(&text, with: ""), as: .prompt) } catch {
                _ = session.say(error)
            }
        }
        session.shell.errors.write("\n")
        if !text.isEmpty { session.note("the last statement had no semicolon, and did not run") }
        return .success
    }
}
