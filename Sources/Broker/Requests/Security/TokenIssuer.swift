internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// The issuer whose tokens log in on a listener (OAUTHBEARER): what they must say, and the keys that sign them.
///
/// The keys come from `sasl.oauthbearer.jwks.endpoint.url` as the start found it. They are read again after
/// `sasl.oauthbearer.jwks.endpoint.refresh.ms`, and sooner if a token names an unknown key or the last attempt failed.
/// A failure leaves the old keys in use. A file must be there at the start. A server may be away: then tokens are
/// refused until it is back.
final class TokenIssuer: Sendable {
    private enum Source {
        case file(String)
        case server(IssuerEndpoint)
    }

    private struct State {
        var keys = SigningKeys()
        var lastAttempt: MonotonicTime
        var isStale = false
    }

    /// The least time between two attempts, whatever clients send, and the longest that one takes.
    private static let pauseMilliseconds: Int64 = 5000

    let rules: TokenRules
    private let source: Source
    private let refreshMilliseconds: Int64
    private let state: Guarded<State>
    private let world: World
    private let network: any Network

    /// Blocks for the first attempt.
    init(of listener: String, _ values: ConfigurationValues, _ world: World, _ network: any Network)
        throws
    {
        func text(_ name: String) -> String {
            values.text("sasl.oauthbearer.\(name)", of: listener, for: "OAUTHBEARER") ?? ""
        }
        var rules = TokenRules()
        rules.issuer = text("expected.issuer").isEmpty ? nil : text("expected.issuer")
        rules.audiences = ConfigurationText.list(text("expected.audience"))
        rules.clockSkewSeconds = Int32(text("clock.skew.seconds")) ?? 0
        rules.subjectClaim = text("sub.claim.name")
        self.rules = rules
        self.world = world
        self.network = network
        refreshMilliseconds = Int64(text("jwks.endpoint.refresh.ms")) ?? 0
        state = Guarded(State(lastAttempt: world.clock.monotonic()))
        let url = text("jwks.endpoint.url")
        if let path = ConfigurationText.path(ofFileURL: url) {
            source = .file(path)
            let keys = try SigningKeys(
                jwks: world.files.readAll(path, limit: SigningKeys.byteLimit))
            state.withLock { $0.keys = keys }
        } else {
            let module = try values.tokenModule(of: listener)
            source = .server(try IssuerEndpoint(url, files: world.files) { module?.option($0) })
            _ = network.wait { load(then: $0) }
        }
    }

    var keys: SigningKeys { state.withLock { $0.keys } }

    /// Has the keys read again soon.
    func markStale() { state.withLock { $0.isStale = true } }

    /// Reads the keys again if that is due. Blocks for a file.
    func refresh() {
        let now = world.clock.monotonic()
        let isDue = state.withLock { state in
            let interval = max(state.isStale ? 0 : refreshMilliseconds, Self.pauseMilliseconds)
            if now.milliseconds(since: state.lastAttempt) < interval { return false }
            (state.lastAttempt, state.isStale) = (now, false)
            return true
        }
        if isDue { load {} }
    }

    private func load(then done: @escaping @Sendable () -> Void) {
        switch source {
        case .file(let path):
            use { try world.files.readAll(path, limit: SigningKeys.byteLimit) }
            done()
        case .server(let issuer):
            issuer.request(
                over: network, on: network.loops[0], byteLimit: SigningKeys.byteLimit,
                timeoutMilliseconds: Self.pauseMilliseconds
            ) { [self] document in
                let isTaken = world.background.submit(to: .lookup) { [self] in
                    use { try document.get() }
                    done()
                }
                if isTaken { return }
                markStale()
                done()
            }
        }
    }

    private func use(_ document: () throws -> Bytes) {
        do {
            let keys = try SigningKeys(jwks: document())
            state.withLock { $0.keys = keys }
        } catch {
            markStale()
            world.log(
                .error,
                "sasl.oauthbearer.jwks.endpoint.url: \(error); tokens are checked by the \(keys.count) keys known so far"
            )
        }
    }
}
