internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives

/// Reads the new rows of tables, or of a query, again and again.
///
/// Invariants: a position is sent only after the last row that has it, so a restart loses none of its rows. No position
/// is past its `PollingHorizon`, so a row that commits late is still ahead.
///
/// Bound: it holds one fetch of a cursor. It waits for the next position for `tieBytes` of rows; beyond that it sends them
/// with the position before, and a restart repeats them.
final class PollingSource: SourceTask {
    private static let tieBytes = 4 << 20
    private static let mostFetchRows = 10_000
    /// Most transactions are short, so a poll lists them again a few times before it leaves its rows to the next.
    private static let mostListings = 10
    private static let listingMilliseconds: Int64 = 50

    /// If the connection is lost unnoticed, its transaction must not keep its lock and hold back the next one's rows.
    private static let limit = """
        SELECT set_config(name, '5min', false) FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout' AND setting = '0'
        """
    private static let listing = """
        SELECT nspname, relname FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
        WHERE strpos($1, relkind::text) > 0 AND nspname LIKE $2 AND relpersistence <> 't'
            AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 1, 2
        """
    private static let description = """
        SELECT attname, attnotnull, attidentity <> '' OR pg_catalog.pg_get_expr(adbin, adrelid) LIKE 'nextval(%'
        FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class c ON c.oid = attrelid
            LEFT JOIN pg_catalog.pg_attrdef ON adrelid = attrelid AND adnum = attnum
        WHERE attrelid = pg_catalog.to_regclass($1) AND relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped
        """

    private let settings: PollingSettings
    private var offsets = SourceOffsets()
    /// By the relations' titles. An equal schema is used again, because converters know schemas by identity.
    private var schemas: [ExactString: ConnectSchema] = [:]
    private var horizons: [ExactString: PollingHorizon] = [:]
    private var lastWarning: String?
    /// The titles of the tables that the last poll could not find.
    private var skipped: Set<ExactString> = []

    init(_ settings: PollingSettings) { self.settings = settings }

    func check(_ offsets: SourceOffsets) throws {
        for entry in offsets.entries {
            guard
                entry.partition == Self.partition(of: nil)
                    || entry.partition["table"]?.text.map(Self.partition) == entry.partition
            else {
                throw ConnectError(
                    .failure,
                    #"a partition must be {"protocol":"1","table":"SCHEMA.TABLE"} or {"query":"query"}"#
                )
            }
            _ = try PollingPosition(json: entry.offset)
        }
    }

    func read(
        after offsets: SourceOffsets, into output: any SourceOutput, _ context: any ConnectorContext
    ) async throws {
        self.offsets = offsets
        let connection = try await settings.address.connect(context.host)
        do {
            try await connection.run(Self.limit)
            let start = try await firstPosition(connection)
            let stall = ConnectorStall()
            defer { stall.show(nil) }
            while true {
                try await pollAll(from: start, connection, into: output, context)
                stall.show(obstacle(at: context.host.runtime.now))
                context.noteConnected()
                try await context.host.runtime.sleep(
                    milliseconds: Int64(max(settings.pollMilliseconds, 1)))
            }
        } catch {
            await connection.close()
            throw (error as? PostgresError)?.tableError(
                "cannot read \(settings.address.login.address)")
                ?? error
        }
    }

    /// The transaction that has held rows back for too long.
    private func obstacle(at now: MonotonicTime) -> String? {
        horizons.compactMap { title, horizon -> String? in
            guard let since = horizon.pending?.since, let obstacle = horizon.obstacle,
                now.milliseconds(since: since) >= ConnectorWaits.patienceMilliseconds
            else { return nil }
            return "\(obstacle), because that may still commit rows before the newest of \(title)"
        }.min()
    }

    private static func partition(of table: String?) -> JSONValue {
        table.map { ["protocol": "1", "table": .string($0)] } ?? ["query": "query"]
    }

