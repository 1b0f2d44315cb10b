internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// What this node logs in with at one listener of the others.
struct NodeLogin: Sendable {
    let credentials: ClientCredentials
    /// nil unless the mechanism is OAUTHBEARER.
    let token: (any NodeToken)?

    /// Blocks for the first token.
    init(
        at peer: PeerListener, _ values: ConfigurationValues, _ world: World, _ network: any Network
    ) throws {
        let mechanism = values.optionalText(peer.mechanismKey) ?? ""
        func text(_ setting: String) -> String {
            values.text(setting, of: peer.name, for: mechanism) ?? ""
        }
        guard mechanism == "OAUTHBEARER" else {
            credentials = try ClientCredentials(
                mechanism: mechanism, jaasConfig: text("sasl.jaas.config"))
            token = nil
            return
        }
        let url = text(IssuedToken.urlKey)
        if url.isEmpty {
            throw LoginRefused(
                "set \(IssuedToken.urlKey) to the issuer's token endpoint, or to file:///PATH, "
                    + "a file that holds a current token")
        }
        if let path = ConfigurationText.path(ofFileURL: url) {
            let file = try TokenFile(path, world.files)
            (credentials, token) = (ClientCredentials { file.current }, file)
        } else {
            let module = try values.tokenModule(of: peer.name)
            let issued = IssuedToken(
                from: try IssuerEndpoint(url, files: world.files) { module?.option($0) },
                by: try TokenRequest(module: module, text), FetchedToken(module: module), world,
                network)
            _ = network.wait { issued.fetch(then: $0) }
            (credentials, token) = (issued.token.credentials, issued)
        }
    }
}

extension ConfigurationValues {
    /// A listener's login module for OAUTHBEARER, if it has one.
    func tokenModule(of listener: String) throws(LoginRefused) -> LoginModule? {
        let key = "sasl.jaas.config"
        guard let text = text(key, of: listener, for: "OAUTHBEARER"), !text.isEmpty else {
            return nil
        }
        do { return try LoginModule(text) } catch { throw LoginRefused("\(key): \(error)") }
    }
}

/// A token that is kept in memory, since logins run on event loops.
protocol NodeToken: Sendable {
    /// Called every few seconds, off the loops. A failure leaves the old token in use.
    func renew() throws
}

/// A token that somebody else renews.
private final class TokenFile: NodeToken {
    private let path: String
    private let files: any FileSystem
    private let token = Guarded(Secret([]))

    init(_ path: String, _ files: any FileSystem) throws(FileError) {
        self.path = path
        self.files = files
        try renew()
    }

    var current: Secret { token.withLock { $0 } }

    func renew() throws(FileError) {
        let text = try files.readText(path, limit: 64 << 10).trimmed
        token.withLock { $0 = Secret(text) }
    }
}

/// A token that this node fetches by client credentials. The issuer may be away at the start. The
/// node then runs, and cannot log in until the issuer is back.
private struct IssuedToken: NodeToken {
    static let urlKey = "sasl.oauthbearer.token.endpoint.url"
    private static let timeoutMilliseconds: Int64 = 5000

    let token: FetchedToken
    private let issuer: IssuerEndpoint
    private let form: HTTPForm
    private let world: World
    private let network: any Network

    init(
        from issuer: IssuerEndpoint, by request: TokenRequest, _ token: FetchedToken,
        _ world: World, _ network: any Network
    ) {
        self.issuer = issuer
        self.token = token
        self.world = world
        self.network = network
        form = HTTPForm(request.form, authorization: request.authorization.exposed)
    }

    func renew() { fetch {} }

    /// Asks the issuer if that is due.
    func fetch(then done: @escaping @Sendable () -> Void) {
        guard token.claimAttempt(at: world.clock.monotonic()) else { return done() }
        issuer.request(
            form, over: network, on: network.loops[0], byteLimit: FetchedToken.byteLimit,
            timeoutMilliseconds: Self.timeoutMilliseconds
        ) { response in
            do { try token.accept(response.get(), world.clock) } catch {
                let state = token.isMissing ? "has no token" : "keeps its old token"
                world.log(.error, "\(Self.urlKey): \(error); this node \(state), and asks again")
            }
            done()
        }
    }
}
