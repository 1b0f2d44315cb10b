internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient

/// Where the schema registry is, and how to log in there.
struct RegistryOptions {
    static let known = [Option("--registry", "URL", or: ["--schema-registry"])]
    /// The variable that `apus dev --schemas` sets.
    static let variable = "SCHEMA_REGISTRY_URL"

    static let help = """
          --registry URL      else as schema.registry.url in --command-config,
                              SCHEMA_REGISTRY_URL or the profile says
        """

    private static let setting = "schema.registry.url"
    private static let local = "http://127.0.0.1:8081"

    private let url: String?
    private let file: String?
    private let servers: BootstrapServers?
    private let timeout: Int64?

    init(_ options: Options) throws(UsageError) {
        (url, file) = (options.text("--registry"), options.text("--command-config"))
        servers = try options.servers("--bootstrap-server")
        timeout = try options.timeSpan("--timeout")
    }

    func connect(_ shell: Shell) throws(UsageError) -> SchemaRegistry {
        guard let (url, _, properties) = try find(shell) else {
            throw UsageError(
                reason: "which schema registry? Add --registry URL, or set \(Self.setting)")
        }
        return try connect(to: url, properties)
    }

    /// For a command that may need no registry. One that nobody has named is not waited for.
    func connectIfAny(_ shell: Shell) throws(UsageError) -> (SchemaRegistry, isNamed: Bool)? {
        guard let (url, isNamed, properties) = try find(shell) else { return nil }
        return (try connect(to: url, properties, timeout: isNamed ? nil : 1000), isNamed)
    }

    private func find(_ shell: Shell) throws(UsageError) -> (
        url: String, isNamed: Bool, [String: String]
    )? {
        let given = try ClientFile(file, shell)
        var (properties, cluster) = (given.settings, servers ?? given.servers)
        if cluster == nil, let text = shell.bootstrapServers {
            cluster = try BootstrapServers(text, from: ClusterOptions.variable)
        }
        let named = url ?? properties[Self.setting] ?? shell.variables[Self.variable]
        if file == nil, let path = shell.profile, (try? shell.files.attributes(path)) != nil {
            let profile = try ClientFile(path, shell)
            let own = profile.servers ?? .local
            // Its password is not sent to another registry, and its ids mean nothing elsewhere.
            let applies =
                named.map { $0 == profile.settings[Self.setting] ?? Self.local }
                ?? own.includes(cluster ?? own)
            if applies { (properties, cluster) = (profile.settings, cluster ?? own) }
        }
        let isLocal = BootstrapServers.local.includes(cluster ?? .local)
        if let url = named ?? properties[Self.setting] { return (url, true, properties) }
        return isLocal ? (Self.local, false, properties) : nil
    }

    /// The second registry of a command. It gets no login of the first.
    func connect(to url: String, file: String?, _ shell: Shell) throws(UsageError) -> SchemaRegistry
    {
        try connect(to: url, ClientFile(file, shell).settings)
    }

    private func connect(to url: String, _ properties: [String: String], timeout: Int64? = nil)
        throws(UsageError)
        -> SchemaRegistry
    {
        do {
            var settings = try SchemaRegistrySettings(
                properties: properties.merging([Self.setting: url]) { $1 })
            settings.timeout = .milliseconds(timeout ?? self.timeout ?? 60_000)
            return try SchemaRegistry(settings)
        } catch {
            throw UsageError(reason: "\(error)")
        }
    }
}