    /// Where a table begins that has no offset.
    private func firstPosition(_ connection: PostgresConnection) async throws -> PollingPosition {
        guard settings.mode.hasTime, let initial = settings.initialTime else {
            return PollingPosition()
        }
        if initial >= 0 { return PollingPosition(milliseconds: Int64(initial)) }
        let now = try await connection.run("SELECT now()").rows.first?.first.flatMap(\.self)
        let instant = now.flatMap(TableTime.read)
        return PollingPosition(
            milliseconds: instant?.milliseconds, microseconds: instant?.microseconds ?? 0)
    }

    private func pollAll(
        from start: PollingPosition, _ connection: PostgresConnection,
        into output: any SourceOutput,
        _ context: any ConnectorContext
    ) async throws {
        let tables: [TableName?] =
            settings.query == nil ? try await list(connection, context) : [nil]
        let titles = tables.map(PollingQuery.title).exactSet
        schemas = schemas.filter { titles.contains($0.key) }
        horizons = horizons.filter { titles.contains($0.key) }
        let skippedBefore = exchange(&skipped, with: [])
        for table in tables {
            let partition = Self.partition(of: table?.description)
            if offsets[partition] == nil, start != PollingPosition() {
                // Otherwise a restart would begin at a later "now".
                offsets[partition] = start.json
                try await output.send(upTo: offsets)
            }
            do {
                // The cursor must see what was committed while the horizon moved.
                try await connection.run("BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY")
                try await poll(table, partition, connection, into: output, context)
                try await connection.run("COMMIT")
            } catch let error as PostgresError {
                // A table may be dropped after it has been listed.
                guard table != nil, error.code == "42P01" else {
                    throw error.tableError("cannot read \(PollingQuery.title(table))")
                }
                try await connection.run("ROLLBACK")
                let title = PollingQuery.title(table)
                skipped.insert(title.exact)
                if !skippedBefore.contains(title) {
                    context.warn("cannot read \(title) for now: \(error)")
                }
            }
        }
    }

    private func list(_ connection: PostgresConnection, _ context: any ConnectorContext)
        async throws
        -> [TableName]
    {
        let rows = try await connection.run(
            Self.listing, [settings.relationKinds, settings.schemaPattern ?? "%"]
        ).rows
        let tables = rows.map {
            TableName(schema: $0.first ?? nil, table: $0.last.flatMap(\.self) ?? "")
        }
        .filter(settings.reads)
        var owners: [ExactString: TableName] = [:]
        for table in tables {
            guard let other = owners.updateValue(table, forKey: table.table.exact) else { continue }
            throw ConnectError(
                .failure,
                "\(other) and \(table) would share a topic; choose one with table.whitelist or schema.pattern"
            )
        }
        let known = tables.flatMap(settings.spellings).exactSet
        let missing = settings.whitelist.filter { !known.contains($0) }.joined(separator: ", ")
        let warning =
            missing.isEmpty && !tables.isEmpty
            ? nil
            : "waiting for \(missing.isEmpty ? "a table that matches" : "the table " + missing); "
                + "a view or a partitioned table needs table.types"
        if let warning, warning != lastWarning { context.warn(warning) }
        lastWarning = warning
        return tables
    }

    /// The first statement locks the table, so that its columns stay as they are until the commit.
    private func describe(_ table: TableName?, _ connection: PostgresConnection) async throws
        -> PollingQuery
    {
        let text = "SELECT * FROM \(PollingQuery.relation(table, settings)) LIMIT $1"
        let columns = try await connection.run(text, ["0"]).columns
        var facts: [ExactString: PollingQuery.Facts] = [:]
        if let table {
            for row in try await connection.run(Self.description, [table.quoted]).rows
            where row.count == 3 {
                facts[row[0] ?? ""] = PollingQuery.Facts(
                    isRequired: row[1] == "t", isSerial: row[2] == "t")
            }
        }
        return try PollingQuery(table, columns, facts: facts, settings)
    }

