internal import ApusCatalogs
internal import ApusClient
internal import ApusConnectSQL
internal import ApusEvents
internal import ApusEventsClient
internal import ApusEventsSQL
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaSQL
internal import Synchronization

/// The gateway as one of a catalog's instances, on a client of its own. Callable from any thread.
///
/// States: *starting*, until the queries file is applied and the instance has reported; *running*. `close` must be called.
final class SQLInstance: Sendable {
    private struct BadFile: Error, CustomStringConvertible { let description: String }

    /// What queries have counted, including those that have ended.
    private struct Totals {
        var seen: [QueryStatus] = []
        var deadLetters = 0
        var lateRecords = 0
    }

    let settings: SQLSettings
    let kafka: Kafka
    let catalogLog: CatalogLog
    let transientQueries: Allowance
    /// How many warnings those have had.
    let transientWarnings = Guarded(0)
    /// Nil if the gateway knows of no routes for connectors.
    let connect: ConnectEndpoint?
    private let registry: RemoteRegistry?
    private let schemasTopic: String
    private let definitions: [SQLStatement]
    let connectors: ConnectorSettings
    private let copies: TableCopies
    private let runner: QueryRunner
    private let log: any LogSink
    private let isRunning = Mutex(false)
    private let totals = Mutex(Totals())

    /// - Parameter ownRegistry: where this gateway serves its registry without TLS.
    init(_ all: GatewaySettings, ownRegistry: Endpoint?, world: World) throws {
        (settings, schemasTopic, log) = (all.sql, all.topic, world.log)
        connectors = all.connect
        definitions =
            try all.sql.queriesFile.map { path in
                do {
                    return try SQLStatement.parse(world.files.readText(path, limit: 1 << 20).string)
                } catch {
                    throw BadFile(description: "\(path): \(error)")
                }
            } ?? []
        registry = try Self.registry(all, own: ownRegistry)
        connect = try all.sql.connectURL.map { try ConnectEndpoint($0, setting: "sql.connect.url") }
        var options = SQLQueryOptions()
        (options.catalog, options.registry) = (settings.catalog, registry?.client)
        (options.memoryLimit, options.queryLimit) = (
            settings.queryMemoryBytes, settings.maximumQueries
        )
        let login = all.authentication == .login ? " and schema.registry.basic.auth.user.info" : ""
        options.names = (
            "sql.query.memory.bytes", "sql.max.queries", "the gateway's schema.registry.url" + login
        )
        var client = all.kafka
        client.closeTimeout = .seconds(5)
        kafka = try Kafka(client, world: world)
        var events = kafka.log
        (events.instance, events.stateDirectory) = (settings.instance, settings.stateDirectory)
        catalogLog = try CatalogLog(.log(events), options)
        copies = TableCopies(events, limit: (settings.copiesBytes, "sql.copies.bytes"))
        runner = try QueryRunner(catalogLog) { world.log(.warn, $0.printable) }
        let limit = settings.maximumTransientQueries
        transientQueries = Allowance(
            limit,
            exhausted: RegistryError(
                42900,
                "This gateway runs \(limit) push and pull queries. Try again, or raise sql.max.transient.queries."
            ))
    }

    private static func registry(_ all: GatewaySettings, own: Endpoint?) throws -> RemoteRegistry? {
        var settings = all
        settings.remoteRegistry = all.sql.registry
        if all.sql.registry["schema.registry.url", default: ""].isEmpty {
            guard var own, all.authentication != .login else { return nil }
            own.host = ["0.0.0.0": "127.0.0.1", "::": "::1"][own.host] ?? own.host
            settings.remoteRegistry = ["schema.registry.url": "http://\(own)"]
        }
        return try RemoteRegistry(settings)
    }

    var hasStarted: Bool { isRunning.withLock { $0 } }
    var isWorking: Bool { hasStarted && runner.problem == nil }

