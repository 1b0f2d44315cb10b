internal import ApusClient
internal import ApusConnectData
internal import ApusConnectors
internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Settings as they were read, with what is wrong with them. No line holds a secret.
struct LoadedSettings {
    var settings = GatewaySettings()
    /// The gateway does not start with these.
    var problems: [String] = []
    var warnings: [String] = []
    /// The origins of the properties that were a ksqlDB server's.
    private let ksqlOrigins: Set<String>
    private let provided: ProvidedValues

    static let withoutSQL = "has no effect without sql.listeners"
    private static let tlsKeys = [
        "keystore.location", "keystore.password", "keystore.key", "keystore.certificate.chain",
        "key.password", "truststore.location", "truststore.password", "truststore.certificates",
        "client.auth", "enabled.protocols", "cipher.suites",
    ].map { "ssl.\($0)" }
    private static let remoteKeys =
        (tlsKeys + [
            "ssl.keystore.type", "ssl.truststore.type", "ssl.endpoint.identification.algorithm",
            "basic.auth.user.info", "bearer.auth.token",
        ]).map { ForeignSettings.remotePrefix + $0 }

    /// - Parameters:
    ///   - properties: a later one overrides an earlier one.
    ///   - isContainer: whether to start as Confluent's images do.
    init(
        _ properties: [Property], isContainer: Bool, ksqlOrigins: Set<String>, sources: LoginSources
    ) {
        self.ksqlOrigins = ksqlOrigins
        provided = sources.provided(properties)
        var given: [String: Property] = [:]
        for (property, resolved) in zip(properties, provided.properties) {
            given[resolved.key] = Property(
                key: property.key, value: resolved.value, origin: property.origin)
        }
        let origins = given.mapValues(\.origin)
        // The packaged settings name this file, which a gateway without connectors need not have.
        if ConfigurationText.trim(given["connect.listeners"]?.value ?? "").isEmpty {
            given[EncryptionKey.setting + ".file"] = nil
        }
        problems += sources.readSecretFiles(&given)
        if isContainer { setContainerDefaults(properties.map(\.origin)) }
        settings.kafkaProperties["client.id"] = "apus-gateway"
        for (key, property) in given.sorted(by: { $0.key < $1.key }) {
            take(ConfigurationText.trim(property.value), of: key, property, given: given)
        }
        readClient(given, sources)
        reportReferences(origins)
        readSQL(given)
        readConnect(given)
        if settings.registry.isEmpty, settings.records.isEmpty, !settings.sql.isOn,
            !settings.connect.isOn
        {
            problems.append(
                "listeners and records.listeners are both empty: there is nothing to serve")
        }
        if settings.allowedOrigins.contains("*") {
            warnings.append(
                "access.control.allow.origin: * allows nothing; list the origins by name")
        }
        if isContainer, settings.authentication == nil { waiveLogin() }
        checkRemoteRegistry()
        problems = problems.map(provided.hidingValues)
        warnings = warnings.map(provided.hidingValues)
    }

    /// A reference without a value stays as it is written, as in Kafka, because its setting may be unused.
    /// But it must not become the login at the brokers.
    private mutating func reportReferences(_ origins: [String: String]) {
        for (key, problem) in provided.problems.sorted(by: { $0.key < $1.key }) {
            let line = "\(origins[key] ?? key): \(problem)"
            let isLogin =
                settings.logsIn && key.hasPrefix(ForeignSettings.clientPrefix + "sasl.")
                && (ForeignSettings.isSecret(key) || key.hasSuffix(".username"))
            if isLogin { problems.append(line) } else { warnings.append(line) }
        }
    }

    private mutating func readSQL(_ given: [String: Property]) {
        settings.sql.registry = settings.remoteRegistry
        guard settings.sql.isOn else {
            if given["sql.listeners"] == nil,
                let key = given.keys.filter({ $0.hasPrefix("sql.") }).min()
            {
                warnings.append("\(key) \(Self.withoutSQL)")
            }
            return
        }
        if settings.isReadOnly, settings.remoteRegistry["schema.registry.url"]?.isEmpty == false {
            problems.append("SQL registers schemas at schema.registry.url, which read.only forbids")
        }
        settings.sql.isHeadless =
            settings.sql.queriesFile != nil
            && ksqlOrigins.contains(given["sql.queries.file"]?.origin ?? "")
        // Otherwise schema.registry.url would start a registry that nothing uses.
        if settings.records.isEmpty { settings.recordsUseSchemas = false }
    }

