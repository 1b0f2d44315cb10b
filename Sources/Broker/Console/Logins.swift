internal import ApusPrimitives
internal import ApusSecurity

/// Who is logged in, and who has tried lately.
struct Logins {
    struct Session {
        let token: Secret
        let user: String?
        /// See `ConsoleBackend.revision`.
        let revision: [Bytes]?
        let end: MonotonicTime
        /// What the gateway's listeners know the user by.
        var tokens: [GatewayLink.Service: Secret] = [:]
    }

    /// One more session ends the oldest: of its own user, if that has any.
    static let sessionLimit = 256
    static let sessionMilliseconds: Int64 = 8 * 3_600_000

    private var sessions: [Session] = []
    var attempts = LoginAttempts()

    mutating func open(
        _ token: String, for user: String?, revision: [Bytes]? = nil, from address: String,
        at now: MonotonicTime
    ) {
        attempts.succeeded(from: address)
        if sessions.count == Self.sessionLimit {
            sessions.remove(at: sessions.firstIndex { $0.user?.exact == user?.exact } ?? 0)
        }
        let end = now.adding(milliseconds: Self.sessionMilliseconds)
        sessions.append(Session(token: Secret(token), user: user, revision: revision, end: end))
    }

    func session(_ token: String, at now: MonotonicTime) -> Session? {
        index(of: token).flatMap { now < sessions[$0].end ? sessions[$0] : nil }
    }

    mutating func setGatewayToken(
        _ given: Secret?, from service: GatewayLink.Service, of token: String
    ) {
        if let index = index(of: token) { sessions[index].tokens[service] = given }
    }

    mutating func close(_ token: String) {
        if let index = index(of: token) { sessions.remove(at: index) }
    }

    private func index(of token: String) -> Int? {
        let given = Secret(token)
        return sessions.firstIndex { given.matches($0.token) }
    }
}
