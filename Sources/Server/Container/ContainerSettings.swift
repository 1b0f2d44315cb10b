internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// Turns the variables of a container into settings, by the rules of the image `apache/kafka`.
///
/// From the weakest to the strongest: the image's defaults, the mounted file, the variables, and
/// `--override`.
struct ContainerSettings: Sendable {
    private static let prefix = "KAFKA_"
    private static let secretSizeLimit = 64 << 10

    /// Variables that name a file among the secrets, and the setting that each stands for.
    private static let secretVariables = [
        "KAFKA_SSL_KEYSTORE_FILENAME": "ssl.keystore.location",
        "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
        "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
        "KAFKA_SSL_TRUSTSTORE_FILENAME": "ssl.truststore.location",
        "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
    ]
    /// Settings that have a default in the image. An empty variable leaves them unset.
    private static let defaulted = [
        "listeners", "advertised.listeners", "log.dirs", "log.dir",
        "group.initial.rebalance.delay.ms",
    ]

    let variables: [String: String]
    let paths: ContainerPaths
    let files: any FileSystem

    /// All settings of the node, and warnings about the variables that have no effect.
    func settings(
        file: [Property], overrides: [Property]
    ) throws(ConfigurationProblems) -> (settings: [Property], warnings: [String]) {
        var warnings: [String] = []
        var own = try plainSettings(&warnings)
        let secrets = try secretSettings(beside: GivenSettings(file + own), &warnings)
        own = own.replacing(secrets)
        let defaults = defaults(
            for: GivenSettings(file + own + overrides),
            advertised: GivenSettings(own).listeners("advertised.listeners"),
            hasFile: !file.isEmpty)
        // Nodes with different listeners often share one list of variables.
        let listeners =
            GivenSettings(file + own + defaults + overrides).listenerNames
            + [ListenerAddress.metricsName, ListenerAddress.consoleName]
        own.removeAll { setting in
            guard let name = ListenerSetting(setting.key),
                !listeners.contains(where: { name.isOf($0) || name.mechanism(of: $0) != nil })
            else { return false }
            warnings.append(
                "\(setting.origin) matches no listener of this node and has no effect; "
                    + "write an underscore in a listener's name as two")
            return true
        }
        return (file.replacing(own).replacing(defaults) + overrides, warnings)
    }

    /// The setting that a variable stands for. Two underscores are an underscore, and three a dash.
    static func key(of variable: String) -> String {
        let words = variable.dropFirst(prefix.count).lowercased()
        var key = ""
        var rest = words[...]
        while !rest.isEmpty {
            let count = rest.prefix(3).prefix { $0 == "_" }.count
            key += count == 0 ? rest.prefix(1) : [".", "_", "-"][count - 1]
            rest = rest.dropFirst(max(count, 1))
        }
        return key
    }

    private func plainSettings(_ warnings: inout [String]) throws(ConfigurationProblems)
        -> [Property]
    {
        var settings: [Property] = []
        for (name, text) in variables.sorted(by: { $0.key < $1.key })
        where name.hasPrefix(Self.prefix) && name != JavaOptions.variable
            && Self.secretVariables[name] == nil
        {
            let key = Self.key(of: name)
            if text.isEmpty, Self.defaulted.contains(key) { continue }
            // Others set such variables too, such as Kubernetes for a service called kafka.
            if ConfigurationKey.broker(key) == nil, KnownKeys.answer(to: key, value: text) == nil {
                warnings.append("\(name.printable) is not a setting and has no effect")
                continue
            }
            settings.append(try Self.setting(key, text, from: name))
        }
        return settings
    }

    /// Kafka's image writes the text into a properties file, so backslashes escape. A line break
    /// within the text stays a part of the value.
    private static func setting(
        _ key: String, _ text: String, from variable: String
    ) throws(ConfigurationProblems) -> Property {
        var lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
        while lines.last?.isEmpty == true { lines.removeLast() }
        var entry = "key="
        for (index, line) in lines.enumerated() {
            for scalar in line.unicodeScalars { entry += scalar == "\r" ? "\\r" : String(scalar) }
            let continues = line.utf8.reversed().prefix { $0 == 0x5c }.count % 2 == 1
            if index < lines.count - 1 { entry += continues ? "\n" : "\\n" }
        }
        guard let value = PropertiesFile.parse(entry, name: variable).properties.first?.value else {
            throw ConfigurationProblems(lines: [
                "\(variable): \\u needs four hexadecimal digits after it; write a backslash as two"
            ])
        }
        return Property(key: key, value: value, origin: variable)
    }

    /// The settings of `KAFKA_SSL_*_FILENAME` and `KAFKA_SSL_*_CREDENTIALS`.
    ///
    /// Kafka's image reads them only if an advertised listener's name ends in SSL, and those of the
    /// trust store only if clients are asked for certificates. Then they are binding. In any other
    /// case they fill in what is not set otherwise.
    private func secretSettings(
        beside given: GivenSettings, _ warnings: inout [String]
    ) throws(ConfigurationProblems) -> [Property] {
        let hasTLS = given.listeners("advertised.listeners").contains { $0.name.hasSuffix("SSL") }
        let asksClients = ["required", "requested"].contains(given["ssl.client.auth"])
        var settings: [Property] = []
        for (name, key) in Self.secretVariables.sorted(by: { $0.key < $1.key }) {
            guard let file = variables[name], !file.isEmpty else { continue }
            let isBinding = hasTLS && (asksClients || !key.hasPrefix("ssl.truststore."))
            guard isBinding || given[key] == nil else { continue }
            let path = "\(paths.secrets)/\(file)"
            let password: String?
            do {
                _ = try files.open(path, .read)
                password =
                    key.hasSuffix(".password")
                    ? try files.readText(path, limit: Self.secretSizeLimit).firstLine : nil
            } catch {
                // The path is left out: people put the password itself into these variables.
                let reason = error.isMissing ? "does not exist" : "cannot be read"
                let problem = "\(name) names a file in \(paths.secrets) that \(reason)"
                if isBinding { throw ConfigurationProblems(lines: [problem]) }
                warnings.append(problem)
                continue
            }
            settings.append(
                try password.map { text throws(ConfigurationProblems) in
                    try Self.setting(key, text, from: name)
                } ?? Property(key: key, value: path, origin: name))
        }
        return settings
    }

    /// - Parameter advertised: those of the variable. Kafka's image derives no listeners from a file's.
    private func defaults(
        for given: GivenSettings, advertised: [ListenerAddress], hasFile: Bool
    ) -> [Property] {
        var settings: [(String, String)] = []
        if given["log.dirs"] == nil, given["log.dir"] == nil {
            settings.append(("log.dirs", paths.data))
        }
        guard given["listeners"] == nil else { return Self.properties(settings) }
        if advertised.isEmpty {
            settings.append(("listeners", "PLAINTEXT://:9092"))
        } else {
            let listeners = advertised.map { "\($0.name)://:\($0.port)" }
            settings.append(("listeners", listeners.joined(separator: ",")))
        }
        if given["advertised.listeners"] == nil, !hasFile {
            // The address of a published port 9092 on the container's host.
            settings.append(("advertised.listeners", "PLAINTEXT://localhost:9092"))
        }
        return Self.properties(settings)
    }

    private static func properties(_ defaults: [(String, String)]) -> [Property] {
        defaults.map { Property(key: $0, value: $1, origin: "the image's default") }
    }
}

extension [Property] {
    /// These settings without the ones that `others` also has, followed by `others`.
    fileprivate func replacing(_ others: [Property]) -> [Property] {
        filter { own in !others.contains { $0.key == own.key } } + others
    }
}
