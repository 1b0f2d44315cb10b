internal import ApusAudit
internal import ApusClient
internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives

/// The gateway's listeners, with their TLS, logins and limits. Callable from any thread.
///
/// States: *serving*, from its creation; *stopped*.
final class GatewayServer: Sendable {
    struct Misconfigured: Error, CustomStringConvertible { let description: String }

    /// How long requests that are under way may take at a stop.
    private static let stopMilliseconds: Int64 = 10_000
    /// And the last audit events.
    private static let lastReportMilliseconds: Int64 = 1000
    /// How many of the longest bodies may be in memory at once.
    private static let bodyCount = 16

    let registryEndpoints: [Endpoint]
    let recordsEndpoints: [Endpoint]
    let sqlEndpoints: [Endpoint]
    let connectEndpoints: [Endpoint]
    /// Nil if connectors are off. The server's owner runs it.
    let connect: ConnectWorker?
    /// Nil if SQL is off. The server's owner runs it.
    let sql: SQLInstance?
    private let listeners: [any Listener]
    private let serving: Serving
    private let tls: TLSContext?
    private let cluster: Cluster
    private let watchers = TaskSet(on: nil)
    private let reporter: AuditReporter
    private let reporting = TaskSet(on: nil)

    /// Binds all listeners, and then accepts connections.
    init(
        settings: GatewaySettings, kafka: Kafka, registry: Registry?, routes: RegistryRoutes?,
        status: StatusRoutes, network: any Network, world: World
    ) throws {
        let wanted: [(part: Arrival.Part, listener: GatewayListener)] =
            settings.registry.map { (.registry, $0) } + settings.records.map { (.records, $0) }
            + settings.sql.listeners.map { (.sql, $0) }
            + settings.connect.listeners.map { (.connect, $0) }
        let isEncrypted = wanted.contains { $0.listener.isEncrypted }
        let tlsSettings = isEncrypted ? try Self.tlsSettings(settings, world.files) : nil
        try Self.checkLogins(
            settings, kafka, takesCertificates: tlsSettings?.takesCertificates == true)
        let certificates = try tlsSettings.map { try ReloadingTLS($0, name: "TLS of https") }
        tls = certificates?.context
        let named = settings.usesRemoteRegistry ? try RemoteRegistry(settings) : nil
        let audit = AuditTrail(
            node: nil, clock: world.clock, loop: network.loops[0], log: world.log)
        let serving = try Self.serving(
            settings, kafka, registry, routes, status, named, audit, world)

        var bound: [any Listener] = []
        func endpoints(of part: Arrival.Part, plainOnly: Bool = false) -> [Endpoint] {
            zip(wanted, bound).filter {
                $0.0.part == part && !(plainOnly && $0.0.listener.isEncrypted)
            }
            .map(\.1.endpoint)
        }
        var forSQL = settings
        do {
            for (part, listener) in wanted {
                var options = ListenerOptions()
                options.connection.framing = .none
                // Longer than load balancers keep an unused connection, so that they close it first.
                options.connection.idleMilliseconds = 120_000
                options.connection.tls = listener.isEncrypted ? tls : nil
                bound.append(
                    try network.bind(to: listener.endpoint, name: part.rawValue, options: options))
            }
            connect = try endpoints(of: .connect).first.map {
                try ConnectWorker(settings, endpoint: $0, world: world)
            }
            forSQL.sql.connectURL =
                settings.sql.connectURL ?? endpoints(of: .connect, plainOnly: true).first?.ownURL
            let plain = endpoints(of: .registry, plainOnly: true).first
            sql =
                settings.sql.isOn
                ? try SQLInstance(forSQL, ownRegistry: plain, world: world) : nil
        } catch {
            for listener in bound { listener.close() }
            throw error
        }
        registryEndpoints = endpoints(of: .registry)
        recordsEndpoints = endpoints(of: .records)
        sqlEndpoints = endpoints(of: .sql)
        connectEndpoints = endpoints(of: .connect)
        (listeners, self.serving, cluster) = (bound, serving, kafka.cluster)
        reporter = AuditReporter(
            audit, to: cluster,
            topic: settings.hasRegistry ? settings.topic : settings.connect.catalog, log: world.log)
        reporting.start { [reporter] in await reporter.run() }

        if let rights = serving.admission.rights { watchers.start { await rights.follow() } }
        watchers.start {
            guard let certificates else { return }
            while !Task.isCancelled {
                await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
                certificates.reload(log: world.log) { try Self.tlsSettings(settings, world.files) }
            }
        }
        status.watch(sql)
        status.watch(connect)
        status.watch(serving.admission.rights)
        let sqlRoutes = sql.map {
            SQLRoutes($0, forSQL, serving.admission, world) { status.isClusterReachable }
        }
        let connectRoutes = connect.map {
            ConnectRoutes($0, settings, world) { status.isClusterReachable }
        }
        for (listener, part) in zip(bound, wanted.map(\.part)) {
            let sources = SourceRules(
                settings, at: listener.endpoint, needsLogin: serving.admission.needsLogin(for: part)
            )
            let service = GatewayService(
                part: part, sources: sources, serving: serving, sql: part == .sql ? sqlRoutes : nil,
                connect: part == .connect ? connectRoutes : nil)
            listener.accept { HTTPConnection($0, service: service, clock: serving.clock) }
        }
    }

