internal import ApusNetworking
package import ApusPrimitives
internal import ApusSecurity

extension ClusterConfiguration {
    /// Takes over a client's settings, in the words of Kafka or of librdkafka, and reads the files
    /// they name.
    ///
    /// Settings of producers and consumers are ignored, so that one file serves all tools. An
    /// unknown setting of TLS or logins is refused. No error holds a secret.
    package mutating func apply(_ values: [String: String], files: any FileSystem) throws {
        let settings = try ClientSettings(values, files)
        clientID = settings["client.id"] ?? clientID
        requestMilliseconds = try settings.time("request.timeout.ms") ?? requestMilliseconds
        timeoutMilliseconds = try settings.time("default.api.timeout.ms") ?? timeoutMilliseconds
        connectMilliseconds =
            try settings.time("socket.connection.setup.timeout.ms") ?? connectMilliseconds
        if let idle = try settings.time("connections.max.idle.ms", atLeast: .min) {
            idleMilliseconds = idle > 0 ? idle : nil
        }
        metadataAgeMilliseconds =
            try settings.time("metadata.max.age.ms", atLeast: 0) ?? metadataAgeMilliseconds
        rebootstrapMilliseconds =
            try settings.time("metadata.recovery.rebootstrap.trigger.ms", atLeast: 0)
            ?? rebootstrapMilliseconds
        try setBackoff(
            first: settings.time("retry.backoff.ms", atLeast: 0) ?? backoffMilliseconds.lowerBound,
            longest: settings.time("retry.backoff.max.ms", atLeast: 0)
                ?? backoffMilliseconds.upperBound)
        let kind = try settings.securityProtocol()
        tls = kind.hasSuffix("SSL") ? try TLSContext(settings.tls()) : nil
        tokens = kind.hasPrefix("SASL") ? try settings.tokenClient() : nil
        credentials =
            kind.hasPrefix("SASL") ? try tokens?.credentials ?? settings.credentials() : nil
    }
}

/// A client's settings by Kafka's names.
private struct ClientSettings {
    private static let librdkafkaNames = [
        "ssl.ca.location": "ssl.truststore.location", "ssl.ca.pem": "ssl.truststore.certificates",
        "ssl.certificate.location": "ssl.keystore.location",
        "ssl.certificate.pem": "ssl.keystore.certificate.chain",
        "ssl.key.pem": "ssl.keystore.key", "sasl.mechanisms": "sasl.mechanism",
        "sasl.oauthbearer.client.id": TokenRequest.idSetting,
        "sasl.oauthbearer.client.secret": TokenRequest.secretSetting,
    ]
    private static let securityNames =
        librdkafkaNames.keys.sorted() + librdkafkaNames.values.sorted() + [
            "security.protocol", "ssl.truststore.password", "ssl.keystore.password",
            "ssl.key.password", "ssl.key.location",
            "ssl.enabled.protocols", "ssl.cipher.suites", "ssl.endpoint.identification.algorithm",
            "sasl.jaas.config", "sasl.username", "sasl.password",
            "sasl.oauthbearer.token.endpoint.url", "sasl.oauthbearer.method",
            TokenRequest.scopeSetting, TokenRequest.encodingSetting,
        ]

    private var values: [String: String] = [:]
    private let files: any FileSystem

    init(_ given: [String: String], _ files: any FileSystem) throws {
        self.files = files
        let providers = ConfigProviders(given[ConfigProviders.setting])
        for (name, value) in given.sorted(by: { $0.key < $1.key }) {
            if !Self.securityNames.contains(name), IgnoredSettings.names.contains(name) {
                guard let problem = IgnoredSettings.problem(with: value, of: name) else { continue }
                throw ClientError.invalid(problem)
            }
            if Self.isAboutSecurity(name), let problem = providers.problem(with: value, of: name) {
                throw ClientError.invalid(problem)
            }
            if Self.isAboutSecurity(name), !Self.securityNames.contains(name) {
                let meant = NearestName.find(
                    name, among: Self.securityNames + IgnoredSettings.names)
                throw ClientError.invalid(
                    "\(name) is not supported; "
                        + (meant.map { "did you mean \($0)?" } ?? "leave it out"))
            }
            values[Self.librdkafkaNames[name] ?? name] = value
        }
    }

