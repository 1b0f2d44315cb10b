internal import ApusConnectData
internal import ApusPrimitives
internal import ApusSchemaClient

/// A converter's settings that say where its registry is, and how to log in.
struct RegistryAddress: Sendable {
    private static let files = ["truststore.location", "keystore.location"]
    private static let secrets = [
        "truststore.password", "keystore.password", "key.password", "keystore.key",
    ]
    private static let texts = [
        "truststore.certificates", "keystore.certificate.chain", "enabled.protocols",
        "cipher.suites",
    ]
    private static let tls = "schema.registry.ssl."
    /// A longer outage is the connector's to retry, so that its status shows it.
    private static let timeout = Duration.seconds(10)

    private let host: ConnectHost
    /// By the names that `SchemaRegistrySettings` takes.
    private var properties: [String: String] = [:]

    init(_ settings: SettingsReader) {
        host = settings.host
        let url = "schema.registry.url"
        let urls = settings.requiredText(url, "The registry's URLs, separated by commas.")
        settings.checking(url) { try SchemaRegistrySettings(urls).requireValidURL() }
        properties[url] = urls
        for prefix in ["", "schema.registry."] {
            settings.allowOnly(prefix + "basic.auth.credentials.source", "URL", "USER_INFO")
            settings.allowOnly(prefix + "bearer.auth.credentials.source", "STATIC_TOKEN")
            for (name, meaning) in [
                (prefix + "basic.auth.user.info", "The registry's login, as USER:PASSWORD."),
                (prefix + "bearer.auth.token", "A token for the registry."),
            ] where prefix.isEmpty || settings.has(name) {
                properties[name] = settings.secret(name, meaning)
            }
            settings.ignore(prefix + "basic.auth.user.info", prefix + "bearer.auth.token")
        }
        readTLS(settings.scoped(Self.tls))
    }

    private mutating func readTLS(_ settings: SettingsReader) {
        let meaning = "As for Kafka's clients, but for the registry."
        for name in Self.files { properties[Self.tls + name] = settings.path(name, meaning) }
        for name in Self.secrets { properties[Self.tls + name] = settings.secret(name, meaning) }
        for name in Self.texts {
            properties[Self.tls + name] = settings.optionalText(name, meaning)
        }
        let check = "endpoint.identification.algorithm"
        properties[Self.tls + check] = settings.text(check, default: "https", meaning)
        // A store's type shows by its content.
        settings.ignore("truststore.type", "keystore.type", "protocol")
    }

    /// Reads the certificates, and starts the client's thread. It blocks.
    func makeClient() throws -> SchemaRegistry {
        var allowed = properties
        for name in Self.files.map({ Self.tls + $0 }) {
            allowed[name] = try properties[name].map(host.allowedPath)
        }
        var settings = try SchemaRegistrySettings(properties: allowed)
        settings.timeout = Self.timeout
        return try SchemaRegistry(settings)
    }
}
