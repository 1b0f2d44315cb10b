internal import ApusPrimitives
internal import ApusSecurity

/// How a client encrypts its connections and logs in. Printing it shows no secret.
public struct KafkaSecurity: Sendable {
    /// The settings of TLS. OpenSSL is loaded when a client first uses them.
    public struct TLS: Sendable {
        fileprivate var properties: [String: Secret] = [:]

        /// TLS that checks the broker's certificate and host name.
        ///
        /// - Parameters:
        ///   - authorityFile: the certificates to trust, as PEM. nil for those of the system.
        ///   - certificateFile: the client's own certificate chain as PEM, for mutual TLS.
        ///   - keyFile: its private key as PEM, unless `certificateFile` holds that too.
        ///   - keyPassword: the password of an encrypted key.
        public init(
            authorityFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil,
            keyPassword: String? = nil
        ) {
            properties["ssl.ca.location"] = authorityFile.map(Secret.init)
            properties["ssl.certificate.location"] = certificateFile.map(Secret.init)
            properties["ssl.key.location"] = keyFile.map(Secret.init)
            properties["ssl.key.password"] = keyPassword.map(Secret.init)
        }
    }

    /// A SASL mechanism with its credentials.
    public struct Login: Sendable {
        fileprivate let properties: [String: Secret]

        private init(_ mechanism: String, _ others: [String: String?]) {
            properties = others.compactMapValues { $0.map(Secret.init) }.merging(
                ["sasl.mechanism": Secret(mechanism)], uniquingKeysWith: { $1 })
        }

        /// PLAIN. It sends the password as it is, so use it with TLS.
        public static func plain(_ user: String, password: String) -> Login {
            Login("PLAIN", ["sasl.username": user, "sasl.password": password])
        }

        /// SCRAM-SHA-256.
        public static func scramSHA256(_ user: String, password: String) -> Login {
            Login("SCRAM-SHA-256", ["sasl.username": user, "sasl.password": password])
        }

        /// SCRAM-SHA-512.
        public static func scramSHA512(_ user: String, password: String) -> Login {
            Login("SCRAM-SHA-512", ["sasl.username": user, "sasl.password": password])
        }

        /// OAUTHBEARER with the token in a file, which is read again for each login.
        public static func oauth(tokenFile: String) -> Login {
            Login("OAUTHBEARER", ["sasl.oauthbearer.token.endpoint.url": "file://\(tokenFile)"])
        }

        /// OAUTHBEARER with tokens from an issuer, by client credentials. The client renews them.
        public static func oauth(
            tokenEndpoint: String, clientID: String, clientSecret: String, scope: String? = nil
        ) -> Login {
            Login(
                "OAUTHBEARER",
                [
                    "sasl.oauthbearer.token.endpoint.url": tokenEndpoint,
                    TokenRequest.idSetting: clientID, TokenRequest.secretSetting: clientSecret,
                    TokenRequest.scopeSetting: scope,
                ])
        }
    }

    /// By Kafka's names, which `ClusterConfiguration.apply` checks.
    private var properties: [String: Secret]

    /// TLS, a login, both or neither. For Java's key stores and other options, use
    /// `KafkaSettings.init(properties:)`.
    public init(tls: TLS? = nil, login: Login? = nil) {
        properties = (tls?.properties ?? [:]).merging(login?.properties ?? [:]) { $1 }
        properties["security.protocol"] = Secret(
            (login == nil ? "" : "SASL_") + (tls == nil ? "PLAINTEXT" : "SSL"))
    }

    init(_ reader: inout PropertyReader) {
        let prefixes = ["ssl.", "sasl.", "https.ca.location", ConfigProviders.setting]
        properties = reader.take { name in prefixes.contains { name.hasPrefix($0) } }
            .mapValues(Secret.init)
        properties["security.protocol"] = reader.text("security.protocol").map(Secret.init)
    }

    func apply(to configuration: inout ClusterConfiguration, files: any FileSystem) throws {
        try configuration.apply(
            properties.mapValues { String(decoding: $0.exposed, as: UTF8.self) }, files: files)
    }
}