    /// A connection that acts with this client, and within these rights.
    func connection(
        on client: Kafka, _ rights: SQLRights, decodesTopics: Bool = true,
        following: @escaping () -> Void = {}
    ) -> SQLConnection {
        let rights = SQLRights(user: rights.user, connectors: connectors)
        let schemas = registry.map { CallerSchemas(registry: $0, rights: rights.user) }
        let decoder = SchemaDecoder { identifier in
            try await schemas?.find(identifier)
                ?? .noRegistry(advice: "set the gateway's schema.registry.url")
        } warn: { [log] in
            log(.warn, $0)
        }
        var connection = SQLConnection(
            catalogLog,
            topics: CallerTopics(
                kafka: client, rights: rights, copies: copies,
                decoder: decodesTopics ? decoder : nil,
                following: following))
        connection.session.mayDescribe = { rights.allows(.describe, $0) }
        connection.connectorsAdvice =
            "give the gateway connect.listeners with http, or name such routes in sql.connect.url"
        connection.callersLog = client.log
        connection.session.settings.startsAtEarliest = settings.startsAtEarliest
        // The clients of these routes are ksqlDB's.
        connection.session.settings.dialect = .ksqlDB
        connection.session.schemas = schemas
        connection.approve = { [schemasTopic] in
            try rights.approve($0, in: $1, schemasTopic: schemasTopic)
        }
        return connection
    }

    // MARK: Running

    /// Runs the persistent queries. Returns why the gateway cannot go on, or nil if it is cancelled.
    ///
    /// - Parameter started: called at most once.
    func run(started: @escaping @Sendable () -> Void) async -> String? {
        let stalls = Task { [events = kafka.events, log] in
            for await event in events where event.kind == .stalled {
                log(.warn, event.message.printable)
            }
        }
        defer { stalls.cancel() }
        var (backoff, lastProblem, announce) = (Backoff(250...5000), "", Optional(started))
        while !Task.isCancelled {
            do {
                if announce != nil { try await applyDefinitions() }
                try await runQueries { announce.take()?() }
            } catch let error as BadFile {
                return error.description
            } catch {
                if !Task.isCancelled, exchange(&lastProblem, with: "\(error)") != "\(error)" {
                    log(.warn, "cannot start SQL, and keeps trying: \(error)")
                }
            }
            await kafka.cluster.pause(milliseconds: backoff.next())
        }
        return nil
    }

    private func applyDefinitions() async throws {
        var connection = connection(on: kafka, SQLRights(user: nil))
        connection.session.settings.dialect = settings.isHeadless ? .ksqlDB : .postgres
        do {
            try await connection.start(with: definitions) { output in
                if case .message(let text) = output { log(.info, text.printable) }
                if case .warning(let text) = output { log(.warn, text.printable) }
            }
        } catch let refusal as RegistryError {
            throw BadFile(description: "\(settings.queriesFile ?? ""): \(refusal.message)")
        } catch  where error is SQLError || (error as? EventLogError)?.kind == .invalidArgument {
            throw BadFile(description: "\(settings.queriesFile ?? ""): \(error)")
        }
    }

    private func runQueries(started: () -> Void) async throws {
        defer { isRunning.withLock { $0 = false } }
        try await runner.run(until: .cancelled) {
            isRunning.withLock { $0 = true }
            started()
        }
    }

    /// Call it after `run` and the last request have ended.
    func close() async {
        await copies.close()
        try? await kafka.close()
    }

    // MARK: Metrics

    /// They need no login, so they name no query.
    var metrics: [GatewayMetric] {
        let now = totals.withLock { totals in
            let before = exchange(&totals.seen, with: runner.statuses.map(\.status))
            for status in totals.seen {
                let old = before.first { $0.job == status.job }
                totals.deadLetters += max(status.deadLetters - (old?.deadLetters ?? 0), 0)
                totals.lateRecords += max(status.lateRecords - (old?.lateRecords ?? 0), 0)
            }
            return totals
        }
        func metric(_ name: String, _ help: String, _ value: Int) -> GatewayMetric {
            GatewayMetric(
                name: "apus_sql_\(name)", help: help, isCounter: name.hasSuffix("_total"),
                samples: [([:], .signed(Int64(value)))])
        }
        return [
            GatewayMetric(
                name: "apus_sql_queries",
                help: "Persistent queries by their state on this instance.", isCounter: false,
                samples: QueryStatus.State.allCases.map { state in
                    (
                        ["state": state.rawValue],
                        .signed(Int64(now.seen.count { $0.state == state }))
                    )
                }),
            metric(
                "up",
                "0 while SQL starts, and while its catalog cannot be read or has lost queries.",
                isWorking ? 1 : 0
            ),
            metric("transient_queries", "Push and pull queries under way.", transientQueries.inUse),
            metric(
                "transient_warnings_total",
                "Warnings of push and pull queries, such as of skipped records.",
                transientWarnings.withLock { $0 }),
            metric(
                "dead_letters_total", "Records that persistent queries have set aside.",
                now.deadLetters),
            metric(
                "late_records_total", "Records that came after their grace period.", now.lateRecords
            ),
        ]
    }
}
