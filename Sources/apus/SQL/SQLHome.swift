internal import ApusCatalogs
internal import ApusClient
internal import ApusEventsClient
internal import ApusEventsSQL
internal import ApusPrimitives
internal import LogCore

/// The cluster or the store that has the catalog. A store is only read until a statement writes. Used by one task.
final class SQLHome {
    var instance: String?
    var stateDirectory: String?
    private let path: String?
    private let options: SQLQueryOptions
    private let session: ClusterSession
    private var kafka: Kafka?
    private var store: LogStore?
    private var opened: CatalogLog?
    /// From other threads. The session's output belongs to its task.
    private let warnings = AsyncStream<String>.makeStream(bufferingPolicy: .bufferingNewest(1000))

    init(store: String?, _ options: SQLQueryOptions, _ session: ClusterSession) {
        (path, self.options, self.session) = (store, options, session)
    }

    nonisolated(nonsending) func catalogLog(writes: Bool) async throws -> CatalogLog {
        if let opened, !writes || kafka != nil || store != nil { return opened }
        let opened = try CatalogLog(await open(writes: writes), options)
        self.opened = opened
        return opened
    }

    private nonisolated(nonsending) func open(writes: Bool) async throws -> CatalogLog.Home {
        guard let path else {
            // The cluster has checked the settings for connecting, and the file may be the registry's too.
            let known = session.clientSettings.filter {
                (try? KafkaSettings(properties: [$0: $1])) != nil
            }
            var settings = try KafkaSettings(properties: known)
            settings.closeTimeout = .seconds(5)
            let kafka = Kafka(session.cluster, settings: settings)
            var log = kafka.log
            (self.kafka, log.instance, log.stateDirectory) = (kafka, instance, stateDirectory)
            return .log(log)
        }
        guard writes else { return .readOnly(try await ReadOnlyStore.open(path)) }
        var settings = LogStore.Options()
        settings.onMessage = { [warn = warnings.continuation] level, line in
            if level != .info { warn.yield(line) }
        }
        let store = try await LogStore.open(path, options: settings)
        self.store = store
        return .log(store.log)
    }

    /// Runs the catalog's queries until the stop point or a signal.
    nonisolated(nonsending) func runQueries(until stop: StopPoint) async throws -> ExitCode {
        let (catalogLog, warn, request) = (
            try await catalogLog(writes: true), warnings.continuation, session.shell.stop
        )
        let (ids, runner) = (
            try await catalogLog.catalog().queries.map(\.id),
            try QueryRunner(catalogLog) { warn.yield($0) }
        )
        session.note(
            ids.isEmpty
                ? "the catalog has no persistent query yet"
                : "running \(ids.joined(separator: ", "))")
        let running = Task {
            defer { warn.finish() }
            try await runner.run(until: stop)
        }
        let watching = Task {
            while !request.isMade { try await Task.sleep(for: .milliseconds(100)) }
            running.cancel()
        }
        let listening = (kafka?.events).map { events in
            Task {
                for await event in events where event.level >= .warning {
                    warn.yield(event.message)
                }
            }
        }
        defer {
            watching.cancel()
            listening?.cancel()
        }
        for await warning in warnings.stream { session.note("warning: \(warning)") }
        do { try await running.value } catch  where request.isMade {
            session.note("stopped")
            return stop == .end ? .failed : .success
        }
        return .success
    }

    nonisolated(nonsending) func close() async throws {
        // Each record has been waited for.
        try? await kafka?.close()
        try await store?.close()
    }
}
