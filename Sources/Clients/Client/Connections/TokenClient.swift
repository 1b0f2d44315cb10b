internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Fetches a client's tokens from an issuer by client credentials. All connections share one token.
struct TokenClient: Sendable {
    private let token: FetchedToken
    private let issuer: IssuerEndpoint
    private let form: HTTPForm

    var credentials: ClientCredentials { token.credentials }

    /// Reads the stores for the issuer, and fetches nothing yet.
    init(url: String, files: any FileSystem, _ setting: (String) -> String?) throws {
        let module = try setting("sasl.jaas.config").map { text in
            do { return try LoginModule(text) } catch {
                throw ClientError.invalid("sasl.jaas.config: \(error)")
            }
        }
        let request = try TokenRequest(module: module, setting)
        form = HTTPForm(request.form, authorization: request.authorization.exposed)
        token = FetchedToken(module: module)
        do {
            issuer = try IssuerEndpoint(url, files: files) { name in
                // librdkafka's name for the issuer's authority.
                let isAuthority = name == "ssl.truststore.location"
                return module?.option(name) ?? (isAuthority ? setting("https.ca.location") : nil)
            }
        } catch { throw ClientError.invalid("sasl.oauthbearer.token.endpoint.url: \(error)") }
    }

    /// Returns once there is a token to log in with. One that is due but still usable is renewed in
    /// the background, so that a slow issuer delays no connection.
    func prepare(
        _ network: any Network, _ loop: any EventLoop, _ clock: any Clock,
        timeoutMilliseconds: Int64
    ) async throws {
        func fetch(_ done: @escaping @Sendable (Result<Void, any Error>) -> Void) {
            issuer.request(
                form, over: network, on: loop, byteLimit: FetchedToken.byteLimit,
                timeoutMilliseconds: timeoutMilliseconds
            ) { response in done(Result { try token.accept(response.get(), clock) }) }
        }
        let now = clock.monotonic()
        if token.isUsable(at: now) {
            // A failure that lasts is reported when the token is no longer usable.
            if token.claimAttempt(at: now) { fetch { _ in } }
            return
        }
        do {
            let fetched = Promise<Void>()
            fetch { fetched.finish($0) }
            try await fetched.valueOrCancel()
        } catch {
            if error is CancellationError { throw error }
            let (address, reason) = ("\(issuer.address.endpoint)", "no token from it: \(error)")
            // A client that has been running outlasts an issuer that is away for a while.
            if !token.isMissing, (error as? HTTPFailure)?.mayPass == true {
                throw ClientError.connectionLost(address: address, reason: reason)
            }
            throw ClientError.loginFailed(address: address, reason: reason)
        }
    }
}
