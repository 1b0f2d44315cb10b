internal import ApusConsole
internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// Lets the console ask this broker and the others, with the rights of whoever looks at it.
///
/// A request for this broker goes through its router. One for another is restricted here, and then sent in this node's name.
final class BrokerConsole: ConsoleBackend {
    /// How long another broker may take, in milliseconds.
    private static let patience: Int64 = 10_000

    private let view: CurrentView
    private let router: RequestRouter
    private let security: NodeSecurity
    private let peers: PeerDirectory
    private let world: World

    private init(
        _ view: CurrentView, _ router: RequestRouter, _ security: NodeSecurity,
        _ network: any Network, _ world: World
    ) {
        self.view = view
        self.router = router
        self.security = security
        self.world = world
        peers = PeerDirectory(
            view: view, listener: view.now.settings.interBrokerListenerName,
            network: security.brokers(over: network), loop: network.loops[0],
            clientID: "apus-console")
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

    func checkLogin(user: String, password: Secret) -> Bool {
        security.knows(user, password, users: view)
    }

    func revision(of user: String) -> [Bytes] {
        ScramMechanism.allCases.compactMap {
            view.now.image.scramCredential(of: user, mechanism: $0.rawValue)?.storedKey
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?, as user: String?,
        from address: String, answer: @escaping @Sendable (Request.Response?) -> Void
    ) {
        let head = RequestHead(
            apiKey: Request.apiKey, version: version, correlationID: 0, clientID: "apus-console",
            principal: user.map { Principal(user: $0) } ?? .anonymous)
        guard let broker, broker != view.now.settings.nodeID else {
            return serve(request, head, from: address, answer)
        }
        guard let request = request as? any GuardedRequest else { return answer(nil) }
        relay(request, head, from: address, to: broker) { answer($0 as? Request.Response) }
    }

    private func serve<Request: RequestMessage>(
        _ request: Request, _ head: RequestHead, from address: String,
        _ answer: @escaping @Sendable (Request.Response?) -> Void
    ) {
        guard
            let frame = request.frame(
                version: head.version, correlationID: 0, clientID: "apus-console"
            ).flatMap(Self.content)
        else { return answer(nil) }
        let connection = LocalConnection(
            id: world.random.next(), on: peers.loop, from: address,
            listener: view.now.settings.interBrokerListenerName
        ) { [world] payloads in
            let isTaken = world.background.submit(to: .requests) {
                var reader = ByteReader(Self.content(payloads) ?? .empty)
                let header = try? ResponseHeader(
                    from: &reader, apiKey: head.apiKey, apiVersion: head.version)
                answer(
                    header == nil
                        ? nil : try? Request.Response(from: &reader, version: head.version))
            }
            if !isTaken { answer(nil) }
        }
        peers.loop.execute { [router] in router.serve(frame, on: connection, as: head.principal) }
    }

    /// A frame without its length, in one piece. Reads the records in it from their files.
    private static func content(_ payloads: [Payload]) -> Bytes? {
        var queue = WriteQueue()
        queue.append(payloads)
        guard let frame = try? queue.take(upTo: queue.count), frame.count >= 4 else { return nil }
        return frame.slice(4..<frame.count)
    }

    private func relay(
        _ request: some GuardedRequest, _ head: RequestHead, from address: String,
        to broker: BrokerID, _ answer: @escaping @Sendable ((any ResponseMessage)?) -> Void
    ) {
        var request = request
        let verdict = router.rules.access?.judge(head, from: address, at: peers.loop.now) {
            request.restrict(to: $0)
        }
        if case .refused(let response) = verdict { return answer(response) }
        if case .closed = verdict { return answer(nil) }
        peers.loop.execute { [peers, request] in
            guard let link = peers.link(to: broker) else { return answer(nil) }
            link.call(request, within: Self.patience, in: head.version...head.version) { result in
                guard case .success(var response) = result else { return answer(nil) }
                if case .partly(let complete) = verdict { complete(&response) }
                answer(response)
            }
        }
    }
}