    private static func serving(
        _ settings: GatewaySettings, _ kafka: Kafka, _ registry: Registry?,
        _ routes: RegistryRoutes?,
        _ status: StatusRoutes, _ named: RemoteRegistry?, _ audit: AuditTrail, _ world: World
    ) throws -> Serving {
        let schemas: (any RecordSchemas)? = named ?? registry
        let admission = try Admission(settings, beside: kafka, world: world)
        let meters = ServingMeters()
        let parsing = ParsingMemory(limit: settings.maximumParsedBytes, clock: world.clock)
        let bodies = Allowance(settings.maximumBodyBytes * bodyCount, exhausted: .busy)
        let recordRoutes = RecordRoutes(
            registry: schemas, schemasTopic: settings.topic, connect: settings.connect,
            bodyLimit: settings.maximumBodyBytes,
            bodies: bodies, parsing: parsing, admission: admission, meters: meters,
            random: world.random, warnings: DataWarnings(world.log))
        let full = RegistryError(
            50302, "All \(settings.maximumStreams) streams of this gateway are in use. Try again.")
        return Serving(
            admission: admission, status: status, registry: registry, registryRoutes: routes,
            recordRoutes: recordRoutes, meters: meters, audit: audit, clock: world.clock,
            bodyLimit: settings.maximumBodyBytes,
            bodies: bodies,
            registryParsing: ParsingMemory(
                limit: settings.maximumParsedBytes / 4, clock: world.clock),
            // A place is given back a moment after its response, when the next request may have come.
            requests: Allowance(settings.maximumConnections * 2 + 64, exhausted: .busy),
            streams: Allowance(settings.maximumStreams, exhausted: full))
    }

    private static func tlsSettings(
        _ settings: GatewaySettings, _ files: any FileSystem
    ) throws -> TLSSettings {
        var tls = try TLSSettings(isServer: true, files: files) { settings.tls[$0] }
        guard tls.identity != nil else {
            throw Misconfigured(description: "an https listener needs ssl.keystore.location")
        }
        switch settings.tls["ssl.client.auth"]?.lowercased() ?? "none" {
        case "none", "false": break
        case "requested": tls.clientCertificate = .requested
        case "required", "true": tls.clientCertificate = .required
        default:
            throw Misconfigured(description: "ssl.client.auth must be none, requested or required")
        }
        // The system's authorities give a certificate to anybody.
        guard !tls.takesCertificates || tls.trusted != nil else {
            throw Misconfigured(description: "ssl.client.auth needs ssl.truststore.location")
        }
        return tls
    }

