internal import ApusConnectors
internal import ApusPrimitives
internal import ApusSecurity

/// The places outside its settings where a gateway finds logins: config providers, password files
/// and a JAAS file.
struct LoginSources {
    let variables: [String: String]
    let files: any FileSystem

    /// Where Kafka's and Confluent's images have their secrets.
    private static let secretsDirectory = "/etc/kafka/secrets"
    private static let sizeLimit = 1 << 20
    /// The ends of the settings that name a file in that directory, and of those that they stand for.
    private static let mountedNames = [
        "ssl.keystore.filename": "ssl.keystore.location",
        "ssl.keystore.credentials": "ssl.keystore.password",
        "ssl.key.credentials": "ssl.key.password",
        "ssl.truststore.filename": "ssl.truststore.location",
        "ssl.truststore.credentials": "ssl.truststore.password",
    ]

    // MARK: Config providers

    /// The settings under the gateway's names, with their references replaced.
    func provided(_ properties: [Property]) -> ProvidedValues {
        var all = properties.map {
            Property(key: ForeignSettings.renamed($0.key), value: $0.value, origin: $0.origin)
        }
        // The program and its Kafka client may each have a list.
        var lists: [String: String] = [:]
        for (given, renamed) in zip(properties, all) where renamed.key == ConfigProviders.setting {
            lists[given.key] = given.value
        }
        let names = lists.values.flatMap { ConfigurationText.list($0) }.filter { !$0.isEmpty }
            .joined(separator: ",")
        all.append(Property(key: ConfigProviders.setting, value: names, origin: ""))
        let variable: ProvidedValues.Variables = { [variables] in variables[$0] }
        return ProvidedValues(all, files: files, variable: variable) {
            ForeignSettings.isIgnored($0) ? nil : ($0, ForeignSettings.isSecret($0))
        }
    }

    // MARK: Password files

    /// Replaces each setting that names a file with a secret by the setting that it stands for.
    ///
    /// - Returns: the problems. They leave the path out, because people put the password in its place.
    func readSecretFiles(_ given: inout [String: Property]) -> [String] {
        var problems: [String] = []
        for (key, property) in given.sorted(by: { $0.key < $1.key }) {
            let name = ConfigurationText.trim(property.value)
            guard let (setting, path) = Self.secretFile(key, name) else { continue }
            given[key] = nil
            // As for a broker, `_FILE` overrides the setting, and a mounted file only fills it in.
            if name.isEmpty || !key.hasSuffix(".file") && given[setting] != nil { continue }
            if setting.hasSuffix(".location") {
                given[setting] = Property(key: setting, value: path, origin: property.origin)
                continue
            }
            do {
                let text = try files.readText(path, limit: Self.sizeLimit)
                let value = key.hasSuffix(".file") ? text.trimmed : text.firstLine
                given[setting] = Property(key: setting, value: value, origin: property.origin)
            } catch {
                let place = path == name ? "" : " in \(Self.secretsDirectory)"
                problems.append(
                    "\(property.origin): \(property.key) names a file\(place) that \(error.secretReason)"
                )
            }
        }
        return problems
    }

    private static func secretFile(_ key: String, _ name: String) -> (String, path: String)? {
        let owners = [
            ForeignSettings.clientPrefix, ForeignSettings.remotePrefix, "ssl.",
            EncryptionKey.setting,
        ]
        guard owners.contains(where: key.hasPrefix), !ForeignSettings.isIgnored(key) else {
            return nil
        }
        if let (end, meant) = mountedNames.first(where: { key.hasSuffix($0.key) }) {
            return (key.dropLast(end.count) + meant, "\(secretsDirectory)/\(name)")
        }
        guard key.hasSuffix(".file") else { return nil }
        let setting = String(key.dropLast(".file".count))
        let isLogin = ForeignSettings.isSecret(setting) || setting.hasSuffix(".username")
        return isLogin ? (setting, name) : nil
    }

    // MARK: The JAAS file

    /// The properties of the gateway's Kafka client, with the JAAS file's login if they have none.
    func clientProperties(of settings: GatewaySettings) throws(LoginRefused) -> [String: String] {
        let client = settings.kafkaProperties
        // A broker may share KAFKA_OPTS with this container, which then need not have the file.
        let hasToken = client.contains { key, value in
            key == "sasl.oauthbearer.token.endpoint.url" && value.hasPrefix("file:")
                || key.hasPrefix("sasl.oauthbearer.") && key.hasSuffix(".client.id")
        }
        guard !hasToken, let options = javaOptions(of: settings) else { return client }
        return try LoginFile.addingLogin(to: client, from: options, files)
    }

    /// The first that name a JAAS file: those of the programs that the gateway stands in for, then Kafka's.
    private func javaOptions(of settings: GatewaySettings) -> JavaOptions? {
        let names = [
            ("SCHEMA_REGISTRY_OPTS", !settings.registry.isEmpty),
            ("KAFKAREST_OPTS", !settings.records.isEmpty),
            ("KAFKA_REST_OPTS", !settings.records.isEmpty), ("KSQL_OPTS", settings.sql.isOn),
            (JavaOptions.variable, true), ("JAVA_OPTS", settings.connect.isOn),
        ]
        return names.filter(\.1).map { JavaOptions(variables[$0.0] ?? "", in: $0.0) }
            .first { $0.loginFile != nil }
    }
}