    private static func isAboutSecurity(_ name: String) -> Bool {
        name.hasPrefix("ssl.") || name.hasPrefix("sasl.")
            || NearestName.find(name, among: ["security.protocol"]) != nil
    }

    /// nil for an empty value, too.
    subscript(name: String) -> String? { values[name].flatMap { $0.isEmpty ? nil : $0 } }

    /// At most 24 days, so that sums do not overflow.
    func time(_ name: String, atLeast least: Int64 = 1) throws -> Int64? {
        guard let text = self[name] else { return nil }
        guard let time = Int64(text), time >= least else {
            throw ClientError.invalid("\(name)=\(text): milliseconds expected")
        }
        return min(time, Int64(Int32.max))
    }

    private func choice(_ name: String, among choices: [String]) throws -> String? {
        guard let text = self[name] else { return nil }
        guard choices.contains(text.uppercased()) else {
            throw ClientError.invalid(
                "\(name)=\(text): one of \(choices.joined(separator: ", ")) expected")
        }
        return text.uppercased()
    }

    func securityProtocol() throws -> String {
        if let kind = try choice(
            "security.protocol", among: ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])
        {
            return kind
        }
        guard !values.contains(where: { Self.isAboutSecurity($0.key) && !$0.value.isEmpty }) else {
            throw ClientError.invalid(
                "it has TLS or SASL settings; set security.protocol, for example to SASL_SSL")
        }
        return "PLAINTEXT"
    }

    // MARK: TLS

    func tls() throws -> TLSSettings {
        _ = try choice("ssl.endpoint.identification.algorithm", among: ["HTTPS", "NONE"])
        return try TLSSettings(isServer: false, files: files) { values[$0] }
    }

    // MARK: Logins

    /// nil unless tokens come from an issuer.
    func tokenClient() throws -> TokenClient? {
        guard self["sasl.mechanism"]?.uppercased() == "OAUTHBEARER",
            let url = self["sasl.oauthbearer.token.endpoint.url"], !url.hasPrefix("file:")
        else { return nil }
        return try TokenClient(url: url, files: files) { self[$0] }
    }

    func credentials() throws -> ClientCredentials {
        let mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
        guard let mechanism = try choice("sasl.mechanism", among: mechanisms) else {
            throw ClientError.invalid(
                "set sasl.mechanism to one of \(mechanisms.joined(separator: ", "))")
        }
        let token = try tokenSource()
        if let module = self["sasl.jaas.config"] {
            return try ClientCredentials(mechanism: mechanism, jaasConfig: module, token: token)
        }
        if mechanism == "OAUTHBEARER" {
            guard let token else { throw Self.noToken }
            return ClientCredentials(token: token)
        }
        guard let user = self["sasl.username"], let password = self["sasl.password"] else {
            throw ClientError.invalid("set sasl.username and sasl.password, or sasl.jaas.config")
        }
        return try ClientCredentials(mechanism: mechanism, user: user, password: Secret(password))
    }

    private static let noToken = ClientError.invalid(
        "set sasl.oauthbearer.token.endpoint.url=file:/PATH for a token in a file, "
            + "or to the URL of the issuer's token endpoint")

    /// Reads the file at each login, so that another program can renew the token.
    private func tokenSource() throws -> ClientCredentials.TokenSource? {
        guard let url = self["sasl.oauthbearer.token.endpoint.url"] else { return nil }
        guard let scheme = ["file://", "file:"].first(where: { url.hasPrefix($0) }) else {
            return nil
        }
        let path = String(url.dropFirst(scheme.count))
        return { [files] () throws(LoginRefused) in
            do {
                return Secret(
                    try files.readText(path, limit: 1 << 20).string.utf8.filter {
                        $0 > UInt8(ascii: " ")
                    })
            } catch {
                throw LoginRefused("\(error)")
            }
        }
    }
}
