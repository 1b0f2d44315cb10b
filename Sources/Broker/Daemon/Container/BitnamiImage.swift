internal import ApusPrimitives
internal import ApusSettings

/// The variables and folders of a container that was written for the image `bitnami/kafka`.
///
/// Its `KAFKA_CFG_` variables are settings like any other (`ContainerSettings`). This type has the
/// rest: the variables for users (`BitnamiLogins`), certificates and the cluster's id.
///
/// Files for other images often carry a stray variable of this one. So no single variable moves the
/// data off its volume, or brings in the defaults for logins and certificates.
struct BitnamiImage: Sendable {
    static let prefix = "KAFKA_CFG_"

    /// Older names of variables, and their present ones.
    static let olderNames = [
        "KAFKA_LOGS_DIRS": "KAFKA_LOG_DIRS", "KAFKA_SEGMENT_BYTES": "KAFKA_LOG_SEGMENT_BYTES",
        "KAFKA_MAX_MESSAGE_BYTES": "KAFKA_MESSAGE_MAX_BYTES",
        "KAFKA_ZOOKEEPER_CONNECT_TIMEOUT_MS": "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS",
        "KAFKA_BROKER_USER": "KAFKA_CLIENT_USERS",
        "KAFKA_BROKER_PASSWORD": "KAFKA_CLIENT_PASSWORDS",
    ]
    /// Variables that only this image has, and that are not settings.
    private static let ownNames: Set = [
        "ALLOW_PLAINTEXT_LISTENER", "BITNAMI_DEBUG", "KAFKA_ENABLE_KRAFT", "KAFKA_KRAFT_CLUSTER_ID",
        "KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS", "KAFKA_CLIENT_LISTENER_NAME",
        "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_USER",
        "KAFKA_CONTROLLER_PASSWORD", "KAFKA_CERTIFICATE_PASSWORD", "KAFKA_TLS_TYPE",
        "KAFKA_TLS_CLIENT_AUTH", "KAFKA_TLS_TRUSTSTORE_FILE", "KAFKA_MOUNTED_CONF_DIR",
        "KAFKA_ZOOKEEPER_PROTOCOL", "KAFKA_ZOOKEEPER_USER", "KAFKA_ZOOKEEPER_PASSWORD",
    ]

    let variables: ContainerVariables
    let paths: ContainerPaths
    let files: any FileSystem
    /// The mount points of the container.
    private let mounts: [Substring]

    /// nil unless a variable or a mount is one that only Bitnami's image has.
    init?(_ given: ContainerVariables, paths: ContainerPaths, files: any FileSystem)
        throws(ConfigurationProblems)
    {
        let table = (try? files.readText(paths.mounts, limit: 1 << 20).string) ?? ""
        let mounts = table.split(separator: "\n").compactMap {
            $0.split(separator: " ").dropFirst().first
        }
        self.mounts = mounts
        guard
            given.all.keys.contains(where: { $0.hasPrefix(Self.prefix) || Self.isOwn($0) })
                || mounts.contains(where: { "\($0)/".contains("/bitnami/") })
        else { return nil }
        var all = given.all
        for (older, name) in Self.olderNames {
            if let value = all.removeValue(forKey: older) { all[name] = value }
        }
        for name in Self.ownNames.union([Self.prefix + "SASL_ENABLED_MECHANISMS"]).sorted() {
            guard let path = all.removeValue(forKey: name + "_FILE"), !path.isEmpty else {
                continue
            }
            do {
                all[name] = try files.readText(path, limit: ContainerVariables.secretSizeLimit)
                    .trimmed
            } catch {
                // Going on would use other logins than the ones that were meant.
                throw ConfigurationProblems(lines: [
                    "\(name)_FILE names a file that \(error.secretReason)"
                ]
                )
            }
        }
        (variables, self.paths, self.files) = (ContainerVariables(all), paths, files)
    }

    /// Whether only this image has the variable, and it is not a setting.
    static func isOwn(_ name: String) -> Bool {
        ownNames.contains(name)
            || name.hasSuffix("_FILE") && ownNames.contains("\(name.dropLast(5))")
            || name.hasPrefix("KAFKA_ZOOKEEPER_TLS_")
            || name.hasPrefix("KAFKA_TLS_") && name.hasSuffix("_CLIENT_AUTH")
    }

    /// Bitnami's directory if it is on a volume, and else Apache's, which always is.
    var dataDirectory: String {
        let own = paths.bitnamiVolume + "/data"
        return mounts.contains { "\(own)/".hasPrefix("\($0)/") && $0.contains("/bitnami") }
            ? own : paths.data
    }

    /// Whether the listeners are set in this image's way, so that its defaults for them are expected.
    var setsListeners: Bool {
        ["LISTENERS", "LISTENER_SECURITY_PROTOCOL_MAP"].contains {
            variables[Self.prefix + $0] != nil
        }
    }

    /// The path of a file in one of the two folders for configuration, if it is there.
    func mounted(_ name: String) -> String? {
        [
            variables["KAFKA_MOUNTED_CONF_DIR"] ?? paths.bitnamiVolume + "/config",
            paths.bitnamiConfig,
        ]
        .map { "\($0)/\(name)" }.first { files.mayHave($0) }
    }