    private static func checkLogins(
        _ settings: GatewaySettings, _ kafka: Kafka, takesCertificates: Bool
    ) throws {
        if settings.authentication == .login, kafka.mechanism == nil, !takesCertificates {
            throw Misconfigured(
                description:
                    "brokers check the logins, so bootstrap.servers must be a SASL listener: "
                    + "set security.protocol to SASL_SSL or SASL_PLAINTEXT, with the gateway's own login"
            )
        }
        let (logsIn, followsRights) = (kafka.mechanism != nil, settings.authentication == .login)
        if settings.sql.isOn || settings.connect.isOn,
            logsIn || followsRights || settings.hasClientCertificate,
            !(logsIn && followsRights)
        {
            let (work, callers) =
                settings.sql.isOn ? ("persistent queries", "SQL's") : ("connectors", "their")
            throw Misconfigured(
                description:
                    "\(work) run as the gateway, so it has to check the rights of \(callers) callers: "
                    + "set authentication.method to BASIC, and name a SASL listener in bootstrap.servers"
            )
        }
        guard settings.authentication == nil else { return }
        // A gateway that logs in itself always asks the callers of the records' routes to log in. But
        // those routes also read and register schemas, and nobody would check the rights for that.
        let hasSchemas = !settings.registry.isEmpty || settings.recordsUseSchemas
        let open =
            settings.registry + (kafka.mechanism == nil || hasSchemas ? settings.records : [])
            + settings.sql.listeners + settings.connect.listeners
        for endpoint in open.map(\.endpoint)
        where endpoint.host != "localhost" && !NumericAddress.isLoopback(endpoint.host) {
            let gap =
                kafka.mechanism == nil || settings.registry.contains { $0.endpoint == endpoint }
                ? "no login is needed there" : "every user could change every subject there"
            throw Misconfigured(
                description: "other machines can reach \(endpoint), and \(gap): "
                    + "set authentication.method to BASIC, or to NONE to allow that")
        }
    }

    var metrics: [GatewayMetric] {
        let all =
            serving.meters.metrics(
                logins: serving.admission.logins, streams: serving.streams.inUse)
            + (sql?.metrics ?? []) + (connect?.metrics ?? [])
        guard let end = tls?.certificateEnd else { return all }
        let expiry = GatewayMetric(
            name: "apus_gateway_certificate_expiry_timestamp_seconds",
            help: "When the certificate of the https listeners expires.", isCounter: false,
            samples: [([:], .signed(end.rawValue / 1000))])
        return all + [expiry]
    }

    /// Accepts no more connections, ends the streams, waits a moment for other requests, and closes the users'
    /// clients. Call it before the gateway's own client is closed.
    func stop() async {
        for listener in listeners { listener.close() }
        await serving.streamTasks.close()
        await wait(for: serving.requestTasks, milliseconds: Self.stopMilliseconds)
        await watchers.close()
        await serving.admission.close()
        serving.audit.endPeriod()
        reporter.finish()
        await wait(for: reporting, milliseconds: Self.lastReportMilliseconds)
    }

    /// Cancels those that have not ended by then.
    private func wait(for tasks: TaskSet, milliseconds: Int64) async {
        let impatience = Task { [cluster] in
            await cluster.pause(milliseconds: milliseconds)
            await tasks.close()
        }
        await tasks.wait()
        impatience.cancel()
        await impatience.value
    }
}

extension Endpoint {
    /// The URL at which this process reaches a plain listener of its own.
    fileprivate var ownURL: String {
        "http://\(Endpoint(host: ["0.0.0.0": "127.0.0.1", "::": "::1"][host] ?? host, port: port))"
    }
}

extension TLSSettings {
    fileprivate var takesCertificates: Bool { clientCertificate != .none }
}
