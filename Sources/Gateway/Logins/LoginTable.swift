internal import ApusPrimitives
internal import ApusSecurity

/// The credentials that brokers have accepted or refused lately. Performs no I/O.
///
/// A credential is *unknown*, *accepted* until a time, *due* for another login after that, or *refused* for a
/// moment. Inputs: a request that uses one, the start of a login, and its outcome.
struct LoginTable<Client: Sendable>: Sendable {
    enum Outcome: Sendable {
        case accepted, refused
        /// No broker could be asked.
        case unknown
    }

    private struct Entry {
        let client: Client
        /// When a broker last accepted it.
        var acceptedAt: MonotonicTime
        var dueAt: MonotonicTime
        var usedAt: MonotonicTime
    }

    private static var validMilliseconds: Int64 { 60_000 }
    /// While the cluster is down, users who were logged in stay so for this long.
    private static var graceMilliseconds: Int64 { 15 * 60_000 }
    /// The least time between two logins of an accepted credential.
    private static var pauseMilliseconds: Int64 { 5000 }
    /// One client that repeats a wrong password then stays below the brake, and locks out nobody at its address.
    private static var refusedMilliseconds: Int64 { 15_000 }

    private let limit: Int
    private var entries: [Credential.Key: Entry] = [:]
    private var refusals: [Credential.Key: MonotonicTime] = [:]
    /// Logins that failed or are under way, and only those that failed.
    private var attempts = LoginAttempts()
    private var failures = LoginAttempts()

    /// - Parameter limit: one more client takes the place of the one that was used longest ago.
    init(limit: Int) { self.limit = limit }

    var count: Int { entries.count }

    /// Nil unless the credential is accepted.
    mutating func client(for key: Credential.Key, at now: MonotonicTime) -> Client? {
        guard let entry = entries[key], now < entry.dueAt else { return nil }
        entries[key]?.usedAt = now
        return entry.client
    }

    mutating func remove(_ key: Credential.Key, if isOutdated: (Client) -> Bool) {
        if let entry = entries[key], isOutdated(entry.client) { entries[key] = nil }
    }

    /// Whether only logins that are under way keep `begin` from allowing this one.
    func mustWait(_ key: Credential.Key, from address: String, at now: MonotonicTime) -> Bool {
        var (attempts, failures) = (attempts, failures)
        return entries[key] == nil && !attempts.begin(from: address, at: now)
            && failures.begin(from: address, at: now)
    }

    /// Throws if the login may not be tried now. Otherwise `finish` must follow.
    ///
    /// - Returns: whether the brake has counted it. It does not count a credential that is due.
    mutating func begin(
        _ key: Credential.Key, from address: String, at now: MonotonicTime
    ) throws(RegistryError) -> Bool {
        refusals = refusals.filter { now < $0.value }
        if refusals[key] != nil { throw .wrongLogin }
        if entries[key] != nil { return false }
        guard attempts.begin(from: address, at: now) else {
            throw RegistryError(42901, "Too many failed logins. Try again in a minute.")
        }
        return true
    }

    /// - Parameters:
    ///   - address: nil if the brake did not count the login.
    ///   - lifetime: the milliseconds that a token has left.
    ///   - client: used unless the credential has one.
    mutating func finish(
        _ key: Credential.Key, _ outcome: Outcome, countedFor address: String?, lifetime: Int64?,
        client: Client, at now: MonotonicTime
    ) throws(RegistryError) -> Client {
        if let address, outcome != .refused { attempts.succeeded(from: address) }
        entries = entries.filter {
            now.milliseconds(since: $0.value.acceptedAt) < Self.graceMilliseconds
        }
        let soon = now.adding(milliseconds: Self.pauseMilliseconds)
        var entry = entries[key] ?? Entry(client: client, acceptedAt: now, dueAt: now, usedAt: now)
        switch outcome {
        case .refused:
            if let address { _ = failures.begin(from: address, at: now) }
            entries[key] = nil
            refusals[key] = now.adding(milliseconds: Self.refusedMilliseconds)
            throw .wrongLogin
        case .unknown:
            guard entries[key] != nil, lifetime ?? 1 > 0 else {
                throw RegistryError(50301, "No broker can be reached to check the login.")
            }
            entry.dueAt = soon
        case .accepted:
            let valid = min(lifetime ?? .max, Self.validMilliseconds)
            (entry.acceptedAt, entry.dueAt) = (now, max(now.adding(milliseconds: valid), soon))
        }
        entry.usedAt = now
        if entries[key] == nil, entries.count >= limit,
            let oldest = entries.min(by: { $0.value.usedAt < $1.value.usedAt })
        {
            entries[oldest.key] = nil
        }
        entries[key] = entry
        return entry.client
    }
}

extension RegistryError {
    fileprivate static var wrongLogin: Self {
        .notLoggedIn("The broker did not accept the user and password, or the token.")
    }
}
