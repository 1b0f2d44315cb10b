internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// Turns the variables of a container into settings, by the rules of Apache's and Confluent's
/// images, and of Bitnami's if it was written for that one.
///
/// From the weakest to the strongest: the image's defaults, the mounted file, the variables, and
/// `--override`.
struct ContainerSettings: Sendable {
    struct Outcome {
        var settings: [Property] = []
        var scramUsers: [InitialUser] = []
        /// About the variables that have no effect.
        var warnings: [String] = []
    }

    private static let prefix = "KAFKA_"
    /// The entry point sets it if `zookeeper.connect` names the image's `zookeeper-server-start`.
    private static let aloneVariable = "APUS_WITHOUT_ZOOKEEPER"
    /// Variables with the prefix that are used elsewhere.
    private static let otherVariables = [
        JavaOptions.variable, WantedTopics.variable, WantedTopics.separatorVariable, "KAFKA_HOME",
    ]
    /// If one of these is lost to a misspelling, clients get in that should not.
    private static let guards = ["authorizer.class.name", "ssl.client.auth"]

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

    let variables: ContainerVariables
    let paths: ContainerPaths
    let files: any FileSystem
    let bitnami: BitnamiImage?
    /// For config providers, which also see the variables of Kubernetes' services.
    private let environment: [String: String]

    init(variables: [String: String], paths: ContainerPaths, files: any FileSystem)
        throws(ConfigurationProblems)
    {
        environment = variables
        let given = ContainerVariables(variables)
        bitnami = try BitnamiImage(given, paths: paths, files: files)
        (self.variables, self.paths, self.files) = (bitnami?.variables ?? given, paths, files)
    }

    /// The server.properties that is mounted, if any.
    var file: String? {
        files.mayHave(paths.settings) ? paths.settings : bitnami?.mounted("server.properties")
    }

    /// `KAFKA_OPTS`, or else the JAAS file that Bitnami's image finds by itself.
    var javaOptions: JavaOptions {
        let text = variables[JavaOptions.variable] ?? ""
        guard JavaOptions(text).loginFile.map(files.mayHave) != true,
            let path = bitnami?.mounted("kafka_jaas.conf")
        else { return JavaOptions(text) }
        return JavaOptions("\(text) -Djava.security.auth.login.config=\(path)")
    }

    /// True also for a file that is named and missing, unless it is the one that Bitnami's image writes.
    private var hasOwnLoginFile: Bool {
        guard let path = javaOptions.loginFile else { return false }
        return files.mayHave(path)
            || !(path.hasPrefix("/opt/bitnami/") && path.hasSuffix("/kafka_jaas.conf"))
    }

    /// All settings of the node.
    func settings(file: [Property], overrides: [Property]) throws(ConfigurationProblems) -> Outcome
    {
        var warnings: [String] = []
        var own = try plainSettings(&warnings)
        own = own.replacing(try secretSettings(beside: resolved(file + own), &warnings))
        let origin = own.first { $0.key == "advertised.listeners" }?.origin
        var advertised = origin == nil ? [] : resolved(file + own).listeners("advertised.listeners")
        // Bitnami's image stays at 9092 whichever port is advertised.
        if origin?.hasPrefix(BitnamiImage.prefix) == true, advertised.map(\.name) == ["PLAINTEXT"] {
            advertised = [ListenerAddress(name: "PLAINTEXT", host: "", port: 9092)]
        }
        let defaults = ContainerDefaults(
            for: resolved(file + own + overrides),
            advertised: advertised,
            data: bitnami?.dataDirectory ?? paths.data, hasFile: !file.isEmpty,
            isBitnami: bitnami != nil
        ).settings
        own = try matchingListeners(own, resolved(file + own + defaults + overrides), &warnings)
        var outcome = Outcome(settings: file.replacing(own).replacing(defaults), warnings: warnings)
        if let bitnami {
            let given = resolved(outcome.settings + overrides)
            try bitnami.check(given, &outcome.warnings)
            let logins = try BitnamiLogins(
                bitnami, beside: given,
                hasFile: !file.isEmpty || hasOwnLoginFile)
            try logins.check()
            let all = outcome.settings.replacing(
                try bitnami.tlsSettings(beside: given) + logins.settings)
            outcome.warnings += logins.warnings
            outcome.settings = bitnami.keepingEarlierVolume(all, given, &outcome.warnings)
            outcome.scramUsers = logins.scramUsers
        }
        let added = AddedScramUsers(variables)
        outcome.scramUsers += added.users
        outcome.warnings += added.warnings
        outcome.settings += overrides
        if variables[Self.aloneVariable] != nil {
            outcome.settings = ZooKeeperEra.withoutZooKeeper(outcome.settings)
        }
        return outcome
    }

