internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSecurity

extension ConfigurationLoader {
    /// Each listener has what its protocol needs, and nodes can reach each other.
    mutating func checkSecurity(_ addresses: BrokerAddresses) {
        let listeners =
            addresses.listeners + addresses.controllerListeners
            + [addresses.metricsListener, addresses.console].compactMap { $0 }
        let peers = addresses.peerListeners
        checkListenerSettings(addresses, own: listeners.map(\.name) + peers.map(\.name))
        // Whatever else is wrong with such a node's logins follows from this.
        if let (key, listener) = kerberosSetting(listeners, addresses) {
            return refuse(
                key,
                because: "Kerberos is not supported, and \(key) asks for GSSAPI on listener "
                    + "\(listener): use SCRAM, PLAIN, OAUTHBEARER or client certificates")
        }
        for listener in listeners {
            let kind = addresses.securityProtocol(of: listener.name)
            if kind.isEncrypted { checkCertificate(of: listener, kind) }
            guard kind.asksForLogin else { continue }
            checkMechanisms(of: listener, kind)
            if addresses.controllerListeners.contains(where: { $0.name == listener.name }) {
                checkNoScram(on: listener.name)
            }
        }
        for peer in peers where addresses.securityProtocol(of: peer.name).asksForLogin {
            checkLogin(at: peer, isOwn: listeners.contains { $0.name == peer.name })
        }
        let (user, password) = ("sasl.scram.initial.user", "sasl.scram.initial.password")
        if isSet(user) != isSet(password) {
            refuse(user, password, because: "\(user) and \(password) must be set together")
        }
        for user in ConfigurationText.list(values.string("super.users"), separator: ";")
        where !user.isEmpty && Principal(user) == nil {
            refuse("super.users", because: "super.users: \"\(user)\" is not of the form User:name")
        }
    }

    /// The first setting by which clients or nodes would log in with Kerberos, and where.
    private func kerberosSetting(
        _ listeners: [ListenerAddress], _ addresses: BrokerAddresses
    ) -> (key: String, listener: String)? {
        let (kerberos, general) = (ConfigurationKey.kerberos, "sasl.enabled.mechanisms")
        for name in listeners.map(\.name)
        where addresses.securityProtocol(of: name).asksForLogin
            && mechanisms(of: name).contains(kerberos)
        {
            let own = ListenerSetting.name(general, of: name)
            return (isSet(own) ? own : general, name)
        }
        return addresses.peerListeners.first { peer in
            addresses.securityProtocol(of: peer.name).asksForLogin
                && values.optionalText(peer.mechanismKey) == kerberos
        }.map { ($0.mechanismKey, $0.name) }
    }

    private func mechanisms(of listener: String) -> [String] {
        ConfigurationText.list(values.text("sasl.enabled.mechanisms", of: listener) ?? "")
    }

    private static let noScram =
        "controllers cannot use SCRAM, because elections happen before the metadata with its "
        + "credentials is available. Use mutual TLS, or PLAIN over TLS"

    private mutating func checkNoScram(on listener: String) {
        guard mechanisms(of: listener).contains(where: { ScramMechanism(name: $0) != nil }) else {
            return
        }
        let key = ListenerSetting.name("sasl.enabled.mechanisms", of: listener)
        refuse(key, "sasl.enabled.mechanisms", because: "\(Self.noScram): \(key)=PLAIN")
    }

    /// - Parameter isOwn: this node has that listener, too.
    private mutating func checkLogin(at peer: PeerListener, isOwn: Bool) {
        let key = peer.mechanismKey
        guard let mechanism = values.optionalText(key) else {
            return refuse(
                key,
                because:
                    "nodes authenticate on listener \(peer.name): set their mechanism in \(key)")
        }
        if key == "sasl.mechanism.controller.protocol", ScramMechanism(name: mechanism) != nil {
            refuse(key, because: "\(Self.noScram): \(key)=PLAIN")
        } else if isOwn, !mechanisms(of: peer.name).contains(mechanism) {
            refuse(
                key,
                because:
                    "\(key)=\(mechanism) is not among the sasl.enabled.mechanisms of listener \(peer.name)"
            )
        }
    }

    private mutating func checkCertificate(of listener: ListenerAddress, _ kind: SecurityProtocol) {
        func isSet(_ setting: String) -> Bool { values.text(setting, of: listener.name) != nil }
        if isSet("ssl.keystore.location") { return }
        if isSet("ssl.keystore.certificate.chain"), isSet("ssl.keystore.key") { return }
        refuse(
            "listeners", "ssl.keystore.location",
            because: "listeners: \(listener) uses \(kind.name) and has no certificate: set "
                + "ssl.keystore.location to a PEM file with the certificate and its private key")
    }

    private mutating func checkMechanisms(of listener: ListenerAddress, _ kind: SecurityProtocol) {
        let key = "sasl.enabled.mechanisms"
        let mechanisms = mechanisms(of: listener.name)
        if mechanisms.isEmpty {
            refuse(
                key, "listeners",
                because: "listeners: \(listener) uses \(kind.name), but \(key) names no mechanism, "
                    + "and Kafka's default, Kerberos, is not supported"
            )
        }
        let keys = "sasl.oauthbearer.jwks.endpoint.url"
        if mechanisms.contains("OAUTHBEARER"),
            values.text(keys, of: listener.name, for: "OAUTHBEARER") == nil
        {
            refuse(
                keys, key,
                because:
                    "OAUTHBEARER on \(listener.name) accepts only signed tokens: set \(keys) to the issuer's keys"
            )
        }
        guard mechanisms.contains("PLAIN") else { return }
        let login = "sasl.jaas.config"
        guard let text = values.text(login, of: listener.name, for: "PLAIN") else {
            refuse(login, because: "\(login): the users of PLAIN are expected for \(listener.name)")
            return
        }
        do throws(LoginRefused) { _ = try LoginModule(text) } catch {
            refuse(login, because: "\(login) for \(listener.name): \(error)")
        }
    }
}