    /// Refuses what would be less secure than it is in Bitnami's image, and warns of what is left out.
    func check(_ given: GivenSettings, _ warnings: inout [String]) throws(ConfigurationProblems) {
        if given["zookeeper.connect"] != nil, let kind = variables["KAFKA_ZOOKEEPER_PROTOCOL"],
            kind != "PLAINTEXT"
        {
            throw ConfigurationProblems(lines: [
                "KAFKA_ZOOKEEPER_PROTOCOL=\(kind.printable) is not supported: nodes connect to "
                    + "ZooKeeper without TLS and without a login. Use controller.quorum.voters instead"
            ])
        }
        if ["no", "false"].contains(variables["ALLOW_PLAINTEXT_LISTENER"]?.lowercased()),
            given.listenerNames.allSatisfy({ given.securityProtocol(of: $0).hasPrefix("plaintext") }
            )
        {
            throw ConfigurationProblems(lines: [
                "ALLOW_PLAINTEXT_LISTENER forbids it, but no listener has TLS or a login"
            ])
        }
        let known = (given.listenerNames + given.mappedListenerNames).map(Self.clientAuth)
        for (name, value) in variables.all.sorted(by: { $0.key < $1.key })
        where name.hasPrefix("KAFKA_TLS_") && name.dropFirst(10).hasSuffix("_CLIENT_AUTH")
            && !["", "none"].contains(value) && !known.contains(name)
        {
            throw ConfigurationProblems(lines: [
                "\(name.printable) matches no listener, so it would protect none: correct or remove it"
            ])
        }
        if (try? files.list(paths.bitnamiScripts))?.isEmpty == false {
            warnings.append("the scripts in \(paths.bitnamiScripts) are not run")
        }
    }

    private static func clientAuth(of listener: String) -> String {
        "KAFKA_TLS_\(listener.uppercased())_CLIENT_AUTH"
    }

    /// The stores in the folder `certs`, and who must show a certificate. Fills in what is not set.
    func tlsSettings(beside given: GivenSettings) throws(ConfigurationProblems) -> [Property] {
        let listeners = given.listenerNames.filter {
            given.securityProtocol(of: $0).hasSuffix("ssl")
        }
        if listeners.isEmpty { return [] }
        let hasStores = listeners.allSatisfy { listener in
            ["ssl.keystore.location", "ssl.keystore.key"].contains {
                given[$0] != nil || given[ListenerSetting.name($0, of: listener)] != nil
            }
        }
        var settings = try storeSettings(needsKeyStore: !hasStores, given)
        let wishes = [variables["KAFKA_TLS_CLIENT_AUTH"], given["ssl.client.auth"]].compactMap {
            $0
        }
        let applies = variables["KAFKA_TLS_CLIENT_AUTH"] != nil || setsListeners || !hasStores
        let strictest = ["required", "requested"].first(where: wishes.contains) ?? wishes.first
        let general = applies ? strictest ?? "required" : nil
        // In Kafka the general value does not apply to SASL_SSL. Here it does, and a value that
        // does not come from Bitnami's variables keeps that meaning.
        let origin = given.properties.last { $0.key == "ssl.client.auth" }?.origin
        let ofLogins =
            origin?.hasPrefix("KAFKA_CFG_") == false || general == nil ? nil : "none"
        for listener in listeners {
            let own = Self.clientAuth(of: listener)
            let isSSL = given.securityProtocol(of: listener) == "ssl"
            guard let value = variables[own] ?? (isSSL ? general : ofLogins) else {
                continue
            }
            settings.append(
                Property(
                    key: ListenerSetting.name("ssl.client.auth", of: listener), value: value,
                    origin: variables[own] == nil ? "KAFKA_TLS_CLIENT_AUTH" : own))
        }
        return settings.filter { given[$0.key] == nil }
    }

    private func storeSettings(
        needsKeyStore: Bool, _ given: GivenSettings
    ) throws(ConfigurationProblems) -> [Property] {
        let type = variables["KAFKA_TLS_TYPE"]?.lowercased() ?? "jks"
        guard ["jks", "pem"].contains(type) else {
            throw ConfigurationProblems(lines: ["KAFKA_TLS_TYPE is neither JKS nor PEM"])
        }
        var settings: [String: String] = [:]
        if needsKeyStore, type == "jks" {
            settings["ssl.keystore.location"] = try certificateFile("kafka.keystore.jks")
        } else if needsKeyStore {
            settings["ssl.keystore.certificate.chain"] = try certificateText("kafka.keystore.pem")
            settings["ssl.keystore.key"] = try certificateText("kafka.keystore.key")
        }
        if given["ssl.truststore.certificates"] == nil {
            settings["ssl.truststore.location"] =
                variables["KAFKA_TLS_TRUSTSTORE_FILE"] ?? mounted("certs/kafka.truststore.\(type)")
        }
        for secret in type == "jks" ? ["key", "keystore", "truststore"] : ["key"] {
            settings["ssl.\(secret).password"] = variables["KAFKA_CERTIFICATE_PASSWORD"]
        }
        return settings.sorted { $0.key < $1.key }.map {
            Property(key: $0.key, value: $0.value, origin: "the folder certs")
        }
    }

    private func certificateFile(_ name: String) throws(ConfigurationProblems) -> String {
        guard let path = mounted("certs/\(name)") else {
            throw ConfigurationProblems(lines: [
                "a listener uses TLS, but \(name) is neither in \(paths.bitnamiVolume)/config/certs "
                    + "nor in \(paths.bitnamiConfig)/certs"
            ])
        }
        return path
    }

    private func certificateText(_ name: String) throws(ConfigurationProblems) -> String {
        let path = try certificateFile(name)
        do {
            return try files.readText(path, limit: ContainerVariables.secretSizeLimit).string
        } catch {
            throw ConfigurationProblems(lines: ["\(error)"])
        }
    }
}

extension FileSystem {
    /// True also for a file that cannot be reached. That is an error, not a reason to use defaults.
    func mayHave(_ path: String) -> Bool {
        do { return try attributes(path) != nil } catch { return true }
    }
}
