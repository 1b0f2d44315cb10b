/// What a client or a node logs in with. Make it once and use it for every connection: its copies
/// share the salted password of SCRAM, which is slow to compute.
public struct ClientCredentials: Sendable {
    /// Returns the current token. Called at each login, on the caller's thread.
    public typealias TokenSource = @Sendable () throws(LoginRefused) -> Secret

    enum Kind: Sendable {
        case plain(PlainLogin)
        case scram(user: String, ScramPassword)
        case bearer(TokenSource, extensions: [String: Secret])
    }

    /// The name to send in SaslHandshake.
    public let mechanism: String
    let kind: Kind

    /// For PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
    public init(mechanism: String, user: String, password: Secret) throws(LoginRefused) {
        self.mechanism = mechanism
        if let scram = ScramMechanism(name: mechanism) {
            kind = .scram(user: user, ScramPassword(scram, password))
        } else if mechanism == "PLAIN" {
            kind = .plain(PlainLogin(user: user, password: password))
        } else {
            throw LoginRefused(
                "sasl.mechanism is '\(mechanism)': use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"
                    + " with a password, or OAUTHBEARER with a token")
        }
        if user.isEmpty || password.exposed.isEmpty {
            throw LoginRefused(
                "\(mechanism) needs username=\"...\" and password=\"...\" in sasl.jaas.config")
        }
    }

    /// For OAUTHBEARER.
    public init(extensions: [String: Secret] = [:], token: @escaping TokenSource) {
        mechanism = BearerMessage.mechanism
        kind = .bearer(token, extensions: extensions)
    }

    /// From the values of `sasl.mechanism` and `sasl.jaas.config`.
    ///
    /// OAUTHBEARER sends the options `extension_<name>` as extensions. Without `token` it sends
    /// the token in the option `oauth.access.token`.
    ///
    /// - Throws: a sentence that holds no secret.
    public init(
        mechanism: String, jaasConfig: String, token: TokenSource? = nil
    ) throws(LoginRefused) {
        let module: LoginModule
        do { module = try LoginModule(jaasConfig) } catch {
            throw LoginRefused("sasl.jaas.config: \(error)")
        }
        if mechanism != BearerMessage.mechanism {
            let own = module.ownLogin
            try self.init(
                mechanism: mechanism, user: own?.user ?? "", password: own?.password ?? Secret([]))
        } else if let token {
            self.init(extensions: module.extensions, token: token)
        } else if let fixed = module.token {
            self.init(extensions: module.extensions) { fixed }
        } else {
            throw LoginRefused("\(mechanism) needs oauth.access.token=\"...\" in sasl.jaas.config")
        }
    }
}
