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
        var sources: [(record: Int, table: SinkTable, count: SinkTable.Count)] = []
        var tables: [SinkTable] = []
        var last: (text: String, name: String)?
    }

    private static let tableLimit = 4096
    private static let verifyMilliseconds: Int64 = 2000
    /// A frozen instance must not keep its locks for ever, and waiting for a lock must show as an outage.
    private static let limits = """
        SET lock_timeout = '30s'; SET idle_in_transaction_session_timeout = '20s';
        SET default_transaction_isolation = 'read committed'
        """

    private let settings: SinkSettings
    private var context: (any ConnectorContext)?
    private var database: SinkTransactions?
    private var offsets: SinkOffsets
    private var tables: [ExactString: SinkTable] = [:]
    /// The name of the last record's table, unless it depends on more than the topic.
    private var route: (topic: String, table: String)?
    private var lastContact: MonotonicTime?
    /// The partitions that were opened at an offset, and of which nothing has been written since.
    private var resumed: Set<EventPartition> = []
    private var warnings: SinkWarnings

    init(_ settings: SinkSettings) {
        self.settings = settings
        offsets = SinkOffsets(settings)
        warnings = SinkWarnings(settings)
    }

    var keepsOffsets: Bool { true }

    private var notOpen: ConnectError { ConnectError(.failure, "the sink is not open") }

    func open(_ partitions: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    {
        self.context = context
        warnings.open(partitions, context)
        if database == nil {
            database = SinkTransactions(try await settings.address.connect(context.host))
        }
        guard let connection = database?.connection else { throw notOpen }
        do { try await connection.run(Self.limits) } catch let error as PostgresError {
            throw error.tableError("cannot use \(settings.address.login.address)")
        }
        try await offsets.open(partitions, on: connection, context)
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
                guard error.kind == .record, let record = rest.popFirst() else { throw error }
                try await context.reject(record, because: error.description)
                window = 1
            }
        }
    }

    /// A database that was restored while no records came must be noticed too.
    func flush() async throws -> [EventPartition: Int64] {
        guard let now = context?.host.runtime.now, let connection = database?.connection else {
            return [:]
        }
        if let lastContact, now.milliseconds(since: lastContact) >= Self.verifyMilliseconds {
            try await offsets.verify(on: connection)
            self.lastContact = now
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
            var batch = Batch()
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

    private func commit(_ batch: Batch, of partition: EventPartition, upTo next: Int64) async throws
        -> Attempt
    {
        let advance = offsets.advance(partition, to: next)
        switch try await database?.commit(batch.calls, advancing: advance, in: batch.tables) {
        case nil: throw notOpen
        case .fenced?: throw offsets.lost
        case .altered?:
            for table in batch.tables { _ = try await hasChanged(table) }
            return .repeated
        case .refused(nil, let error)?:
            return .refused(
                nil, ConnectError(.record, "the commit was refused: \(error)\(advice(for: error))"))
        case .refused(let call?, let error)?:
            let (index, table, _) = batch.sources[call]
            if try await hasChanged(table) { return .repeated }
            return .refused(index, refusal(error, by: table, isOfRecord: error.isOfRecord))
        case .committed(let counts)?:
            offsets[partition] = next
            if !counts.isEmpty { resumed.remove(partition) }
            for (rows, source) in zip(counts, batch.sources) {
                warnings.note(rows, source.count, in: source.table.name)
            }
            return .committed
        }
    }

    private func refusal(_ error: PostgresError, by table: SinkTable, isOfRecord: Bool)
        -> ConnectError
    {
        let reason = "\(error)\(advice(for: error))"
        return isOfRecord
            ? ConnectError(.record, "the table \(table.name) refuses it: \(reason)")
            : ConnectError(.failure, "cannot write to the table \(table.name): \(reason)")
    }

    private func advice(for error: PostgresError) -> String {
        switch error.code {
        case "42P10":
            "; an upsert needs a primary key or a unique index on the columns of \(settings.keySetting).mode"
        case "22001", "22003", "22P02":
            "; if the type has changed at the source, alter the column too"
        case "23505" where settings.mode == .insert:
            "; to replace rows that are there, set insert.mode=upsert"
        case "23503", "23505", "23P01":
            "; topics and partitions are not ordered among each other, so if the table is a copy, drop that constraint"
        default: ""
        }
    }

    /// Returns nil unless the attempt ends here.
    private func add(_ record: ConnectRecord, at index: Int, to batch: inout Batch) async throws
        -> Attempt?
    {
        var table: SinkTable?
        let problem: ConnectError
        do {
            let change = try SinkChange(record, settings)
            // PostgreSQL does not truncate a table while it has deferred checks.
            if change.shape.action == .truncate, index > 0 { return .divided(index) }
            warnings.note(change, of: record)
            if change.omission != nil { return nil }
            let name = try tableName(for: change, topic: record.topic)
            let found = if let known = tables[name] { known } else { try await load(name) }
            table = found
            guard let statement = try found.statement(for: change.shape) else {
                if index > 0 { return .divided(index) }
                return try await define(found, for: change.shape, record) ? .repeated : nil
            }
            for column in statement.rounding {
                warnings.warnOnce(
                    "the column \(column) of \(found.name) rounds its values, which have more decimal places; alter its type"
                )
            }
            try await add(statement, for: change, to: &batch)
            batch.sources.append((index, found, statement.count))
            if batch.tables.last !== found, !batch.tables.contains(where: { $0 === found }) {
                batch.tables.append(found)
            }
            return nil
        } catch let error as ConnectError where error.kind != .outage {
            problem = error
        } catch let error as PostgresError where !error.isOutage {
            guard let table else { throw error }
            problem = refusal(error, by: table, isOfRecord: false)
        }
        if let table, try await hasChanged(table) { return .repeated }
        return .refused(index, problem)
    }

    private func add(
        _ statement: SinkTable.Statement, for change: SinkChange, to batch: inout Batch
    )
        async throws
    {
        let values = try statement.parameters.map { field, value throws(ConnectError) in
            do throws(ConnectError) { return try value.text(of: change.values[field]) } catch {
                throw error.within(field: change.shape.fields[field].name)
            }
        }
        if batch.last?.text.exact != statement.text.exact {
            guard let name = try await database?.prepared(statement.text) else { throw notOpen }
            batch.last = (statement.text, name)
        }
        batch.calls.append(SinkTransactions.Call(name: batch.last?.name ?? "", values: values))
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
        if name.mayBe(settings.offsetsTable) {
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
        do { try await database?.connection.run(definition) } catch let error as PostgresError {
            if !error.isLostRace {
                throw error.tableError("cannot run \(definition.prefix(1000))")
            }
        }
        guard try await hasChanged(table) else {
            throw ConnectError(.failure, "\(definition.prefix(1000)) has had no effect")
        }
        context?.inform("ran \(definition.prefix(1000))")
        if !table.exists, let origin = record.origin, resumed.contains(origin.partition) {
            warnings.warnOnce(
                "the new table \(table.name) begins at offset \(origin.raw.offset) of \(origin.partition); "
                    + "to write earlier records too, reset the connector's offsets")
        }
        return true
    }
}
