// Whoever imports this module sees the log and the values of rows too.
internal import ApusCatalogs
internal import ApusCodecs
@_exported public import ApusEvents
internal import ApusPrimitives
@_exported public import ApusSQL
internal import LogCore

/// All that a query has given.
public struct SQLResult: Sendable {
    /// In the order of ORDER BY. Without one, only the rows of one partition keep their order.
    public var rows: [SQLRow]
    /// What the query has passed over, such as records that are not JSON or a column that no record has.
    /// The sentences are for people, and their wording may change.
    public var warnings: [String]
    /// What the statements have done, such as "created the stream ORDERS". These are for people too.
    public var messages: [String] = []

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
    ///   - text: statements that only read, such as SELECT or DESCRIBE.
    ///   - parameters: the values of its question marks. They are never read as SQL.
    /// - Throws: `SQLError`, `EventLogError`, `CancellationError`.
    public func query(
        _ text: String, _ parameters: [SQLValue] = [], options: SQLQueryOptions = SQLQueryOptions()
    )
        async throws -> SQLResult
    {
        try await collect(Self.reading(text, parameters), options)
    }

    /// Runs statements of any kind, one after another, up to the first that fails. Those before it stay in effect.
    ///
    /// A persistent query is only stored. It works while some instance is in `run(sql:options:until:)`.
    ///
    /// - Parameter parameters: the values of the question marks, which a persistent query cannot have.
    /// - Throws: `SQLError`, `EventLogError`, `CancellationError`, and a registry's errors.
    @discardableResult
    public func execute(
        sql text: String, _ parameters: [SQLValue] = [],
        options: SQLQueryOptions = SQLQueryOptions()
    )
        async throws -> SQLResult
    {
        try await collect(SQLStatement.parse(text, parameters: parameters), options)
    }

    /// Adds definitions to the catalog unless it has them, and runs all its persistent queries, exactly once.
    ///
    ///     try await log.run(sql: """
    ///         CREATE STREAM orders (customer STRING, cents BIGINT) WITH (KAFKA_TOPIC = 'orders', VALUE_FORMAT = 'JSON');
    ///         CREATE TABLE totals AS SELECT customer, SUM(cents) AS total FROM orders GROUP BY customer;
    ///         """)
    ///
    /// Instances share the work as those of a stream job do, and follow later changes of the catalog. A query that fails
    /// is tried again while the others go on. Warnings go to the store's `onMessage` or the client's `events`.
    ///
    /// - Parameters:
    ///   - text: CREATE, INSERT with a SELECT, and SET.
    ///   - stop: with `.end`, each query runs after those that it reads from, and a query's error is thrown.
    public func run(
        sql text: String = "", options: SQLQueryOptions = SQLQueryOptions(),
        until stop: StopPoint = .cancelled
    ) async throws {
        let (statements, catalogLog) = (
            try SQLStatement.parse(text), try CatalogLog(.log(self), options)
        )
        var connection = SQLConnection(catalogLog, topics: LogTopics(self))
        try await connection.start(with: statements) {
            if case .warning(let sentence) = $0 { backend.reportStall(sentence) }
        }
        try await QueryRunner(catalogLog) { backend.reportStall($0) }.run(until: stop)
    }

    private func collect(_ statements: [SQLStatement], _ options: SQLQueryOptions) async throws
        -> SQLResult
    {
        if statements.contains(where: \.follows) {
            throw EventLogError(
                .invalidArgument, "EMIT CHANGES needs the form of query that takes a closure")
        }
        var (result, bytes) = (SQLResult(), 0)
        let warn = { result.warnings.append($0) }
        let tell = { result.messages.append($0) }
        try await run(statements, options, warn, tell) { row in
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
        try await run(Self.reading(text, parameters), options, onWarning, { _ in }, body)
    }

    private static func reading(_ text: String, _ parameters: [SQLValue]) throws -> [SQLStatement] {
        let statements = try SQLStatement.parse(text, parameters: parameters)
        if let writing = statements.first(where: \.writes) {
            throw writing.error(
                "query only reads; use execute(sql:) for this statement", .unsupported)
        }
        return statements
    }

    private nonisolated(nonsending) func run(
        _ statements: [SQLStatement], _ options: SQLQueryOptions, _ warn: (String) -> Void,
        _ tell: (String) -> Void,
        _ body: nonisolated(nonsending) (SQLRow) async throws -> Void
    ) async throws {
        var connection = SQLConnection(try CatalogLog(.log(self), options), topics: LogTopics(self))
        try await connection.check(statements)
        for statement in statements {
            try await connection.run(statement) { output in
                switch output {
                case .columns: break
                case .warning(let sentence): warn(sentence)
                case .message(let sentence): tell(sentence)
                case .rows(let rows): for row in rows { try await body(row) }
                }
            }
        }
    }
}