    /// With the values of config providers. `ConfigurationLoader` reports those that are missing.
    private func resolved(_ properties: [Property]) -> GivenSettings {
        GivenSettings(ProvidedSettings(properties, files: files) { environment[$0] }.properties)
    }

    /// Gives each setting of one listener that listener's name, and drops those of other nodes,
    /// which often share one list of variables.
    private func matchingListeners(
        _ settings: [Property], _ given: GivenSettings, _ warnings: inout [String]
    ) throws(ConfigurationProblems) -> [Property] {
        let own = given.listenerNames + [ListenerAddress.metricsName, ListenerAddress.consoleName]
        var matched: [Property] = []
        for setting in settings {
            guard let name = ListenerSetting(setting.key) else {
                matched.append(setting)
                continue
            }
            if let key = name.respelt(for: own) {
                matched = matched.replacing([
                    Property(key: key, value: setting.value, origin: setting.origin)
                ])
            } else if Self.guards.contains(where: setting.key.hasSuffix), setting.value != "none",
                name.respelt(for: given.mappedListenerNames) == nil
            {
                throw ConfigurationProblems(lines: [
                    "\(setting.origin) matches no listener, so it would protect none: correct or remove it"
                ])
            } else {
                warnings.append(
                    "\(setting.origin) matches no listener of this node and has no effect")
            }
        }
        return matched
    }

    /// The setting that a variable stands for. Two underscores are an underscore, and three a dash.
    static func key(of variable: String) -> String {
        let own = variable.hasPrefix(BitnamiImage.prefix) ? BitnamiImage.prefix : prefix
        let words = variable.dropFirst(own.count).lowercased()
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
        // As in Bitnami's image, KAFKA_NAME overrides KAFKA_CFG_NAME.
        let names = variables.all.keys.sorted().filter {
            $0.hasPrefix(Self.prefix) && !Self.otherVariables.contains($0)
                && Self.secretVariables[$0] == nil
                && !BitnamiImage.isOwn($0)
        }
        let isBitnamis = { (name: String) in name.hasPrefix(BitnamiImage.prefix) }
        var settings: [Property] = []
        for name in names.filter(isBitnamis) + names.filter({ !isBitnamis($0) }) {
            guard let setting = try plainSetting(name, &warnings) else { continue }
            if let other = settings.first(where: { $0.key == setting.key }),
                other.value != setting.value
            {
                let conflict = "\(other.origin) and \(name) differ"
                if Self.guards.contains(where: setting.key.hasSuffix) {
                    throw ConfigurationProblems(lines: ["\(conflict): remove one of them"])
                }
                warnings.append("\(conflict); \(name) is used")
            }
            settings = settings.replacing([setting])
        }
        return settings
    }

    /// nil if the variable sets nothing.
    private func plainSetting(_ name: String, _ warnings: inout [String])
        throws(ConfigurationProblems) -> Property?
    {
        let key = Self.key(of: name)
        let text = variables.all[name] ?? ""
        if text.isEmpty, Self.defaulted.contains(key) { return nil }
        // Clients and the images' own scripts have such variables too.
        if ConfigurationKey.broker(key) == nil, KnownKeys.answer(to: key, value: text) == nil {
            // A short name, such as that of KAFKA_SSL, is near too much.
            if key.count > 12, !["", "none"].contains(text),
                let meant = NearestName.find(key, among: Self.guards)
            {
                throw ConfigurationProblems(lines: [
                    "\(name.printable) is not a setting, and looks like \(meant): correct or remove it"
                ])
            }
            warnings.append("\(name.printable) is not a setting and has no effect")
            return nil
        }
        // Kafka takes any text here as long as the listener needs no login.
        if key.hasPrefix("sasl.mechanism."), text.isEmpty || text == "PLAINTEXT" {
            warnings.append("\(name) names no SASL mechanism and has no effect")
            return nil
        }
        return try Self.setting(key, text, from: name)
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
            guard let file = variables[name] else { continue }
            let isBinding = hasTLS && (asksClients || !key.hasPrefix("ssl.truststore."))
            guard isBinding || given[key] == nil else { continue }
            let path = "\(paths.secrets)/\(file)"
            let password: String?
            do {
                _ = try files.open(path, .read)
                password =
                    key.hasSuffix(".password")
                    ? try files.readText(path, limit: ContainerVariables.secretSizeLimit).firstLine
                    : nil
            } catch {
                // The path is left out: people put the password itself into these variables.
                let reason = error.isMissing ? "does not exist" : error.secretReason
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
}
