internal import ApusClient
internal import ApusConnectData
internal import ApusConnectors
internal import ApusEvents
internal import ApusEventsClient
internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// The gateway as one of the instances that run a catalog's connectors, on a client of its own. Callable from any thread.
///
/// States: *starting*, until the instance has reported and read the catalog; *running*. `close` must be called.
final class ConnectWorker: Sendable {
    let id: String
    let kafka: Kafka
    let cluster: ConnectCluster
    let instance: ConnectInstance
    private let log: any LogSink
    private let isRunning = Mutex(false)

    /// - Parameter endpoint: that of its first listener.
    init(_ all: GatewaySettings, endpoint: Endpoint, world: World) throws {
        let settings = all.connect
        log = world.log
        id = settings.workerID ?? Self.defaultID(endpoint)
        kafka = try Kafka(KafkaSettings(forConnectors: all.kafkaProperties), world: world)
        // The log has no instance name. With one it would stay in a stopped connector's group, which would hold up a
        // takeover and a change of offsets.
        let events = kafka.log
        var host = ConnectHost(runtime: events.backend.runtime, variables: settings.environment)
        host.confinement = settings.confinement
        host.defaults = settings.converters
        host.catalog = settings.catalog
        host.isReserved = { [schemas = all.topic, sql = all.sql.catalog] topic in
            [schemas, "_schemas", "__consumer_offsets", "__transaction_state"].contains(topic)
                || ["-catalog", "-status"].contains { end in
                    topic == sql + end
                        || topic.hasPrefix(SQLSettings.defaultCatalog) && topic.hasSuffix(end)
                }
        }
        cluster = try ConnectCluster(
            events, host: host, limit: settings.maximumConnectors, keys: settings.encryptionKeys)
        instance = try ConnectInstance(cluster, name: id) { world.log($0, $1.printable) }
        let trial = ConnectorPlan(
            ConnectSettings([("connector.class", "FileStreamSink")]), host: host)
        for (name, text) in trial.problems where name.contains(".converter") {
            log(
                .warn,
                "connect.\(name): \(text); connectors must name a converter of their own".printable)
        }
    }

    /// Other machines have the same loopback and wildcard addresses.
    private static func defaultID(_ endpoint: Endpoint) -> String {
        let isCommon = ["0.0.0.0", "::", "127.0.0.1", "::1", "localhost"].contains(endpoint.host)
        var host = endpoint.host
        if isCommon || endpoint.isLoopback, let machine = PosixProcess.hostName() {
            // Workers on one machine may have the same port at 127.0.0.2 and 127.0.0.3.
            host = isCommon ? machine : "\(machine)-\(host)"
        }
        return "\(Endpoint(host: host, port: endpoint.port))"
    }

    var hasStarted: Bool { isRunning.withLock { $0 } }
    var isWorking: Bool { hasStarted && instance.problem == nil }

    /// Runs the connectors until its task is cancelled.
    ///
    /// - Parameter started: called at most once.
    func run(started: @escaping @Sendable () -> Void) async {
        let stalls = Task { [events = kafka.events, log] in
            for await event in events where event.kind == .stalled {
                log(.warn, event.message.printable)
            }
        }
        defer { stalls.cancel() }
        var backoff = Backoff(250...5000)
        var lastProblem = ""
        var announce = Optional(started)
        while !Task.isCancelled {
            do {
                defer { isRunning.withLock { $0 = false } }
                try await instance.run {
                    isRunning.withLock { $0 = true }
                    announce.take()?()
                }
            } catch {
                if !Task.isCancelled, exchange(&lastProblem, with: "\(error)") != "\(error)" {
                    log(.warn, "cannot start connectors, and keeps trying: \(error)")
                }
            }
            await kafka.cluster.pause(milliseconds: backoff.next())
        }
    }

    /// Call it after `run` and the last request have ended, or to end commits that the cluster does not answer.
    func close() async { try? await kafka.close() }

    /// They need no login, so they name no connector.
    var metrics: [GatewayMetric] {
        let statuses = instance.statuses
        let totals = instance.totals
        func metric(_ name: String, _ help: String, _ value: some BinaryInteger) -> GatewayMetric {
            GatewayMetric(
                name: "apus_connect_\(name)", help: help, isCounter: name.hasSuffix("_total"),
                samples: [([:], .signed(Int64(value)))])
        }
        let retained =
            statuses.filter { $0.state != .standby }.compactMap(\.retainedBytes)
            + instance.idleRetainedBytes.values
        return [
            GatewayMetric(
                name: "apus_connect_connectors",
                help: "Connectors that are not paused or stopped, by their state on this instance.",
                isCounter: false,
                samples: ConnectorStatus.State.allCases.map { state in
                    (
                        ["state": state.rawValue],
                        .signed(Int64(statuses.count { $0.state == state }))
                    )
                }),
            metric(
                "up",
                "0 while connectors start, and while their catalog cannot be read or has lost some.",
                isWorking && !instance.hasLostConnectors ? 1 : 0),
            metric(
                "unencrypted", "Connectors whose secrets lie in their topic without encryption.",
                instance.exposedConnectors),
            metric("records_total", "Records that connectors have committed.", totals.records),
            metric(
                "set_aside_records_total", "Bad records that connectors have set aside.",
                totals.setAside),
            metric(
                "retained_bytes", "The most that a database keeps of its log for one connector.",
                retained.max() ?? 0),
        ]
    }
}