    private mutating func readConnect(_ given: [String: Property]) {
        // Any gateway uses the catalog's name, to keep its topics from callers.
        let keys = given.keys.filter {
            $0.hasPrefix(ConnectorSettings.prefix) && $0 != "connect.catalog"
        }
        if given["connect.listeners"] == nil, let key = keys.min() {
            warnings.append("\(key) has no effect without connect.listeners")
        }
        if settings.connect.isOn, settings.connect.catalog == settings.sql.catalog {
            problems.append("connect.catalog and sql.catalog must differ")
        }
    }

    /// A gateway that is itself the named registry needs no login or trust store to reach it.
    private mutating func checkRemoteRegistry() {
        guard settings.usesRemoteRegistry else { return }
        let remote = settings.remoteRegistry
        let urls = ConfigurationText.list(remote["schema.registry.url"] ?? "")
        let hasLogin =
            urls.contains { $0.contains("@") }
            || remote.keys.contains { $0.contains(".auth.") || $0.contains(".keystore.") }
        if urls.contains(where: isOwnRegistry) {
            settings.remoteRegistry = [:]
        } else if settings.authentication == .login, !hasLogin {
            warnings.append(
                "schema.registry.url has no login. \(GatewaySettings.remoteLoginAdvice)")
        }
    }

    private func isOwnRegistry(_ url: String) -> Bool {
        guard let address = try? HTTPAddress(url), address.target == "/" else { return false }
        let host = address.endpoint.host.lowercased()
        let loopback = ["localhost", "127.0.0.1"]
        return settings.registry.map(\.endpoint).contains { own in
            var names = [own.host]
            if loopback.contains(own.host) { names += loopback }
            if ["0.0.0.0", "::"].contains(own.host) {
                names += loopback + settings.allowedHosts
                // 0.0.0.0 is no address of IPv6.
                if address.endpoint.isLoopback, own.host == "::" || !host.contains(":") {
                    names.append(host)
                }
            }
            return own.port == address.endpoint.port && names.contains { $0.lowercased() == host }
        }
    }

    /// Each of Confluent's images serves one part, on all addresses.
    private mutating func setContainerDefaults(_ origins: [String]) {
        settings.registry[0].endpoint.host = "0.0.0.0"
        settings.records[0].endpoint.host = "0.0.0.0"
        let isRegistry = origins.contains { $0.hasPrefix(ForeignSettings.registryPrefix) }
        let isProxy = origins.contains { $0.hasPrefix(ForeignSettings.recordsPrefix) }
        if isRegistry, !isProxy { settings.records = [] }
        if isProxy, !isRegistry { settings.registry = [] }
        if !ksqlOrigins.isEmpty {
            if !isRegistry, !isProxy { (settings.registry, settings.records) = ([], []) }
            settings.sql.listeners = [
                GatewayListener(endpoint: Endpoint(host: "0.0.0.0", port: 8088), isEncrypted: false)
            ]
        }
    }

    /// If the brokers want no login, a gateway without one gives nobody more than they do.
    private mutating func waiveLogin() {
        let client = settings.kafkaProperties
        let hasLogin =
            settings.logsIn
            || client.keys.contains { $0.hasPrefix("ssl.key") || $0.hasPrefix("ssl.certificate") }
        if hasLogin { return }
        settings.authentication = GatewaySettings.Authentication.none
        warnings.append(
            "there is no login: everybody who can connect may read, write and delete. Set "
                + "authentication.method to BASIC, or to NONE if that is intended")
    }

