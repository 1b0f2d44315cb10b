internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// Turns Bitnami's variables for users and passwords into the settings of the SASL listeners, and
/// the SCRAM users of a new cluster. It fills in only what is not set.
///
/// Bitnami's default passwords are public, so they are used as little as possible:
/// - not at all if the container has logins of its own, in a file or a setting;
/// - not between brokers if the clients have passwords.
struct BitnamiLogins {
    private static let defaultPassword = "bitnami"
    private static let mechanismsKey = "sasl.enabled.mechanisms"

    private(set) var settings: [Property] = []
    private(set) var scramUsers: [InitialUser] = []
    private(set) var warnings: [String] = []
    /// Password variables that are set, but empty. That is a mistake, not a wish for the default.
    private var emptyVariables: [String] = []
    private let variables: ContainerVariables
    private let given: GivenSettings
    private let usesDefaults: Bool

    /// - Parameter hasFile: whether there is a JAAS file or a server.properties.
    init(_ image: BitnamiImage, beside given: GivenSettings, hasFile: Bool)
        throws(ConfigurationProblems)
    {
        (variables, self.given) = (image.variables, given)
        let hasUsers = variables["KAFKA_CLIENT_USERS"] != nil
        usesDefaults =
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
        let hasClients = listeners.contains { !controllers.contains($0) }
        let clients = hasClients || hasUsers ? try clients() : []
        var hasScram = offered.contains("SCRAM")
        for listener in listeners {
            let key = ListenerSetting.name(Self.mechanismsKey, of: listener)
            if controllers.contains(listener) {
                addControllers(listener, mechanismsKey: key)
            } else {
                addBrokers(listener, ConfigurationText.list(given[key] ?? offered), clients)
                hasScram = hasScram || given[key]?.contains("SCRAM") == true
            }
        }
        if !isBroker, given["sasl.mechanism.inter.broker.protocol"]?.hasPrefix("SCRAM") == true {
            scramUsers += [brokerLogin(clients)].compactMap { $0 }
        }
        if hasScram {
            scramUsers += clients.filter { client in !scramUsers.contains { $0.name == client.name }
            }
        }
    }

    /// Refuses passwords that would not be the ones that were meant.
    func check() throws(ConfigurationProblems) {
        if let name = emptyVariables.first {
            throw ConfigurationProblems(lines: ["\(name) is empty: give it a password"])
        }
        if given["config.providers"] != nil,
            let user = scramUsers.first(where: { ProvidedSettings.hasReference($0.password) })
        {
            throw ConfigurationProblems(lines: [
                "the password of \(user.name.printable) refers to a config provider, which works only in "
                    + "settings: give the password itself, or use the variable that ends in _FILE"
            ])
        }
    }

    private mutating func clients() throws(ConfigurationProblems) -> [InitialUser] {
        let (users, secrets) = ("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS")
        guard usesDefaults || variables[users] != nil || variables[secrets] != nil else {
            return []
        }
        func list(_ text: String) -> [String] {
            text.split { $0.isWhitespace || ",;".contains($0) }.map(String.init)
        }
        let names = list(variables[users] ?? "user")
        let passwords = list(usesDefaults ? password(secrets) : variables[secrets] ?? "")
        guard names.count == passwords.count, Set(names).count == names.count else {
            throw ConfigurationProblems(lines: [
                "\(secrets) must have one password for each of \(users), and no user may be there twice"
            ])
        }
        return zip(names, passwords).map { InitialUser(name: $0, password: $1) }
    }

    private mutating func password(_ variable: String) -> String {
        if let password = variables[variable] { return password }
        if variables.all[variable] != nil { emptyVariables.append(variable) }
        let warning = "\(variable) is not set, so Bitnami's public default password is in use"
        if !warnings.contains(warning) { warnings.append(warning) }
        return Self.defaultPassword
    }

    private mutating func addControllers(_ listener: String, mechanismsKey: String) {
        let mechanism = given["sasl.mechanism.controller.protocol"] ?? "PLAIN"
        set("sasl.mechanism.controller.protocol", mechanism)
        set(mechanismsKey, mechanism)
        guard usesDefaults || variables["KAFKA_CONTROLLER_PASSWORD"] != nil else { return }
        let login = InitialUser(
            name: variables["KAFKA_CONTROLLER_USER"] ?? "controller_user",
            password: password("KAFKA_CONTROLLER_PASSWORD"))
        setModule(listener, mechanism, own: login, users: [login])
    }

    private mutating func brokerLogin(_ clients: [InitialUser]) -> InitialUser? {
        let (name, secret) = (
            variables["KAFKA_INTER_BROKER_USER"] ?? "user", "KAFKA_INTER_BROKER_PASSWORD"
        )
        if let password = variables[secret] { return InitialUser(name: name, password: password) }
        guard usesDefaults else { return nil }
        return clients.first { $0.name == name }
            ?? InitialUser(
                name: name, password: variables["KAFKA_CLIENT_PASSWORDS"] ?? password(secret))
    }

    private mutating func addBrokers(
        _ listener: String, _ mechanisms: [String], _ clients: [InitialUser]
    ) {
        var own: InitialUser?
        if listener == given.interBrokerListenerName {
            let key = "sasl.mechanism.inter.broker.protocol"
            let mechanism =
                given[key] ?? (mechanisms.contains("PLAIN") ? "PLAIN" : mechanisms.first ?? "")
            set(key, mechanism)
            own = brokerLogin(clients)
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
