internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Where a schema registry is, and how to log in. Printing it shows no secret.
public struct SchemaRegistrySettings: Sendable {
    /// How a client identifies itself.
    public struct Login: Sendable {
        fileprivate let authorization: Secret

        /// HTTP's Basic authentication. It sends the password as it is, so use it with `https`.
        public static func basic(_ user: String, password: String) -> Login {
            Login(userInfo: "\(user):\(password)")
        }

        /// A bearer token.
        public static func bearer(_ token: String) -> Login {
            Login(authorization: Secret("Bearer \(token)"))
        }
    }

    /// A URL may hold a password.
    private var urls: Secret
    /// By Kafka's names.
    private var tls: [String: Secret] = [:]
    /// nil for none, or for the user and password in the URL.
    public var login: Login?
    /// How long one call may take with its retries. A registry that has never responded is given up
    /// after three attempts.
    public var timeout = Duration.seconds(30)

    /// - Parameters:
    ///   - url: such as `http://localhost:8081`. Separate those of several instances by commas.
    ///   - authorityFile: the certificates to trust for `https`, as PEM. nil for the system's.
    public init(_ url: String, login: Login? = nil, authorityFile: String? = nil) {
        (urls, self.login) = (Secret(url), login)
        tls["ssl.truststore.location"] = authorityFile.map(Secret.init)
    }

    /// Settings from the properties of Confluent's serializers: `schema.registry.url`,
    /// `basic.auth.user.info`, `bearer.auth.token`, and Kafka's `ssl.*` after `schema.registry.`.
    /// Others are ignored.
    ///
    /// - Throws: a `SchemaRegistryError` without a URL.
    public init(properties: [String: String]) throws {
        let prefix = "schema.registry."
        func text(_ name: String) -> String? {
            (properties[prefix + name] ?? properties[name]).flatMap { $0.isEmpty ? nil : $0 }
        }
        guard let url = text(prefix + "url") else {
            throw SchemaRegistryError(.invalidSettings, "schema.registry.url is not set")
        }
        self.init(url)
        login =
            text("basic.auth.user.info").map(Login.init(userInfo:))
            ?? text("bearer.auth.token").map(Login.bearer)
        let librdkafkaNames = [
            "ssl.ca.location": "ssl.truststore.location",
            "ssl.certificate.location": "ssl.keystore.location",
        ]
        for (key, value) in properties where key.hasPrefix(prefix + "ssl.") {
            let name = String(key.dropFirst(prefix.count))
            tls[librdkafkaNames[name] ?? name] = Secret(value)
        }
    }

    /// One instance of the registry.
    struct Server: Sendable {
        /// Without a user, a password or a final slash.
        let url: String
        let authorization: Secret?
    }

    /// Checks the URL without any I/O.
    package func requireValidURL() throws(SchemaRegistryError) { _ = try servers() }

    func servers() throws(SchemaRegistryError) -> [Server] {
        let texts = exposedText(urls).split { $0 == "," || $0.isWhitespace }
        guard !texts.isEmpty else { throw Self.invalidURL }
        return try texts.map { text throws(SchemaRegistryError) in
            var (url, login) = (text, login)
            while url.last == "/" { url.removeLast() }
            let parts = url.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false)
            if parts.count == 3, let at = parts[2].prefix(while: { $0 != "/" }).lastIndex(of: "@") {
                guard let user = HTTPAddress.unescaped(parts[2][..<at]) else {
                    throw Self.invalidURL
                }
                login = login ?? Login(userInfo: user)
                url = "\(parts[0])//\(parts[2][at...].dropFirst())"
            }
            guard (try? HTTPAddress(String(url))) != nil,
                !url.contains(where: { "?#@".contains($0) })
            else { throw Self.invalidURL }
            return Server(url: String(url), authorization: login?.authorization)
        }
    }

    /// Reads the files that the settings name. Blocks.
    func tlsContext(files: any FileSystem) throws(SchemaRegistryError) -> TLSContext {
        do {
            return try TLSContext(
                TLSSettings(isServer: false, files: files) { tls[$0].map(exposedText) })
        } catch {
            throw SchemaRegistryError(.invalidSettings, "TLS for the schema registry: \(error)")
        }
    }

    /// It does not quote the URL, which may hold a password.
    private static let invalidURL = SchemaRegistryError(
        .invalidSettings, "the schema registry's URL must look like http[s]://HOST[:PORT][/PATH]")
}

extension SchemaRegistrySettings.Login {
    fileprivate init(userInfo: String) {
        self.init(authorization: Secret("Basic \(Base64.encode(Array(userInfo.utf8)))"))
    }
}

private func exposedText(_ secret: Secret) -> String {
    String(decoding: secret.exposed, as: UTF8.self)
}
