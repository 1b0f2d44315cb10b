/// Settings of TLS, logins and access. Those of `ofListeners` may stand for one listener alone, as
/// `listener.name.NAME.SETTING`; those of `ofMechanisms` also for one mechanism of it.
extension ConfigurationKey {
    static let securityKeys: [ConfigurationKey] =
        ofListeners + [
            .init(
                "sasl.mechanism.inter.broker.protocol", .string, default: nil,
                limit: .oneOf(mechanisms), .medium,
                "How brokers log in at each other, where their listener asks for it."),
            .init(
                "sasl.mechanism.controller.protocol", .string, default: nil,
                limit: .oneOf(mechanisms), .medium,
                "How nodes log in at controllers, where their listener asks for it. Not by SCRAM."),
            .init(
                "sasl.scram.initial.user", .string, default: nil, .medium,
                "A user of SCRAM that a new cluster begins with; the same on all controllers. Apus' own setting."
            ),
            .init(
                "sasl.scram.initial.password", .password, default: nil, .medium,
                "That user's password. Both count at a cluster's first start only, and may be removed after it."
            ),
            .init(
                "authorizer.class.name", .string, default: "",
                limit: .oneOf(["", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"]),
                .low,
                """
                Set: clients may do what access rules (ACLs) allow them. Java's class name stands for the same \
                rules here. Empty: everybody may do everything.
                """),
            .init(
                "super.users", .string, default: "", .low,
                "Who may do everything, as User:name separated by semicolons."),
            .init(
                "allow.everyone.if.no.acl.found", .boolean, default: "false", .low,
                "Whether everybody may use what no access rule is about."),
            .init(
                "connection.failed.authentication.delay.ms", .int, default: "100",
                limit: .atLeast(0), .low,
                "Milliseconds before a client hears that its login is refused, so that guessing takes its time."
            ),
        ]

    private static let mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]

    private static let ofListeners = tlsKeys + loginKeys + ofMechanisms

    private static let tlsKeys: [ConfigurationKey] = [
        .init(
            "ssl.keystore.location", .string, default: nil, .high,
            """
            The file with this node's certificate, those that vouch for it, and its private key: PEM, or a \
            PKCS#12 store. Which of both it is, its content tells. Read again when it changes.
            """),
        .init(
            "ssl.keystore.type", .string, default: nil, limit: .oneOf(["PEM", "PKCS12", "JKS"]),
            .medium,
            "Told by the file's content. A store in Java's own form is refused, whatever stands here."
        ),
        .init(
            "ssl.keystore.password", .password, default: nil, .high, "That of a PKCS#12 store."),
        .init(
            "ssl.key.password", .password, default: nil, .high,
            "That of an encrypted private key in PEM."),
        .init(
            "ssl.keystore.certificate.chain", .password, default: nil, .high,
            "The certificates themselves, as PEM, in place of a file."),
        .init(
            "ssl.keystore.key", .password, default: nil, .high,
            "The private key to ssl.keystore.certificate.chain, as PEM."),
        .init(
            "ssl.truststore.location", .string, default: nil, .high,
            """
            The file with the authorities that sign clients and nodes: PEM, or a PKCS#12 store. Needed where \
            ssl.client.auth asks for certificates.
            """),
        .init(
            "ssl.truststore.type", .string, default: nil, limit: .oneOf(["PEM", "PKCS12", "JKS"]),
            .medium,
            "Told by the file's content, as ssl.keystore.type."),
        .init(
            "ssl.truststore.password", .password, default: nil, .high, "That of a PKCS#12 store."),
        .init(
            "ssl.truststore.certificates", .password, default: nil, .high,
            "The authorities themselves, as PEM, in place of a file."),
        .init(
            "ssl.client.auth", .string, default: "none",
            limit: .oneOf(["none", "requested", "required"]),
            .medium,
            """
            Whether clients show a certificate of their own. On a listener of protocol SSL its subject is their \
            name in access rules.
            """),
        .init(
            "ssl.enabled.protocols", .list, default: "TLSv1.2,TLSv1.3",
            limit: .elements(["TLSv1.2", "TLSv1.3"]), .medium,
            "The versions of TLS that are spoken."),
        .init(
            "ssl.cipher.suites", .list, default: "", .low,
            "Cipher suites by OpenSSL's names; OpenSSL's choice, if empty."),
        .init(
            "ssl.principal.mapping.rules", .string, default: "DEFAULT", .low,
            "How a certificate's subject becomes a user's name: RULE:pattern/replacement/, or DEFAULT for as it is."
        ),
        .init(
            "ssl.endpoint.identification.algorithm", .string, default: "https",
            limit: .oneOf(["https", "HTTPS", ""]), .low,
            "A node's certificate must name the host at which other nodes reach it. Empty: it need not."
        ),
    ]

    private static let loginKeys: [ConfigurationKey] = [
        .init(
            "sasl.enabled.mechanisms", .list, default: "",
            limit: .elements(mechanisms), .medium,
            "By which mechanisms clients may log in. A listener that asks for logins needs one."),
        .init(
            "sasl.server.max.receive.size", .int, default: "524288", limit: .between(1, 16_777_216),
            .medium,
            "The longest message of a login, in bytes."),
        .init(
            "connections.max.reauth.ms", .long, default: "0", limit: .atLeast(0), .medium,
            "Milliseconds after which a client has to log in again; 0: never."),
    ]

    private static let ofMechanisms: [ConfigurationKey] = [
        .init(
            "sasl.jaas.config", .password, default: nil, .medium,
            """
            The users of PLAIN and their passwords, as Kafka has them: \
            `org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME="PASSWORD" ...;`. Those \
            of SCRAM lie in the cluster's metadata. With `username` and `password` this node logs in at others.
            """),
        .init(
            "sasl.oauthbearer.jwks.endpoint.url", .string, default: nil, .medium,
            "The keys that sign tokens (JWKS): a URL with https, http or file."),
        .init(
            "sasl.oauthbearer.jwks.endpoint.refresh.ms", .long, default: "3600000",
            limit: .atLeast(0), .low,
            "Milliseconds after which the keys are read again; never sooner than after five seconds."
        ),
        .init(
            "sasl.oauthbearer.expected.issuer", .string, default: nil, .low,
            "What a token's `iss` must be; anything, if not set."),
        .init(
            "sasl.oauthbearer.expected.audience", .list, default: nil, .low,
            "A token's `aud` must name one of these. If not set, a token must have no `aud`."),
        .init(
            "sasl.oauthbearer.clock.skew.seconds", .int, default: "30", limit: .atLeast(0), .low,
            "By how much the issuer's clock may differ from this node's."),
        .init(
            "sasl.oauthbearer.sub.claim.name", .string, default: "sub", .low,
            "The claim of a token that is the user's name."),
        .init(
            "sasl.oauthbearer.token.endpoint.url", .string, default: nil, .low,
            "The token with which this node logs in at others, as file:///PATH. Read again when it changes."
        ),
        .init(
            "sasl.server.callback.handler.class", .string, default: nil,
            limit: .oneOf([
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
            ]), .low,
            "Kafka needs this class to check the signatures of tokens. Here they are always checked."
        ),
    ]

    static let listenerPrefix = "listener.name."

    /// Whether the name is that of a setting of this listener, or for a mechanism of it.
    static func isSetting(_ name: String, of listener: String) -> Bool {
        let own = "\(listenerPrefix)\(listener.lowercased())."
        guard name.hasPrefix(own) else { return false }
        let setting = name.dropFirst(own.count)
        return ofListeners.contains { $0.name == setting }
            || mechanisms.contains { mechanism in
                ofMechanisms.contains { "\(mechanism.lowercased()).\($0.name)" == setting }
            }
    }

    /// The general setting to one of a single listener; nil for any other name.
    static func general(of name: String) -> ConfigurationKey? {
        guard name.hasPrefix(listenerPrefix) else { return nil }
        return ofListeners.first { key in
            name.hasSuffix(".\(key.name)")
                && name.utf8.count > listenerPrefix.utf8.count + key.name.utf8.count + 1
        }
    }

    /// A setting of one listener, with the type and range of the general one, which counts where it is not set.
    /// Its stores can be changed while the node runs (KIP-226).
    static func ofListener(_ name: String) -> ConfigurationKey? {
        guard let general = general(of: name) else { return nil }
        let isOfStore = ["ssl.key", "ssl.truststore."].contains(where: general.name.hasPrefix)
        return ConfigurationKey(
            name, general.kind, default: nil, limit: general.limit, general.importance,
            update: isOfStore ? .clusterWide : .readOnly, general.documentation)
    }
}

extension ConfigurationValues {
    /// What holds for a listener, and there for a mechanism.
    func text(_ setting: String, of listener: String, for mechanism: String? = nil) -> String? {
        let own = "listener.name.\(listener.lowercased())."
        let ofMechanism = mechanism.flatMap { text("\(own)\($0.lowercased()).\(setting)") }
        // Values are checked without the spaces around them, so they count without.
        return (ofMechanism ?? text(own + setting) ?? text(setting)).map(ConfigurationText.trim)
    }
}
