internal import ApusCodecs
package import ApusEvents
internal import ApusPrimitives
package import ApusSQL
internal import LogCore

/// Runs any statement, one after another. Used by one task, whose cancellation stops a statement.
///
/// `SQLConnection+Writing.swift` has the statements that write, and `SQLConnection+Questions.swift` those about the catalog.
/// `SQLConnection+Connectors.swift` has those about connectors.
package struct SQLConnection {
    package var catalogLog: CatalogLog
    package var session: SQLSession
    /// The log that push queries read, and on which topics are created, deleted and inserted into. nil for the catalog's.
    package var callersLog: EventLog?
    /// Whether a push query gives a row with `isDeletion` for each row that leaves its result.
    package var marksDeletions = false
    /// nil if nobody has said where Kafka Connect's routes are.
    package var connectors: (any SQLConnectors)?
    /// What the user is told to do if `connectors` is nil.
    package var connectorsAdvice = "send this statement to the gateway, or use apus sql"
    /// The statements, if they run at each start of an instance.
    private(set) var startScript: [SQLStatement]?
    /// Whether the start has skipped the definition of a dropped source, which later statements may read.
    private var hasSkipped = false
    private var isCatalogDenied = false
    /// Is asked before a decision has any effect. It throws to refuse it.
    package var approve: (Decision, SQLCatalog) throws -> Void = { _, _ in }

    package init(
        _ catalogLog: CatalogLog, topics: any SQLTopics,
        isStopped: @escaping () -> Bool = { Task.isCancelled }
    ) {
        let (world, options) = (catalogLog.runtime.world, catalogLog.options)
        self.catalogLog = catalogLog
        session = SQLSession(
            topics, clock: world.clock, files: world.files,
            memory: (options.memoryLimit, options.names.memoryLimit), isStopped: isStopped)
        (session.catalog, session.schemas) = (SQLCatalog(named: options.catalog), options.schemas)
    }

    /// The catalog's, with the caller's registry.
    var options: SQLQueryOptions {
        var options = catalogLog.options
        options.schemas = session.schemas
        return options
    }

    var log: EventLog { get throws { try callersLog ?? catalogLog.log } }

    /// Reads the catalog, if the statement depends on it.
    package nonisolated(nonsending) mutating func catchUp(for statement: SQLStatement) async throws
    {
        isCatalogDenied = false
        guard statement.readsCatalog else { return }
        do { session.catalog = try await catalogLog.catalog() } catch let error as EventLogError
            where error.kind == .denied && statement.mayNameTopics
        {
            // Whoever may not read the catalog can still ask topics.
            (session.catalog, isCatalogDenied) = (SQLCatalog(named: options.catalog), true)
        }
    }

    /// Runs the definitions with which an instance starts.
    package nonisolated(nonsending) mutating func start(
        with statements: [SQLStatement], _ receive: SQLSession.Receive
    ) async throws {
        try await Decider.checkForStart(
            statements, catalogLog.catalog(), session.settings, catalogLog.runtime.world)
        try await check(statements)
        startScript = statements
        defer { startScript = nil }
        for statement in statements {
            do { try await run(statement, receive) } catch let error as SQLError
                where hasSkipped && error.kind == .unknownTopic
            {
                try await receive(.warning("a further statement is skipped at \(error)"))
            }
        }
    }

    /// Throws the mistakes that show before any statement runs. A query after one that writes may depend on it.
    package nonisolated(nonsending) mutating func check(_ statements: [SQLStatement]) async throws {
        if let first = statements.first(where: { $0.connectorCommand != nil }) {
            _ = try requireConnectors(for: first)
        }
        let known = statements.prefix { !$0.writesLog }
        if let first = known.first(where: \.readsCatalog) { try await catchUp(for: first) }
        var trial = session
        for statement in known + statements[known.endIndex...].filter({ !$0.readsCatalog }) {
            try trial.check(statement)
        }
    }

    package nonisolated(nonsending) mutating func run(
        _ statement: SQLStatement, _ receive: SQLSession.Receive
    ) async throws {
        if let (outcome, warnings) = try await runOnConnectors(statement) {
            for output in outcome.outputs + warnings.map(SQLOutput.warning) {
                try await receive(output)
            }
            return
        }
        if statement.writes {
            let (decision, warnings) = try await write(statement)
            if decision.leavesSubjectMissing { hasSkipped = true }
            for output in [.message(decision.message)] + warnings.map(SQLOutput.warning) {
                try await receive(output)
            }
            return
        }
        try await catchUp(for: statement)
        if isCatalogDenied {
            try await receive(
                .warning(
                    "this user may not read the catalog, so names mean topics; in single quotes they always do"
                ))
        }
        if let outputs = try await answer(statement) {
            for output in outputs { try await receive(output) }
            return
        }
        try options.requireRegistry(for: session.declaredSources(of: statement))
        let failures = ExpressionFailures()
        guard let plan = try session.streamPlan(of: statement, counting: failures) else {
            if marksDeletions, try await session.runMarkingDeletions(statement, receive) { return }
            return try await session.run(statement, receive)
        }
        guard let log = try? log else {
            throw statement.error(
                "on a store that is only read, EMIT does not go with joins, windows that close, or aggregates of a table",
                .unsupported)
        }
        let query = try PushQuery(
            statement, plan, failures, on: log, options,
            givesDeletions: marksDeletions || plan.groupsTable)
        try await query.run(in: session, receive)
    }
}
