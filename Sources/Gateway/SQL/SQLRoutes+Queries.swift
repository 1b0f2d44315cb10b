internal import ApusClient
internal import ApusEventsSQL
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSQL

/// Push queries, pull queries and PRINT.
extension SQLRoutes {
    /// Between two signs of life. The login and the rights are checked as often.
    private static let checkInterval = Duration.seconds(5)
    private static let printedFields = [
        SQLField("ROWTIME", .bigint), SQLField("ROWPARTITION", .int), SQLField("ROWKEY", .string),
        SQLField("ROWVALUE", .string),
    ]

    static func isQuery(_ head: HTTPRequest) -> Bool {
        head.method == "POST" && (head.path == "/query" || head.path == "/query-stream")
    }

    /// Either responds or throws. Cancelling its task ends the query.
    ///
    /// - Parameter collect: gives the whole request, and the memory of its body.
    func query(
        _ open: OpenRequest, for caller: Caller,
        collect: () async throws -> (HTTPRequest, Allowance.Share)
    ) async throws {
        let (place, thread) = (Allowance.Share(of: instance.transientQueries), StatementThread())
        defer { withExtendedLifetime((place, thread, caller)) {} }
        try place.grow(by: 1)
        let request = try await parse(collect(), on: thread)
        guard let statement = request.statements.last, statement.givesRows,
            request.statements.dropLast().allSatisfy({ $0.verb == "SET" })
        else {
            throw RegistryError(
                400, "This route takes one SELECT or PRINT. Send other statements to /ksql.")
        }
        let id = "\(statement.follows ? "transient" : "query")_\(UUID128.random(random).low)"
        let rows = RowStream(open, id: id, isPrint: statement.verb == "PRINT")
        let (closed, topics) = (Promise<Void>(), Promise<[String]>())
        openQueries.withLock { $0[id] = (caller.client?.credential?.user.exact, closed) }
        defer { openQueries.withLock { $0[id] = nil } }
        do {
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask(executorPreference: thread) {
                    try await self.run(statement, of: request, into: rows, topics, for: caller)
                }
                tasks.addTask { try await closed.value }
                tasks.addTask { try await self.watch(rows, topics.value, for: caller) }
                try await tasks.next()
                tasks.cancelAll()
            }
            try Task.checkCancellation()
            if closed.outcome != nil, !statement.follows {
                throw RegistryError(400, "The query was closed before its end.")
            }
            rows.end(
                statement.follows && closed.outcome == nil ? "Limit Reached" : "Query Completed")
        } catch {
            rows.fail(SQLRefusal(error, in: statement.terminatedText))
        }
    }

    func closeQuery(_ request: HTTPRequest, for caller: Caller) throws -> HTTPResponse {
        guard let id = try JSONValue(request.body, limits: .request)["queryId"]?.text,
            let query = openQueries.withLock({ $0[id] }),
            query.owner == caller.client?.credential?.user.exact
        else { throw RegistryError(400, "You have no query with this queryId on this gateway.") }
        query.closed.succeed()
        return HTTPResponse(.ok, contentType: "")
    }

    private func parse(_ whole: (request: HTTPRequest, Allowance.Share), on thread: StatementThread)
        async throws -> SQLRequest
    {
        // A query keeps its statement for as long as it runs.
        let limit = instance.settings.queryMemoryBytes / SQLRequest.parsedBytes
        guard whole.request.body.count <= limit else {
            throw RegistryError(
                413, "A query may have \(limit) bytes. Shorten it, or raise sql.query.memory.bytes."
            )
        }
        let memory = try await reserve(for: whole.request)
        defer { withExtendedLifetime((memory, whole)) {} }
        return try await Task(executorPreference: thread) { try SQLRequest(whole.request) }.value
    }

    private func watch(_ rows: RowStream, _ topics: [String], for caller: Caller) async throws {
        while true {
            try await Task.sleep(for: Self.checkInterval)
            try await SQLRights(
                user: admission.confirm(caller).rights, connectors: instance.connectors
            ).require(.read, topics)
            rows.keepAlive()
        }
    }

    /// - Parameter topics: gets those of the query's streams and tables, once it has its header.
    private func run(
        _ statement: SQLStatement, of request: SQLRequest, into rows: RowStream,
        _ topics: Promise<[String]>, for caller: Caller
    ) async throws {
        let (rights, isPrint) = (
            SQLRights(user: caller.rights, connectors: instance.connectors),
            statement.verb == "PRINT"
        )
        // The header says that a push query has its start, so the warnings of settings wait for it.
        var warnings: [String] = []
        func sendWarnings() { for text in exchange(&warnings, with: []) { rows.warn(text) } }
        func begin() {
            rows.sendHeader()
            sendWarnings()
        }
        var connection = instance.connection(
            on: try client(of: caller), rights, decodesTopics: !isPrint, following: begin)
        connection.marksDeletions = rows.marksDeletions
        warnings = try request.configure(&connection.session)
        for setting in request.statements.dropLast() {
            try await connection.run(setting) {
                if case .warning(let text) = $0 { warnings.append(text) }
            }
        }
        try await connection.catchUp(for: statement)
        let (session, sources) = (
            connection.session, connection.session.declaredSources(of: statement)
        )
        try rights.require(.read, sources.map(\.topic))
        guard let fields = isPrint ? Self.printedFields : try session.resultFields(of: statement)
        else {
            guard rows.takesSeveralHeaders else { throw Self.undeclared(statement) }
            // The brokers check the caller's rights at each fetch.
            topics.finish(.success([]))
            try await runOnTopics(statement, &connection, into: rows)
            return sendWarnings()
        }
        let table = statement.follows ? nil : sources.first.flatMap { $0.isTable ? $0 : nil }
        let keys = (table?.columns ?? []).filter { $0.role == .key }.map(\.name)
        rows.setHeader(
            fields, keys: keys + (table?.window == nil ? [] : ["WINDOWSTART", "WINDOWEND"]),
            groupColumns: try session.groupColumns(of: statement), hasFinalMessage: table == nil)
        topics.finish(.success(sources.map(\.topic)))
        // A job does not read through `CallerTopics`, and has its start when it names its columns.
        let isJob = try session.streamPlan(of: statement) != nil
        try await connection.run(statement) { output in
            switch output {
            case .columns(let names):
                guard names.count == fields.count else {
                    throw statement.error("a source has just changed; try again")
                }
                if isJob { begin() }
            case .rows(let batch) where isPrint:
                for row in batch {
                    try await rows.send([Self.printed(row, session.schemas as? CallerSchemas)])
                }
            case .rows(let batch): try await rows.send(batch)
            case .warning(let text):
                instance.transientWarnings.withLock { $0 += 1 }
                rows.warn(text)
            case .message: break
            }
        }
        sendWarnings()
    }

    /// Only the rows tell which columns there are, and of which types. So a new header comes whenever they tell more.
    private nonisolated(nonsending) func runOnTopics(
        _ statement: SQLStatement, _ connection: inout SQLConnection, into rows: RowStream
    ) async throws {
        var columns = GrowingColumns([])
        func setHeader() {
            rows.setHeader(columns.fields, keys: [], groupColumns: [], hasFinalMessage: true)
        }
        try await connection.run(statement) { output in
            switch output {
            case .columns(let names):
                columns = GrowingColumns(names)
                setHeader()
            case .rows(let batch):
                let before = columns.fields
                let placed = try batch.map { try columns.place($0, of: statement) }
                if columns.fields != before { setHeader() }
                try await rows.send(placed)
            case .warning(let text):
                instance.transientWarnings.withLock { $0 += 1 }
                rows.warn(text)
            case .message: break
            }
        }
    }

    /// With its key and its value as text.
    private static func printed(_ row: SQLRow, _ schemas: CallerSchemas?) async -> SQLRow {
        var values = row.values
        for index in values.indices.suffix(2) where !values[index].isNull {
            values[index] = .string(
                (await schemas?.decoded(values[index]) ?? values[index]).description)
        }
        return SQLRow(columns: row.columns, values: values)
    }
}
