internal import ApusPrimitives

/// The tokens that consoles have got in exchange for their users' passwords. Performs no I/O.
///
/// A token stands for the credential, which brokers keep checking. It is good for `ConsoleRoutes` or `ConsoleSQL` only.
struct ConsoleTokens: Sendable {
    private struct Grant {
        let credential: Credential
        let end: MonotonicTime
    }

    /// Sets them apart from the tokens of an issuer, which go to a broker.
    static let prefix = "apus-"
    /// As long as a session of the console.
    static let lifetimeSeconds: Int64 = 8 * 3600
    /// One more ends the oldest: of its own user, if that has any.
    private static let limit = 1024

    private var grants: [Credential.Key: Grant] = [:]

    mutating func add(_ key: Credential.Key, for credential: Credential, at now: MonotonicTime) {
        grants = grants.filter { now < $0.value.end }
        if grants.count >= Self.limit {
            let own = grants.filter { $0.value.credential.user.exact == credential.user.exact }
            let oldest = (own.isEmpty ? grants : own).min { $0.value.end < $1.value.end }
            if let oldest { grants[oldest.key] = nil }
        }
        let end = now.adding(milliseconds: Self.lifetimeSeconds * 1000)
        grants[key] = Grant(credential: credential, end: end)
    }

    func credential(for key: Credential.Key, at now: MonotonicTime) -> Credential? {
        grants[key].flatMap { now < $0.end ? $0.credential : nil }
    }
}
