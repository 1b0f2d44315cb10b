internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// Turns Bitnami's variables for users and passwords into the settings of the SASL listeners, and
/// the SCRAM users of a new cluster. It fills in only what is not set.
///
/// Bitnami's default password is public, so there is none here. Where that image would use it, the
/// start fails, unless:
/// - the container has logins of its own, in a file or a setting;
/// - it is the brokers' password, and the clients have passwords.
struct BitnamiLogins {
    private static let mechanismsKey = "sasl.enabled.mechanisms"

    private(set) var settings: [Property] = []
    private(set) var scramUsers: [InitialUser] = []
    private(set) var warnings: [String] = []
    private let variables: ContainerVariables
    private let given: GivenSettings
    /// Whether the variables are the only source of logins. Users then have Bitnami's default names.
    private let needsVariables: Bool

    /// - Parameter hasFile: whether there is a JAAS file or a server.properties.
    init(_ image: BitnamiImage, beside given: GivenSettings, hasFile: Bool)
        throws(ConfigurationProblems)
    {
        (variables, self.given) = (image.variables, given)
        let hasUsers = variables["KAFKA_CLIENT_USERS"] != nil
        needsVariables =
            (image.setsListeners || hasUsers) && !hasFile
            && !given.properties.contains { $0.key.hasSuffix("sasl.jaas.config") }
            && given["sasl.scram.initial.user"] == nil
        let listeners = given.saslListenerNames
        let isBroker = given["process.roles"]?.contains("broker") ?? true
        if listeners.isEmpty, isBroker, hasUsers {
            warnings.append("KAFKA_CLIENT_USERS has no effect: no listener uses SASL")
        }
        // A controller creates the brokers' SCRAM users, whatever its own listener is.
        if listeners.isEmpty, isBroker || !hasUsers { return }
        let offered = given[Self.mechanismsKey] ?? "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
        set(Self.mechanismsKey, offered)
        let controllers = ConfigurationText.list(
            given["controller.listener.names"]?.lowercased() ?? "")
        let hasClients = listeners.contains { listener in
            let own = given[ListenerSetting.name(Self.mechanismsKey, of: listener)]
            return !controllers.contains(listener) && Self.takesPasswords(own ?? offered)
        }
        let clients = hasClients || hasUsers ? try clients() : []
        var hasScram = offered.contains("SCRAM")
        for listener in listeners {
            let key = ListenerSetting.name(Self.mechanismsKey, of: listener)
            if controllers.contains(listener) {
                try addControllers(listener, mechanismsKey: key)
            } else {
                try addBrokers(listener, ConfigurationText.list(given[key] ?? offered), clients)
                hasScram = hasScram || given[key]?.contains("SCRAM") == true
            }
        }
        if !isBroker, given["sasl.mechanism.inter.broker.protocol"]?.hasPrefix("SCRAM") == true {
            scramUsers += [try brokerLogin(clients)].compactMap { $0 }
        }
        if hasScram {
            scramUsers += clients.filter { client in !scramUsers.contains { $0.name == client.name }
            }
        }
    }

    /// Refuses passwords that would not be the ones that were meant.
    func check() throws(ConfigurationProblems) {
        if given["config.providers"] != nil,
            let user = scramUsers.first(where: { ProvidedSettings.hasReference($0.password) })
        {
            throw ConfigurationProblems(lines: [
                "the password of \(user.name.printable) refers to a config provider, which works only in "
                    + "settings: give the password itself, or use the variable that ends in _FILE"
            ])
        }
    }

    private static func takesPasswords(_ mechanisms: String) -> Bool {
        mechanisms.contains("PLAIN") || mechanisms.contains("SCRAM")
    }

    private func clients() throws(ConfigurationProblems) -> [InitialUser] {
        let (users, secrets) = ("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS")
        guard needsVariables || variables[users] != nil || variables[secrets] != nil else {
            return []
        }
        func list(_ text: String) -> [String] {
            text.split { $0.isWhitespace || ",;".contains($0) }.map(String.init)
        }
        let names = list(variables[users] ?? "user")
        let passwords = try list(needsVariables ? password(secrets) : variables[secrets] ?? "")
        guard names.count == passwords.count, Set(names).count == names.count else {
            throw ConfigurationProblems(lines: [
                "\(secrets) must have one password for each of \(users), and no user may be there twice"
            ])
        }
        return zip(names, passwords).map { InitialUser(name: $0, password: $1) }
    }

