// Whoever imports this module sees the log and the values of rows too.
internal import ApusCodecs
@_exported public import ApusEvents
internal import ApusPrimitives
@_exported public import ApusSQL
internal import LogCore

/// How `EventLog.query` runs.
public struct SQLQueryOptions: Sendable {
    /// About how many bytes a query may hold: its groups, joins and tables, and the rows of a collected result.
    public var memoryLimit = 256 << 20

    /// The defaults.
    public init() {}
}

/// All that a query has given.
public struct SQLResult: Sendable {
    /// In the order of ORDER BY. Without one, only the rows of one partition keep their order.
    public var rows: [SQLRow]
    /// What the query has passed over, such as records that are not JSON or a column that no record has.
    /// The sentences are for people, and their wording may change.
    public var warnings: [String]

    /// Creates a result.
    public init(rows: [SQLRow] = [], warnings: [String] = []) {
        (self.rows, self.warnings) = (rows, warnings)
    }
}

extension EventLog {
    /// Runs a query on the committed records that its topics have now. It writes nothing.
    ///
    ///     let result = try await log.query(
    ///         "SELECT customer, SUM(cents) AS total FROM orders WHERE country = ? GROUP BY customer", ["DE"])
    ///
    /// - Parameters:
    ///   - text: a SELECT or a DESCRIBE.
    ///   - parameters: the values of its question marks. They are never read as SQL.
    /// - Throws: `SQLError`, `EventLogError`, `CancellationError`.
    public func query(
        _ text: String, _ parameters: [SQLValue] = [], options: SQLQueryOptions = SQLQueryOptions()
    )
        async throws -> SQLResult
    {
        let statements = try SQLStatement.parse(text, parameters: parameters)
        if statements.contains(where: \.follows) {
            throw EventLogError(
                .invalidArgument, "EMIT CHANGES needs the form of query that takes a closure")
        }
        var (result, bytes) = (SQLResult(), 0)
        let warn = { result.warnings.append($0) }
        try await run(statements, options, warn) { row in
            bytes += row.weight()
            guard bytes <= options.memoryLimit else {
                throw EventLogError(
                    .tooLarge,
                    "the rows need more than \(options.memoryLimit) bytes; add LIMIT, use the form of query that "
                        + "takes a closure, or raise memoryLimit")
            }
            result.rows.append(row)
        }
        return result
    }

    /// Runs a query, and calls `body` with each row. One with EMIT CHANGES goes on until its LIMIT, or until its
    /// task is cancelled.
    ///
    /// - Parameter onWarning: gets what the query has passed over, as in `SQLResult.warnings`.
    /// - Throws: `SQLError`, `EventLogError`, `CancellationError`, and what `body` throws.
    public nonisolated(nonsending) func query(
        _ text: String, _ parameters: [SQLValue] = [], options: SQLQueryOptions = SQLQueryOptions(),
        onWarning: (String) -> Void, _ body: nonisolated(nonsending) (SQLRow) async throws -> Void
    ) async throws {
        try await run(SQLStatement.parse(text, parameters: parameters), options, onWarning, body)
    }

    private nonisolated(nonsending) func run(
        _ statements: [SQLStatement], _ options: SQLQueryOptions, _ warn: (String) -> Void,
        _ body: nonisolated(nonsending) (SQLRow) async throws -> Void
    ) async throws {
        var session = SQLSession(
            LogTopics(log: self), clock: PosixClock(), files: PosixFileSystem(),
            memory: (options.memoryLimit, "memoryLimit"), isStopped: { Task.isCancelled })
        for statement in statements { try session.check(statement) }
        for statement in statements {
            try await session.run(statement) { output in
                switch output {
                case .columns: break
                case .warning(let sentence): warn(sentence)
                case .rows(let rows): for row in rows { try await body(row) }
                }
            }
        }
    }
}

/// An `EventLog` reads whole topics, so of a scan's bounds only the time narrows the read.
private struct LogTopics: SQLTopics {
    let log: EventLog

    func names() -> [String]? { nil }

    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        let topic = EventTopic<RecordBytes?, RecordBytes?>(
            scan.topic, key: .recordBytes, value: .recordBytes)
        let start: ReadPosition =
            scan.startsAtEnd ? .latest : scan.firstTime.map(ReadPosition.time) ?? .earliest
        try await log.read(topic, from: start, until: scan.follows ? .cancelled : .end) { events in
            for try await batch in events.batches {
                let records = batch.map { event in
                    SQLRecord(
                        partition: event.partition, offset: event.offset,
                        timestamp: event.timestamp,
                        key: event.raw.key?.bytes, value: event.raw.value?.bytes)
                }
                guard try await take(records) else { return }
            }
        }
    }
}
