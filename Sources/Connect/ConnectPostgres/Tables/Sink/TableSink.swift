internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// Writes records into PostgreSQL's tables, each exactly once and in the order of its partition.
///
/// A call of `write` commits its records with their offset, so nothing is kept between calls. If a record is refused, those
/// before it are committed alone, and it is rejected. Transactions then begin with one record and double, so the work
/// stays in proportion to the records however many are bad.
///
/// Bound: it keeps the descriptions of `tableLimit` tables.
final class TableSink: SinkTask {
    /// What has become of some records.
    private enum Attempt {
        case committed
        /// Nothing is committed, because a table had changed.
        case repeated
        /// Nothing is committed. The record at this index must begin a transaction, so those before it go first.
        case divided(Int)
        /// Nothing is committed. The index counts from the first record, and is nil if any may be at fault.
        case refused(Int?, ConnectError)
    }

    /// The calls for some records.
    private struct Batch {
        var calls: [SinkTransactions.Call] = []
        /// For each call.
        var sources: [(record: Int, table: SinkTable, statement: SinkTable.Statement)] = []
        var tables: [SinkTable] = []
        var last: (text: String, name: String)?
        /// nil unless keys may have moved between the topic's partitions.
        var ledger: MovedKeys.Ledger?
        /// As they are after the commit, and the statements that store the difference.
        var truncations: DividedTruncations
        var notes: [DividedTruncations.Statement] = []
    }

    private static let tableLimit = 4096
    private static let verifyMilliseconds: Int64 = 2000
    /// A frozen instance must not keep its locks for ever, and waiting for a lock must show as an outage.
    private static let limits = """
        SET lock_timeout = '30s'; SET idle_in_transaction_session_timeout = '20s';
        SET default_transaction_isolation = 'read committed'
        """

    private let settings: SinkSettings
    private var context: (any SinkContext)?
    private var database: SinkTransactions?
    private var offsets: SinkOffsets
    private var movedKeys: MovedKeys
    private var truncations: DividedTruncations
    private var tables: [ExactString: SinkTable] = [:]
    /// The name of the last record's table, unless it depends on more than the topic.
    private var route: (topic: String, table: String)?
    private var lastContact: MonotonicTime?
    /// The partitions that were opened at an offset, and of which nothing has been written since.
    private var resumed: Set<EventPartition> = []
    private var removals: SinkRemovals
    private var warnings = SinkWarnings()

    init(_ settings: SinkSettings) {
        self.settings = settings
        offsets = SinkOffsets(settings)
        movedKeys = MovedKeys(settings)
        truncations = DividedTruncations(settings)
        removals = SinkRemovals(settings)
    }

    var keepsOffsets: Bool { true }

    private var notOpen: ConnectError { ConnectError(.failure, "the sink is not open") }