    private func password(_ variable: String) throws(ConfigurationProblems) -> String {
        if let password = variables[variable] { return password }
        let problem =
            variables.all[variable] == nil
            ? "is not set, and Bitnami's public default password is not accepted" : "is empty"
        throw ConfigurationProblems(lines: ["\(variable) \(problem): give it a password"])
    }

    private mutating func addControllers(_ listener: String, mechanismsKey: String)
        throws(ConfigurationProblems)
    {
        let mechanism = given["sasl.mechanism.controller.protocol"] ?? "PLAIN"
        set("sasl.mechanism.controller.protocol", mechanism)
        set(mechanismsKey, mechanism)
        guard Self.takesPasswords(mechanism),
            needsVariables || variables["KAFKA_CONTROLLER_PASSWORD"] != nil
        else { return }
        let login = InitialUser(
            name: variables["KAFKA_CONTROLLER_USER"] ?? "controller_user",
            password: try password("KAFKA_CONTROLLER_PASSWORD"))
        setModule(listener, mechanism, own: login, users: [login])
    }

    private func brokerLogin(_ clients: [InitialUser]) throws(ConfigurationProblems)
        -> InitialUser?
    {
        let (name, secret) = (
            variables["KAFKA_INTER_BROKER_USER"] ?? "user", "KAFKA_INTER_BROKER_PASSWORD"
        )
        if let password = variables[secret] { return InitialUser(name: name, password: password) }
        guard needsVariables else { return nil }
        if let client = clients.first(where: { $0.name == name }) { return client }
        let source = variables["KAFKA_CLIENT_PASSWORDS"] == nil ? secret : "KAFKA_CLIENT_PASSWORDS"
        return InitialUser(name: name, password: try password(source))
    }

    private mutating func addBrokers(
        _ listener: String, _ mechanisms: [String], _ clients: [InitialUser]
    ) throws(ConfigurationProblems) {
        var own: InitialUser?
        if listener == given.interBrokerListenerName {
            let key = "sasl.mechanism.inter.broker.protocol"
            let mechanism =
                given[key] ?? (mechanisms.contains("PLAIN") ? "PLAIN" : mechanisms.first ?? "")
            set(key, mechanism)
            if mechanisms.contains(where: Self.takesPasswords) { own = try brokerLogin(clients) }
            if let own, mechanism.hasPrefix("SCRAM") { scramUsers.append(own) }
            if own == nil, mechanism == "PLAIN", !clients.isEmpty {
                warnings.append(
                    "KAFKA_CLIENT_USERS has no effect on PLAIN of listener \(listener), whose logins "
                        + "are in a file or a setting")
                return
            }
        }
        for mechanism in mechanisms {
            // With only the brokers' login in the variables, the users of PLAIN are in the file.
            if mechanism == "PLAIN", clients.isEmpty { continue }
            setModule(listener, mechanism, own: own, users: clients + [own].compactMap { $0 })
        }
    }

    private mutating func setModule(
        _ listener: String, _ mechanism: String, own: InitialUser?, users: [InitialUser]
    ) {
        func quoted(_ text: String) -> String {
            let escaped = text.unicodeScalars.map { $0 == "\\" || $0 == "\"" ? "\\\($0)" : "\($0)" }
            return "\"\(escaped.joined())\""
        }
        var options =
            own.map { ["username=\(quoted($0.name))", "password=\(quoted($0.password))"] } ?? []
        let module: String
        if mechanism == "PLAIN" {
            module = "PlainLoginModule"
            options += users.map { "\(quoted("user_" + $0.name))=\(quoted($0.password))" }
        } else if mechanism.hasPrefix("SCRAM"), own != nil {
            module = "ScramLoginModule"
        } else {
            return
        }
        // The variables must not replace logins that the listener has for all mechanisms.
        guard given[ListenerSetting.name("sasl.jaas.config", of: listener)] == nil else { return }
        set(
            ListenerSetting.name("\(mechanism.lowercased()).sasl.jaas.config", of: listener),
            "\(module) required \(options.joined(separator: " "));")
    }

    private mutating func set(_ key: String, _ value: String) {
        guard given[key] == nil else { return }
        settings = settings.replacing([Property(key: key, value: value, origin: "Bitnami's logins")]
        )
    }
}
