internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

extension BrokerConnection {
    /// Logs in by SASL, before any other request is sent.
    ///
    /// - Parameter timeout: for each answer, in milliseconds.
    /// - Returns: when the connection has to be replaced; nil if its session does not end (KIP-368).
    func logIn(_ credentials: ClientCredentials, _ world: World, timeout: Int64) async throws
        -> MonotonicTime?
    {
        var deadline: MonotonicTime { world.clock.monotonic().adding(milliseconds: timeout) }
        try await choose(credentials.mechanism, by: deadline)
        do {
            var login = try ClientLogin(credentials, random: world.random)
            var request = SaslAuthenticateRequest()
            request.authBytes = login.first
            while true {
                let sent = world.clock.monotonic()
                let response = try await call(request, by: deadline)
                guard response.errorCode == 0 else {
                    throw LoginRefused(response.errorMessage ?? "error \(response.errorCode)")
                }
                guard case .send(let next) = try login.take(response.authBytes) else {
                    let lifetime = response.sessionLifetimeMs
                    return lifetime > 0 ? sent.adding(milliseconds: lifetime / 5 * 4) : nil
                }
                request.authBytes = next
            }
        } catch let error as LoginRefused {
            let reason = error.description.dropLast(error.description.hasSuffix(".") ? 1 : 0)
            let advice =
                credentials.mechanism == "OAUTHBEARER"
                ? "get a new token" : "check the user name, the password and sasl.mechanism"
            throw ClientError.loginFailed(address: address, reason: "\(reason); \(advice)")
        }
    }

    private func choose(_ mechanism: String, by deadline: MonotonicTime) async throws {
        var request = SaslHandshakeRequest()
        request.mechanism = mechanism
        let response = knows(.saslHandshake) ? try await call(request, by: deadline) : nil
        if response?.errorCode == 0 { return }
        let reason = response?.offered.map {
            "it does not support \(mechanism); set sasl.mechanism to \($0)"
        }
        throw ClientError.loginFailed(
            address: address,
            reason: reason
                ?? "this listener does not use SASL; set security.protocol to SSL or PLAINTEXT")
    }

    /// Throws if the listener wants a login. Only such a listener names its mechanisms.
    func expectNoLogin(by deadline: MonotonicTime) async throws {
        guard let offered = try? await call(SaslHandshakeRequest(), by: deadline).offered else {
            return
        }
        close()
        throw ClientError.loginFailed(
            address: address,
            reason: "this client has no credentials; set security.protocol to SASL_SSL or "
                + "SASL_PLAINTEXT, and sasl.mechanism to \(offered)")
    }
}

extension SaslHandshakeResponse {
    /// The listener's mechanisms, if it refused the one that was asked for.
    fileprivate var offered: String? {
        errorCode == ErrorCode.unsupportedSaslMechanism.rawValue
            ? mechanisms.joined(separator: " or ") : nil
    }
}