    func open(_ partitions: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    {
        self.context = context as? any SinkContext
        warnings.open(context)
        movedKeys = MovedKeys(settings)
        if database == nil {
            database = SinkTransactions(try await settings.address.connect(context.host))
        }
        guard let connection = database?.connection else { throw notOpen }
        do { try await connection.run(Self.limits) } catch let error as PostgresError {
            throw error.tableError("cannot use \(settings.address.login.address)")
        }
        try await offsets.open(partitions, on: connection, context)
        try await truncations.open(partitions, of: context.name, offsets, on: connection)
        resumed = Set(offsets.durable.filter { $0.value > 0 }.keys)
        lastContact = context.host.runtime.now
        return offsets.durable
    }

    func write(_ records: [ConnectRecord], of partition: EventPartition, upTo next: Int64)
        async throws
    {
        guard let context else { throw notOpen }
        var rest = records[...]
        var window = records.count
        while true {
            let part = rest.prefix(window)
            let end = rest.dropFirst(window).first?.origin?.raw.offset ?? next
            switch try await attempt(part, of: partition, upTo: end) {
            case .committed:
                rest = rest.dropFirst(window)
                if rest.isEmpty { return }
                window = min(2 * window, rest.count)
            case .repeated: continue
            case .divided(let index): window = index
            case .refused(let index, let error):
                window = index ?? part.count / 2
                if window > 0 { continue }
                guard let record = rest.popFirst() else { throw error }
                guard error.kind == .record else {
                    let offset = record.origin?.raw.offset ?? next
                    throw ConnectError(
                        error.kind, "the record at offset \(offset) of \(partition): \(error)")
                }
                try await context.reject(record, because: error.description)
                window = 1
            }
        }
    }

    /// A database that was restored while no records came must be noticed too.
    func flush() async throws -> [EventPartition: Int64] {
        guard let context, let connection = database?.connection else { return [:] }
        let now = context.host.runtime.now
        if let lastContact, now.milliseconds(since: lastContact) >= Self.verifyMilliseconds {
            try await offsets.verify(on: connection)
            self.lastContact = now
        }
        try truncations.requireCopies(at: offsets.durable)
        do { try await movedKeys.review(on: connection, context) } catch let error as PostgresError
        {
            if error.code == "42P01" { throw offsets.lost }
            throw await SinkOwnTable.keys(settings.keysTable).explained(error, on: connection)
        }
        return offsets.durable
    }

    func close() async { await exchange(&database, with: nil)?.connection.close() }

    // MARK: Transactions

    private func attempt(
        _ records: ArraySlice<ConnectRecord>, of partition: EventPartition, upTo next: Int64
    ) async throws -> Attempt {
        do {
            try await database?.tidy()
            var batch = Batch(
                ledger: try await ledger(for: records, of: partition), truncations: truncations)
            for (index, record) in records.enumerated() {
                if let stop = try await add(record, at: index, to: &batch) { return stop }
            }
            return try await commit(batch, of: partition, upTo: next)
        } catch let error as PostgresError {
            // The errors of the other tables are not thrown.
            if error.code == "42P01" { throw offsets.lost }
            throw error.tableError("cannot write to \(settings.address.login.address)")
        }
    }

    private func ledger(for records: ArraySlice<ConnectRecord>, of partition: EventPartition)
        async throws -> MovedKeys.Ledger?
    {
        guard settings.replacesRows, let context, let connection = database?.connection,
            try await movedKeys.isWatching(partition.topic, on: connection, context)
        else { return nil }
        // A bad record is refused when it is added.
        let changes = records.compactMap { record -> (change: SinkChange, table: String)? in
            guard let change = try? SinkChange(record, settings), change.shape.keyCount > 0,
                let table = try? tableName(for: change, topic: record.topic)
            else { return nil }
            return (change, table)
        }
        return try await movedKeys.ledger(for: changes, of: partition, on: connection, context)
    }

    private func commit(_ batch: Batch, of partition: EventPartition, upTo next: Int64) async throws
        -> Attempt
    {
        var own: [SinkTransactions.Call] = []
        if let ledger = batch.ledger {
            // It comes first, so that its locks order the rows' changes among instances.
            let (text, values, rows) = movedKeys.storing(ledger)
            guard let name = try await database?.prepared(text) else { throw notOpen }
            own = [SinkTransactions.Call(name: name, values: values, leastRows: rows)]
        }
        for (text, values) in batch.notes {
            guard let name = try await database?.prepared(text) else { throw notOpen }
            own.append(SinkTransactions.Call(name: name, values: values))
        }
        let advance = offsets.advance(partition, to: next)
        switch try await database?.commit(own + batch.calls, advancing: advance, in: batch.tables) {
        case nil: throw notOpen
        case .fenced?: throw offsets.lost
        case .altered?:
            for table in batch.tables { _ = try await hasChanged(table) }
            return .repeated
        case .short(let call)?:
            if call < own.count { return .repeated }
            let (index, table, statement) = batch.sources[call - own.count]
            return .refused(index, SinkRefusal.unavailable(in: statement.shape, table))
        case .refused(nil, let error)?:
            let reason =
                "the commit was refused: \(error)\(SinkRefusal.advice(for: error, settings))"
            let isCaptured = batch.sources.contains { $0.statement.shape.isCaptured }
            return .refused(
                nil, isCaptured ? settings.misfit(reason) : ConnectError(.record, reason))
        case .refused(let call?, let error)?:
            if call < own.count { throw error }
            let (index, table, statement) = batch.sources[call - own.count]
            if try await hasChanged(table) { return .repeated }
            if index > 0 { return .divided(index) }
            let values = batch.calls[call - own.count].values
            return try await resolve(refusal(error, of: statement, values, in: table), in: table)
        case .committed(let counts)?:
            offsets[partition] = next
            truncations = batch.truncations
            if !batch.calls.isEmpty { resumed.remove(partition) }
            for (rows, source) in zip(counts.dropFirst(own.count), batch.sources) {
                warnings.note(rows, source.statement.count, in: source.table.name)
            }
            return .committed
        }
    }

    private func refusal(
        _ error: PostgresError, of statement: SinkTable.Statement, _ values: [String?],
        in table: SinkTable
    ) async throws -> SinkRefusal {
        let casts = zip(statement.parameters, values).map {
            (type: $0.value.column.declaration, value: $1)
        }
        if error.isOfRecord, let index = try await database?.firstRefused(of: casts) {
            return SinkRefusal(statement.parameters[index], of: statement, in: table, cause: error)
        }
        return SinkRefusal(error, of: statement, values: values, in: table)
    }

    /// Alters the table if that helps the first record of a transaction.
    private func resolve(_ refusal: SinkRefusal, in table: SinkTable) async throws -> Attempt {
        guard let remedy = refusal.remedy else { return .refused(0, refusal.error) }
        try await alter(table, by: remedy)
        return .repeated
    }

    /// Returns nil unless the attempt ends here.
    private func add(_ record: ConnectRecord, at index: Int, to batch: inout Batch) async throws
        -> Attempt?
    {
        var table: SinkTable?
        let problem: ConnectError
        do {
            if try batch.truncations.skips(record, adding: &batch.notes) { return nil }
            var change = try SinkChange(record, settings)
            // PostgreSQL does not truncate a table while it has deferred checks.
            if change.shape.action == .truncate, index > 0 { return .divided(index) }
            let isResumed =
                index == 0 && record.origin.map { resumed.contains($0.partition) } == true
            if try removals.skips(change, isResumed: isResumed) { return nil }
            if change.shape.action == .truncate {
                try await admitTruncation(change, of: record, to: &batch)
            }
            let name = try tableName(for: change, topic: record.topic)
            if change.shape.keyCount > 0, let raw = record.origin?.raw, raw.key != nil,
                batch.ledger?.admit(&change, in: name, at: raw.timestamp) == false
            {
                return nil
            }
            let found = if let known = tables[name] { known } else { try await load(name) }
            table = found
            guard let statement = try found.statement(for: change.shape) else {
                if index > 0 { return .divided(index) }
                return try await define(found, for: change.shape, record) ? .repeated : nil
            }
            if let misfit = try await add(statement, for: change, to: &batch) {
                if try await hasChanged(found) { return .repeated }
                if index > 0 { return .divided(index) }
                return try await resolve(
                    SinkRefusal(misfit, of: statement, in: found, cause: nil), in: found)
            }
            batch.sources.append((index, found, statement))
            if batch.tables.last !== found, !batch.tables.contains(where: { $0 === found }) {
                batch.tables.append(found)
            }
            return nil
        } catch let error as ConnectError where error.kind != .outage {
            problem = error
        } catch let error as PostgresError where !error.isOutage {
            guard let table else { throw error }
            let advice = SinkRefusal.advice(for: error, settings)
            problem = ConnectError(
                .failure, "cannot write to the table \(table.name): \(error)\(advice)")
        }
        if let table, try await hasChanged(table) { return .repeated }
        return .refused(index, problem)
    }

    /// Returns a parameter whose column would change its value, and adds nothing then.
    private func add(
        _ statement: SinkTable.Statement, for change: SinkChange, to batch: inout Batch
    ) async throws -> SinkTable.Parameter? {
        var values: [String?] = []
        values.reserveCapacity(statement.parameters.count)
        for parameter in statement.parameters {
            do {
                values.append(try parameter.value.text(of: change.values[parameter.field]))
            } catch is SinkValue.Misfit {
                return parameter
            } catch let error as ConnectError {
                let named = error.within(field: change.shape.fields[parameter.field].name)
                throw change.shape.isCaptured ? settings.misfit(named.description) : named
            }
        }
        if batch.last?.text.exact != statement.text.exact {
            guard let name = try await database?.prepared(statement.text) else { throw notOpen }
            batch.last = (statement.text, name)
        }
        batch.calls.append(
            SinkTransactions.Call(
                name: batch.last?.name ?? "", values: values,
                leastRows: statement.count == .required ? 1 : 0))
        return nil
    }

    private func admitTruncation(
        _ change: SinkChange, of record: ConnectRecord, to batch: inout Batch
    ) async throws {
        guard let context, let connection = database?.connection,
            let topic = record.origin?.partition.topic
        else { throw notOpen }
        let ends = try await context.ends(of: topic)
        if let warning = try removals.check(truncation: change, of: record, partitions: ends.count)
        {
            warnings.warnOnce(warning)
        } else if ends.count > 1 {
            batch.notes += try await batch.truncations.begin(
                record, ends: ends, offsets, on: connection)
        }
    }

    // MARK: Tables

    private func tableName(for change: SinkChange, topic: String) throws(ConnectError) -> String {
        if let route, route.topic.exact == topic.exact { return route.table }
        let name = try change.table(for: topic, settings)
        if !settings.namesTablesBySource { route = (topic, name) }
        return name
    }

    private func load(_ text: String) async throws -> SinkTable {
        let name: TableName
        do { name = try TableName(parsing: text, database: settings.address.login.database) } catch
        {
            throw ConnectError(
                .failure,
                "\(text.prefix(300)) cannot be a table's name: \(error); set \(settings.formatSetting), "
                    + "or rename the topic with the transform RegexRouter")
        }
        if [settings.offsetsTable, settings.keysTable, settings.truncationsTable].contains(
            where: name.mayBe)
        {
            throw ConnectError(
                .failure,
                "the sink keeps its own offsets in \(name); leave that topic out, or set offsets.table.name to another table"
            )
        }
        if tables.count >= Self.tableLimit {
            tables = [:]
            database?.forgetStatements()
        }
        let table = SinkTable(name, facts: try await database?.describe(name) ?? [], settings)
        tables[text] = table
        return table
    }

    /// Describes the table again, and keeps the new description.
    private func hasChanged(_ table: SinkTable) async throws -> Bool {
        let facts = try await database?.describe(table.name) ?? []
        if facts == table.facts { return false }
        if table.exists, facts.isEmpty {
            context?.warn(
                "the table \(table.name) was dropped or renamed; to write its records again, reset the connector's offsets"
            )
        }
        let changed = SinkTable(table.name, facts: facts, settings)
        tables = tables.mapValues { $0 === table ? changed : $0 }
        database?.forgetStatements()
        return true
    }

    /// Creates what the table lacks. Returns false if the change needs no statement.
    private func define(_ table: SinkTable, for shape: SinkChange.Shape, _ record: ConnectRecord)
        async throws -> Bool
    {
        if try await hasChanged(table) { return true }
        if !table.exists, shape.action != .write {
            // A key alone does not say which columns the table needs, and there is nothing to delete.
            if settings.createsTables { return false }
            throw ConnectError(.failure, "the table \(table.name) does not exist; create it")
        }
        let definition = try table.definition(for: shape)
        try await alter(table, by: definition.text)
        for column in definition.unfilled {
            warnings.warnOnce(
                "the new column \(column) of \(table.name) is NULL in rows that have not changed since, because no "
                    + "record has their values; fill it from the source, or from its former name if it was renamed"
            )
        }
        if !table.exists, let origin = record.origin, resumed.contains(origin.partition) {
            warnings.warnOnce(
                "the new table \(table.name) begins at offset \(origin.raw.offset) of \(origin.partition); "
                    + "to write earlier records too, reset the connector's offsets")
        }
        return true
    }

    private func alter(_ table: SinkTable, by statement: String) async throws {
        do {
            // An interval that becomes text is spelled as it usually is at the source.
            try await database?.connection.run("SET LOCAL IntervalStyle = 'postgres'; " + statement)
        } catch let error as PostgresError {
            if !error.isLostRace { throw error.tableError("cannot run \(statement.prefix(1000))") }
        }
        guard try await hasChanged(table) else {
            throw ConnectError(.failure, "\(statement.prefix(1000)) has had no effect")
        }
        context?.inform("ran \(statement.prefix(1000))")
    }
}