    private func poll(
        _ table: TableName?, _ partition: JSONValue, _ connection: PostgresConnection,
        into output: any SourceOutput, _ context: any ConnectorContext
    ) async throws {
        let query = try await describe(table, connection)
        let title = PollingQuery.title(table)
        let topic = settings.topicPrefix + (table?.table ?? "")
        if schemas[title] != query.schema {
            context.inform(
                schemas[title] == nil
                    ? "reading \(title) into \(topic)" : "\(title) has other columns now")
            schemas[title] = query.schema
        }
        let schema = schemas[title] ?? query.schema
        var position = try PollingPosition(json: offsets[partition])
        var mark: Int64?
        if settings.mode != .bulk {
            mark = try await safeMark(
                of: query, titled: title, after: position, connection, context)
            if mark == nil { return }
        }
        let (text, values) = query.selection(after: position, upTo: mark)
        try await connection.run("DECLARE polling NO SCROLL CURSOR FOR " + text, values)
        let count = min(settings.fetchRows, Self.mostFetchRows)
        // The position before the one whose rows are being read.
        var complete: PollingPosition?
        var tied = 0
        var hasRows = false
        while true {
            let rows = try await connection.run("FETCH \(count) FROM polling").rows
            for row in rows {
                let next = try query.position(of: row)
                let isTied = hasRows && settings.mode != .bulk && next == position
                if hasRows, !isTied { complete = position }
                if output.isFull, !isTied || tied >= Self.tieBytes {
                    try await send(upTo: complete, of: partition, into: output)
                }
                tied = isTied ? row.reduce(tied) { $0 + 32 + ($1?.utf8.count ?? 0) } : 0
                position = next
                hasRows = true
                try await add(row, of: query, as: schema, to: topic, into: output)
            }
            if rows.count < count { break }
        }
        if hasRows { try await send(upTo: position, of: partition, into: output) }
    }

    /// Moves the horizon as far as open transactions allow. Returns nil if there is nothing to read.
    private func safeMark(
        of query: PollingQuery, titled title: String, after position: PollingPosition,
        _ connection: PostgresConnection, _ context: any ConnectorContext
    ) async throws -> Int64? {
        var horizon = horizons[title] ?? PollingHorizon()
        defer { horizons[title] = horizon }
        // The mark comes first even if an earlier one is pending, because its statement takes the locks that the listing uses.
        let (text, values) = query.marking(after: position)
        guard let mark = try query.mark(in: await connection.run(text, values)) else {
            horizon = PollingHorizon()
            return nil
        }
        if horizon.pending != nil {
            horizon.review(try await horizon.transactions(of: query, on: connection))
            if horizon.pending != nil { return horizon.safe }
        }
        let runtime = context.host.runtime
        let open = try await horizon.transactions(of: query, on: connection)
        horizon.propose(mark, open: open, at: runtime.now)
        for _ in 0..<Self.mostListings {
            guard horizon.pending?.blockers.contains(where: { $0.limit == nil }) == true else {
                break
            }
            try await runtime.sleep(milliseconds: Self.listingMilliseconds)
            horizon.review(try await horizon.transactions(of: query, on: connection))
        }
        return horizon.safe
    }

    private func send(
        upTo position: PollingPosition?, of partition: JSONValue, into output: any SourceOutput
    )
        async throws
    {
        if let position, settings.mode != .bulk { offsets[partition] = position.json }
        try await output.send(upTo: offsets)
    }

    private func add(
        _ row: [String?], of query: PollingQuery, as schema: ConnectSchema, to topic: String,
        into output: any SourceOutput
    ) async throws {
        let values = zip(query.columns, row).compactMap { $0.value(of: $1) }
        if values.count == query.columns.count {
            return try await output.add(
                ConnectRecord(topic: topic, value: ConnectDatum(schema, .structure(values))))
        }
        let pairs = zip(query.columns, row)
        let entries = pairs.map {
            ConnectEntry(.string($0.name), $1.map(ConnectValue.string) ?? .null)
        }
        let faults = pairs.filter { $0.value(of: $1) == nil }.map(\.0).map {
            "the column \($0.name) has a value that its schema cannot hold"
        }
        try await output.reject(
            ConnectRecord(topic: topic, value: ConnectDatum(nil, .map(entries))),
            because: faults.joined(separator: "; "))
    }
}
