internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// What a listener knows clients by.
enum ListenerSecurity: Sendable {
    case certificate(PrincipalMapping)
    case login(LoginRules)

    var login: LoginRules? { if case .login(let rules) = self { rules } else { nil } }
}

/// What a listener asks of those who log in.
final class LoginRules: Sendable {
    /// In the order of `sasl.enabled.mechanisms`.
    let mechanisms: [String]
    /// Of PLAIN.
    let users: LoginModule?
    /// How long a login is good for, in milliseconds, by mechanism. Without an entry it lasts as long
    /// as the connection.
    let lifetimes: [String: Int64]
    /// How long a refusal is held back, so that guessing takes its time.
    let refusalDelay: Int64
    /// Of SCRAM on the controller listener that `zookeeper.connect` implies.
    let nodeUser: NodeUser?
    /// Of OAUTHBEARER.
    let issuer: TokenIssuer?
    /// A password alone is not enough there.
    let needsCertificate: Bool
    let world: World

    /// The longest message of a login (`sasl.server.max.receive.size`).
    let mostBytes: Int

    init(of listener: String, _ values: ConfigurationValues, _ world: World, _ network: any Network)
        throws
    {
        func text(_ setting: String) -> String { values.text(setting, of: listener) ?? "" }
        let mechanisms = ConfigurationText.list(text("sasl.enabled.mechanisms"))
        self.mechanisms = mechanisms
        users = values.text("sasl.jaas.config", of: listener, for: "PLAIN").flatMap {
            try? LoginModule($0)
        }
        lifetimes = mechanisms.reduce(into: [:]) { lifetimes, mechanism in
            let text = values.text("connections.max.reauth.ms", of: listener, for: mechanism)
            lifetimes[mechanism] = Int64(text ?? "").flatMap { $0 > 0 ? $0 : nil }
        }
        nodeUser =
            listener == ZooKeeperConfiguration.listenerName
            ? NodeUser(at: listener, values, world.random) : nil
        refusalDelay = values.int64("connection.failed.authentication.delay.ms")
        issuer =
            mechanisms.contains("OAUTHBEARER")
            ? try TokenIssuer(of: listener, values, world, network) : nil
        needsCertificate = text("ssl.client.auth") == "required"
        self.world = world
        mostBytes = Int(text("sasl.server.max.receive.size")) ?? 0
    }
}
