package import ApusPrimitives
package import ApusSecurity
package import ApusWireProtocol

/// Makes one connection ready for requests, and keeps it so. Performs no I/O.
///
/// States: *asking* for versions (KIP-35, KIP-511); *choosing* a SASL mechanism; *authenticating*;
/// *ready*. Without credentials it is ready after the versions. From `renewalTime` on, `renew` leads
/// through the login again on the same connection (KIP-368).
/// Inputs: `begin`, `renew`, and the response to its last request. Effect: the next request.
///
/// The driver sends nothing else until it is ready, and ends the connection after a `Failure`.
package struct Handshake: Sendable {
    package struct Request: Sendable {
        package let message: any RequestMessage
        package let version: Int16
    }

    package enum Failure: Error, Sendable {
        case malformed(APIKey, DecodeError)
        case versionsRefused(code: Int16)
        /// The listener does not use SASL, or takes no login now.
        case noLogin
        case mechanismRefused(offered: [String])
        /// With the other side's words, if it gave any.
        case credentialsRefused(code: Int16, reason: String?)
        /// This side has no token, or does not accept the other side's part of the login.
        case abandoned(LoginRefused)
    }

    private enum State {
        case asking(version: Int16)
        case choosing(ClientCredentials, version: Int16)
        case authenticating(ClientLogin, version: Int16, since: MonotonicTime)
        case ready
    }

    /// Empty until the other side has told them.
    package private(set) var versions = SupportedVersions()
    /// From then on a request needs a new login before it. nil if the session does not end.
    package private(set) var renewalTime: MonotonicTime?
    private let credentials: ClientCredentials?
    private let random: any RandomSource
    private var state = State.ready

    /// - Parameter credentials: nil for no login.
    package init(credentials: ClientCredentials?, random: any RandomSource) {
        self.credentials = credentials
        self.random = random
    }

    /// The first request of a connection.
    ///
    /// - Parameter version: of ApiVersions. If the other side lacks it, a lower one follows.
    package mutating func begin(version: Int16 = ApiVersionsRequest.versions.upperBound) -> Request
    {
        (state, renewalTime) = (.asking(version: version), nil)
        return Request(message: ApiVersionsRequest.ofThisProgram, version: version)
    }

    /// The first request of a login; nil if there are no credentials.
    package mutating func renew() throws(Failure) -> Request? {
        (state, renewalTime) = (.ready, nil)
        guard let credentials else { return nil }
        // After version 0, the login's messages would be sent without SaslAuthenticate.
        let ours = 1...SaslHandshakeRequest.versions.upperBound
        guard let version = versions.highest(of: .saslHandshake, among: ours) else {
            throw .noLogin
        }
        var request = SaslHandshakeRequest()
        request.mechanism = credentials.mechanism
        state = .choosing(credentials, version: version)
        return Request(message: request, version: version)
    }

    /// Takes the body of the response to the last request.
    ///
    /// - Returns: the next request, or nil once the connection is ready.
    package mutating func receive(_ body: ByteReader, now: MonotonicTime) throws(Failure)
        -> Request?
    {
        switch state {
        case .asking(let version):
            return try learnVersions(body, version)
        case .choosing(let credentials, let version):
            let response: SaslHandshakeResponse = try Self.decode(body, version)
            if let offered = response.offeredMechanisms {
                throw .mechanismRefused(offered: offered)
            }
            guard response.errorCode == 0 else { throw .noLogin }
            let login: ClientLogin
            do { login = try ClientLogin(credentials, random: random) } catch {
                throw .abandoned(error)
            }
            return try authenticate(login, with: login.first, now: now)
        case .authenticating(var login, let version, let since):
            let response: SaslAuthenticateResponse = try Self.decode(body, version)
            guard response.errorCode == 0 else {
                throw .credentialsRefused(code: response.errorCode, reason: response.errorMessage)
            }
            let step: ClientLogin.Step
            do { step = try login.take(response.authBytes) } catch { throw .abandoned(error) }
            if case .send(let next) = step { return try authenticate(login, with: next, now: now) }
            // The last quarter is left for requests that are on their way.
            let lifetime = response.sessionLifetimeMs
            renewalTime = lifetime > 0 ? since.adding(milliseconds: lifetime - lifetime / 4) : nil
            state = .ready
            return nil
        case .ready: preconditionFailure("a handshake got a response that it did not ask for")
        }
    }

    private mutating func learnVersions(_ body: ByteReader, _ version: Int16) throws(Failure)
        -> Request?
    {
        var peek = body
        let isTooNew = (try? peek.readInt16()) == ErrorCode.unsupportedVersion.rawValue
        // That error comes in the layout of version 0.
        let response: ApiVersionsResponse = try Self.decode(body, isTooNew ? 0 : version)
        let told = SupportedVersions(response)
        if isTooNew, version > 0 {
            // Before Kafka 2.4 the error lists no versions.
            return begin(version: max(min(told[.apiVersions]?.upperBound ?? 0, version - 1), 0))
        }
        guard response.errorCode == 0 else { throw .versionsRefused(code: response.errorCode) }
        versions = told
        return try renew()
    }

    private mutating func authenticate(
        _ login: ClientLogin, with message: Bytes, now: MonotonicTime
    )
        throws(Failure) -> Request
    {
        let ours = SaslAuthenticateRequest.versions
        guard let version = versions.highest(of: .saslAuthenticate, among: ours) else {
            throw .noLogin
        }
        var request = SaslAuthenticateRequest()
        request.authBytes = message
        state = .authenticating(login, version: version, since: now)
        return Request(message: request, version: version)
    }

    private static func decode<Response: ResponseMessage>(_ body: ByteReader, _ version: Int16)
        throws(Failure) -> Response
    {
        var reader = body
        do { return try Response(from: &reader, version: version) } catch {
            throw .malformed(Response.apiKey, error)
        }
    }
}

extension ApiVersionsRequest {
    /// With the name and the version of this software.
    package static var ofThisProgram: ApiVersionsRequest {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", Release.version)
        return request
    }
}

extension SaslHandshakeResponse {
    /// The listener's mechanisms, if it refused the one that was asked for.
    package var offeredMechanisms: [String]? {
        errorCode == ErrorCode.unsupportedSaslMechanism.rawValue ? mechanisms : nil
    }
}