    private mutating func take(
        _ value: String, of key: String, _ property: Property, given: [String: Property]
    ) {
        do {
            if let known = GatewayKey.all.first(where: { $0.name == key }) {
                return try known.read(value, &settings)
            }
            switch key {
            case "port", "records.port":
                guard let port = UInt16(value) else { throw GatewayKey.Expected(text: "a port") }
                if given[key.dropLast(4) + "listeners"] != nil { return }
                if key == "port", !settings.registry.isEmpty {
                    settings.registry[0].endpoint.port = port
                }
                if key != "port", !settings.records.isEmpty {
                    settings.records[0].endpoint.port = port
                }
            case "host.name", "records.host.name": settings.allowedHosts.append(value)
            case "schema.registry.url":
                if given["records.schemas"] == nil { settings.recordsUseSchemas = true }
                settings.remoteRegistry[key] = ConfigurationText.entries(value)
                    .map { $0.contains("://") ? $0 : "http://\($0)" }.joined(separator: ",")
            case _ where Self.remoteKeys.contains(key): settings.remoteRegistry[key] = value
            case "schema.registry.basic.auth.credentials.source",
                "schema.registry.bearer.auth.credentials.source":
                if ["", "URL", "USER_INFO", "STATIC_TOKEN"].contains(value.uppercased()) { return }
                warnings.append(
                    "\(property.origin): \(property.key) is ignored, because it is not URL, "
                        + "USER_INFO or STATIC_TOKEN")
            case "ssl.client.auth", "ssl.client.authentication":
                let old = ["true": "required", "false": "none"]
                settings.tls["ssl.client.auth"] = old[value.lowercased()] ?? value.lowercased()
            case _
            where ConnectorSettings.converterNames.contains { key.hasPrefix("connect.\($0).") }:
                settings.connect.converters[String(key.trimmingPrefix(ConnectorSettings.prefix))] =
                    value
            case _ where Self.tlsKeys.contains(key): settings.tls[key] = value
            case _ where ForeignSettings.isIgnored(key): break
            case _ where key.hasPrefix(ForeignSettings.clientPrefix):
                settings.kafkaProperties[
                    String(key.dropFirst(ForeignSettings.clientPrefix.count))] = value
            default: reportUnknown(property)
            }
        } catch {
            let expected = (error as? GatewayKey.Expected)?.text ?? "\(error)"
            // A URL may have a password in it.
            let written = provided.written[key] ?? value
            let shown = written.contains("@") || ForeignSettings.isSecret(key) ? "" : "=\(written)"
            problems.append("\(property.origin): \(property.key)\(shown): \(expected) expected")
        }
    }

    /// A file or a container may have settings of another program, but a mistake in an argument, or
    /// in something that protects, stops the start.
    private mutating func reportUnknown(_ property: Property) {
        let key = property.key
        let names =
            GatewayKey.all.map(\.name) + Self.tlsKeys + Self.remoteKeys + ["bootstrap.servers"]
        let isOfClient = key == "security.protocol" || key.hasPrefix("sasl.")
        let meant =
            isOfClient ? ForeignSettings.clientPrefix + key : NearestName.find(key, among: names)
        let line = "\(property.origin): \(key) is not a setting of the gateway"
        let advice = meant.map { "; did you mean \($0)?" } ?? ""
        let isOurs =
            property.origin.hasPrefix("--") || property.origin.hasPrefix(ForeignSettings.ownPrefix)
        let guards = [
            "read.only", "mode.mutability", "kafkastore.topic", "super.users",
            EncryptionKey.setting,
        ]
        let mustBeKnown =
            isOurs || isOfClient || ForeignSettings.isProtective(key)
            || guards.contains(meant ?? "") || key.hasPrefix("connect.encrypt")
            || ksqlOrigins.contains(property.origin) && KSQLVariables.isProtective(property)
            || ConnectVariables.isProtective(key)
        // The proxy's files pass these to Java's serializers, which have many more settings.
        let isOfSerializer = key.hasPrefix("client.") || key.hasPrefix("producer.")
        if mustBeKnown, !isOfSerializer {
            problems.append(line + advice)
        } else {
            warnings.append("\(line), and is ignored\(advice)")
        }
    }

    private mutating func readClient(_ given: [String: Property], _ sources: LoginSources) {
        if given["kafkastore.bootstrap.servers"] == nil,
            let zooKeeper = given["kafkastore.connection.url"] ?? given["zookeeper.connect"]
        {
            problems.append(
                "\(zooKeeper.origin): name the brokers in bootstrap.servers, not ZooKeeper")
        }
        // Confluent writes a protocol before each server.
        var protocols: Set<String> = []
        let servers = ConfigurationText.entries(settings.kafkaProperties["bootstrap.servers"] ?? "")
            .map {
                let parts = $0.split(separator: "://", maxSplits: 1)
                if parts.count == 2 { protocols.insert(parts[0].uppercased()) }
                return parts.last ?? ""
            }
        settings.kafkaProperties["bootstrap.servers"] = servers.joined(separator: ",")
        if settings.kafkaProperties["security.protocol"] == nil {
            settings.kafkaProperties["security.protocol"] =
                ["SASL_SSL", "SSL", "SASL_PLAINTEXT"].first(where: protocols.contains)
        }
        do { settings.kafkaProperties = try sources.clientProperties(of: settings) } catch {
            problems.append("\(error)")
        }
        do { settings.kafka = try KafkaSettings(properties: settings.kafkaProperties) } catch {
            problems.append("\(ForeignSettings.clientPrefix)\(error)")
        }
    }
}
