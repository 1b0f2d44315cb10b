internal import ApusAudit
internal import ApusConsole
internal import ApusHTTP
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSecurity
internal import ApusSettings
internal import ApusWireProtocol

/// Lets the console ask this broker and the others, with the rights of whoever looks at it.
final class BrokerConsole: ConsoleBackend {
    private let view: CurrentView
    private let requests: LocalRequests
    private let security: NodeSecurity

    private init(
        _ view: CurrentView, _ router: RequestRouter, _ security: NodeSecurity,
        _ network: any Network, _ world: World
    ) {
        self.view = view
        self.security = security
        requests = LocalRequests(view, router, security, network, world, clientID: "apus-console")
    }

    /// Opens `console.listener`, if that is set. The broker does without one that cannot be opened.
    ///
    /// - Parameter router: that of the network's first loop.
    static func open(
        _ view: CurrentView, _ router: RequestRouter, _ security: NodeSecurity,
        _ network: any Network, _ world: World
    ) {
        let configuration = view.now.settings
        guard let address = configuration.addresses.console else { return }
        var settings = ConsoleSettings()
        settings.isWritable = configuration.layers.values.bool("console.write")
        settings.password = configuration.layers.value("console.password").map { Secret($0) }
        settings.needsUserLogin = router.rules.access != nil
        settings.allowedHosts = [address.host] + configuration.advertisedListeners.map(\.host)
        settings.loginFailed = { [trail = security.auditTrail] user, client in
            router.countFailedLogin(of: user.map { Principal(user: $0) })
            trail?.gather(
                .failedLogin(
                    of: user.map { "\(Principal(user: $0))" }, from: client, at: address.name))
        }
        do { settings.registry = try registry(configuration, network, world) } catch {
            world.log(
                .warn, "the console decodes no records: \(error). Check console.schema.registry.*")
        }
        do { settings.sql = try sql(configuration, network, world) } catch {
            world.log(.warn, "the console runs no SQL: \(error). Check console.sql.*")
        }
        let console = Console(
            settings, backend: BrokerConsole(view, router, security, network, world), world: world)
        var options = Console.listenerOptions
        options.connection.tls = security.certificates.context(of: address.name, isServer: true)
        do {
            let listener = try network.listen(
                on: Endpoint(host: address.host, port: address.port), name: address.name,
                options: options,
                makeHandler: console.makeHandler)
            world.log(
                .info,
                "console at \(options.connection.tls == nil ? "http" : "https")://\(listener.endpoint)/"
            )
        } catch {
            world.log(.warn, "no console: \(error). Set console.listener to another address")
        }
    }

    private static func registry(
        _ configuration: BrokerConfiguration, _ network: any Network, _ world: World
    )
        throws -> RegistryRelay?
    {
        let found = try gateway(
            "console.schema.registry.", HTTPClient.Options(), configuration, network, world)
        guard let (url, client) = found else { return nil }
        return try RegistryRelay(url: url) { client.send($0, completion: $1) }
    }

    private static func sql(
        _ configuration: BrokerConfiguration, _ network: any Network, _ world: World
    )
        throws -> SQLRelay?
    {
        let found = try gateway(
            "console.sql.", SQLRelay.clientOptions, configuration, network, world)
        guard let (url, client) = found else { return nil }
        return try SQLRelay(
            url: url, send: { client.send($0, completion: $1) },
            stream: { client.stream($0, to: $1, completion: $2) })
    }

    /// The address and a client for the settings that begin with `prefix`. It blocks to read the trust store.
    private static func gateway(
        _ prefix: String, _ options: HTTPClient.Options, _ configuration: BrokerConfiguration,
        _ network: any Network, _ world: World
    )
        throws -> (url: String, client: HTTPClient)?
    {
        let layers = configuration.layers
        guard let url = layers.values.optionalText(prefix + "url"), !url.isEmpty else { return nil }
        let address = try HTTPAddress(url)
        var options = options
        if address.isEncrypted {
            let store = "ssl.truststore.location"
            let tls = try TLSSettings(isServer: false, files: world.files) {
                $0 == store ? layers.value(prefix + store) : nil
            }
            options.tls = try TLSContext(tls)
        } else if layers.value("authorizer.class.name")?.isEmpty == false,
            address.endpoint.host != "localhost", !NumericAddress.isLoopback(address.endpoint.host)
        {
            world.log(
                .warn,
                "the console sends its users' passwords to \(prefix)url without TLS; use https")
        }
        return (url, HTTPClient(network: network, on: network.loops[0], options: options))
    }

    func checkLogin(user: String, password: Secret) -> Bool {
        security.knows(user, password, users: view)
    }

    func revision(of user: String) -> [Bytes] {
        ScramMechanism.allCases.compactMap {
            view.now.image.scramCredential(of: user, mechanism: $0.rawValue)?.storedKey
        }
    }

    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?, as user: String?,
        from address: String, answer: @escaping @Sendable (Request.Response?) -> Void
    ) {
        requests.ask(request, version: version, of: broker, as: user, from: address, answer: answer)
    }
}
