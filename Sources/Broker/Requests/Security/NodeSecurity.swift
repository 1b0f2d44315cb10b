package import ApusAudit
package import ApusConnections
package import ApusCoordination
package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
package import ApusSecurity
package import ApusSettings

/// What a node asks of those who connect, and what it shows to other nodes. Made once, before anything listens.
package final class NodeSecurity: Sendable {
    /// Between two looks at the files of certificates, keys and tokens.
    private static let watchMilliseconds: Int64 = 2000

    private let configuration: BrokerConfiguration
    private let world: World
    private let peerLog: RateLimitedLog
    package let certificates: Certificates
    /// nil with `audit.enable=false`.
    package let auditTrail: AuditTrail?
    /// Connections that have not shown yet who they are: a flood of clients must not push out nodes.
    private let strangers: (ofBroker: NewestConnections, ofController: NewestConnections)
    /// By the names of the listeners that do not speak plain text.
    private let listeners: [String: ListenerSecurity]
    /// By the names of the other nodes' listeners that ask for a login.
    private let logins: [String: NodeLogin]

    /// Reads certificates and keys. Blocks.
    package init(
        _ configuration: BrokerConfiguration, _ world: World, _ network: any Network,
        memory: MemoryShares? = nil
    )
        throws(SecuritySetupError)
    {
        self.configuration = configuration
        self.world = world
        peerLog = RateLimitedLog(world.log)
        // A client can change the log's level, which must not hide what it does next.
        let auditLog = (world.log as? RootLogger)?.sink ?? world.log
        auditTrail =
            configuration.audits
            ? AuditTrail(
                node: configuration.nodeID.rawValue, clock: world.clock, loop: network.loops[0],
                log: auditLog)
            : nil
        strangers = (.init(limit: memory?.strangers ?? 4096), .init(limit: 256))
        let (values, addresses) = (configuration.layers.values, configuration.addresses)
        let own = (addresses.listeners + addresses.controllerListeners).map(\.name)
        certificates = try Certificates(configuration.tlsSides, values, world)
        var (listeners, logins) = ([String: ListenerSecurity](), [String: NodeLogin]())
        for name in own where addresses.securityProtocol(of: name) != .plaintext {
            do {
                listeners[name] =
                    addresses.securityProtocol(of: name).asksForLogin
                    ? .login(try LoginRules(of: name, values, world, network))
                    : .certificate(
                        try PrincipalMapping(
                            values.text("ssl.principal.mapping.rules", of: name) ?? ""))
            } catch { throw SecuritySetupError("listener \(name): \(error)") }
        }
        for peer in addresses.peerListeners
        where addresses.securityProtocol(of: peer.name).asksForLogin {
            do { logins[peer.name] = try NodeLogin(at: peer, values, world, network) } catch {
                throw SecuritySetupError(
                    "this node cannot log in at listener \(peer.name) of others: \(error)")
            }
        }
        (self.listeners, self.logins) = (listeners, logins)
    }

    /// The way to the other brokers.
    package func brokers(over network: any Network) -> PeerNetwork {
        peers(at: configuration.interBrokerListenerName, network)
    }

    /// The way to the controllers.
    package func controllers(over network: any Network) -> PeerNetwork {
        var controllers = peers(at: configuration.quorum.listenerName, network)
        controllers.routesToBroker = { [self] in routes(to: $0, over: network) }
        return controllers
    }

    /// A node that is a broker too uses the inter-broker listener. A controller has no settings for that.
    /// It uses listeners with its own listener's security protocol and credentials, or plain-text ones.
    private func routes(to all: [PeerNetwork.BrokerListener], over network: any Network)
        -> [PeerNetwork.Route]
    {
        let (name, own) = (configuration.interBrokerListenerName, configuration.quorum.listenerName)
        return (all.filter { $0.name == name } + all.filter { $0.name != name }).compactMap {
            listener -> PeerNetwork.Route? in
            let endpoint = listener.endpoint
            if configuration.roles.contains(.broker) {
                guard listener.name == name else { return nil }
                return .init(endpoint: endpoint, network: brokers(over: network))
            }
            let spoken = listener.securityProtocol
            if spoken == configuration.addresses.securityProtocol(of: own) {
                return .init(endpoint: endpoint, network: peers(at: own, network))
            }
            let plain = PeerNetwork(
                sockets: network, tls: nil, credentials: nil, random: world.random, log: peerLog)
            return spoken == .plaintext ? .init(endpoint: endpoint, network: plain) : nil
        }
    }

    private func peers(at listener: String, _ network: any Network) -> PeerNetwork {
        PeerNetwork(
            sockets: network, tls: certificates.context(of: listener, isServer: false),
            credentials: logins[listener]?.credentials, random: world.random, log: peerLog)
    }

    /// What takes the frames of a new connection: a session that knows who the client is, and gives them to the router.
    ///
    /// - Parameter users: where the credentials of SCRAM are; nil on listeners of controllers.
    package func handler(
        of connection: any Connection, _ router: RequestRouter, users: CurrentView? = nil
    )
        -> any ConnectionHandler
    {
        guard let security = listeners[connection.listenerName] else {
            return AnonymousSession(router)
        }
        return ClientSession(
            router, security, users: users,
            among: users == nil ? strangers.ofController : strangers.ofBroker, on: connection)
    }

    /// Whether that would log in on some listener for clients. Takes milliseconds.
    package func knows(_ user: String, _ password: Secret, users: CurrentView) -> Bool {
        func logsIn(_ mechanism: String, _ rules: LoginRules) throws(LoginRefused) -> Bool {
            guard var server = Login(mechanism, rules, users: users) else { return false }
            var client = try ClientLogin(
                ClientCredentials(mechanism: mechanism, user: user, password: password),
                random: world.random)
            var message = client.first
            while case .goesOn(let challenge) = try server.take(message, at: world.clock.wall()) {
                guard case .send(let next) = try client.take(challenge) else { return false }
                message = next
            }
            return true
        }
        return configuration.listeners.compactMap { listeners[$0.name]?.login }.contains { rules in
            !rules.needsCertificate
                && rules.mechanisms.contains { (try? logsIn($0, rules)) == true }
        }
    }

    /// nil where everybody may do everything.
    ///
    /// - Parameter image: returns nil until the access rules are loaded.
    package func accessGuard(_ image: @escaping @Sendable () -> MetadataImage?) -> AccessGuard? {
        configuration.accessPolicy.map {
            AccessGuard(
                policy: $0, image: image, denials: DenialLog(world.log, trail: auditTrail),
                nodePrincipal: principalOfBrokers)
        }
    }

    /// For the listeners of this node's broker, or of its controller. nil with `audit.enable=false`.
    ///
    /// - Parameter broker: nil for the controller.
    package func requestAudit(
        of broker: (view: CurrentView, coordinators: Coordinators)?,
        _ image: @escaping @Sendable () -> MetadataImage
    ) -> RequestAudit? {
        let state = broker.map { view, coordinators in
            RequestAudit.BrokerState(view: view) { request, image in
                guard let offsets = EarlierOffsets(of: request, in: image, coordinators) else {
                    return nil
                }
                return { offsets.completing($0) }
            }
        }
        return auditTrail.map { RequestAudit($0, of: state, clock: world.clock, image: image) }
    }

    /// With ZooKeeper, Kafka's brokers need not be super users, but here they must elect a leader before
    /// they have the ACLs. This is who this node is to them; nil if a certificate or a token decides that.
    private var principalOfBrokers: Principal? {
        guard configuration.zooKeeper != nil else { return nil }
        let (name, values) = (configuration.quorum.listenerName, configuration.layers.values)
        let kind = configuration.addresses.securityProtocol(of: name)
        guard kind.asksForLogin else {
            let hasCertificates =
                kind.isEncrypted && values.text("ssl.client.auth", of: name) != "none"
            return hasCertificates ? nil : .anonymous
        }
        let peer = configuration.addresses.peerListeners.first { $0.name == name }
        let mechanism = peer.flatMap { values.optionalText($0.mechanismKey) }
        let module = try? LoginModule(
            values.text("sasl.jaas.config", of: name, for: mechanism) ?? "")
        return module?.option("username").map { Principal(user: $0) }
    }

    /// Follows files and settings for as long as the loop runs. Sets no timer where there is nothing to follow.
    package func watch(_ feed: MetadataFeed, on loop: any EventLoop) {
        let issuers = listeners.values.compactMap { $0.login?.issuer }
        let tokens = logins.values.compactMap(\.token)
        if certificates.isEmpty, issuers.isEmpty, tokens.isEmpty { return }
        let look: @Sendable () -> Void = { [self] in
            certificates.reload(feed.image.layers(of: configuration).values)
            for issuer in issuers { issuer.refresh() }
            for token in tokens {
                do { try token.renew() } catch {
                    peerLog.write(.error, at: loop.now, "this node keeps its old token: \(error)")
                }
            }
            watch(feed, on: loop)
        }
        loop.execute { [self] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.watchMilliseconds)) { [self] in
                if !world.background.submit(to: .maintenance, look) { watch(feed, on: loop) }
            }
        }
    }
}

/// Why a listener's certificates or logins cannot be used: a sentence for the operator.
package struct SecuritySetupError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
