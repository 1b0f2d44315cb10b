internal import ApusNetworking
internal import ApusPrimitives

/// The logins that were refused, by address. Performs no I/O.
///
/// Inputs: a refused login, an accepted one. A refusal stands for a back-off, so that wrong
/// credentials are not sent with every request. Then the next request tries again.
///
/// If the credentials have never worked, a refusal is an error at once. If they have, it *may pass*:
/// a token may be renewed late, and a broker may not have loaded its users yet. It becomes an error
/// once refusals have lasted for the time limit of an operation.
struct LoginRefusals {
    private let backoffMilliseconds: ClosedRange<Int64>
    private let limitMilliseconds: Int64
    private var hasLoggedIn = false
    private var refusals: [Endpoint: (error: ClientError, pauses: RetryPauses)] = [:]

    init(_ configuration: ClusterConfiguration) {
        backoffMilliseconds = configuration.backoffMilliseconds
        limitMilliseconds = configuration.timeoutMilliseconds
    }

    /// The last refusal at an address, unless it is time for another attempt.
    func standing(at endpoint: Endpoint, now: MonotonicTime) -> ClientError? {
        refusals[endpoint].flatMap { $0.pauses.isDue(at: now) ? nil : $0.error }
    }

    mutating func noteLogin(at endpoint: Endpoint) {
        (hasLoggedIn, refusals[endpoint]) = (true, nil)
    }

    /// Returns the error for those who wait for the connection.
    ///
    /// - Parameter address: of whoever refused. It may be the issuer of tokens.
    mutating func noteRefusal(
        at endpoint: Endpoint, by address: String, reason: String, now: MonotonicTime
    ) -> ClientError {
        // Refusals have not lasted through a time in which nobody tried.
        let longAgo = now.adding(milliseconds: -limitMilliseconds)
        refusals = refusals.filter { !$0.value.pauses.isDue(at: longAgo) }
        var pauses = refusals[endpoint]?.pauses ?? RetryPauses()
        pauses.failed(at: now, backoffMilliseconds)
        let mayPass = hasLoggedIn && !pauses.hasLasted(limitMilliseconds, at: now)
        let error = ClientError.loginFailed(address: address, reason: reason, mayPass: mayPass)
        refusals[endpoint] = (error, pauses)
        return error
    }
}
