internal import ApusJSONText
package import ApusPrimitives
internal import Synchronization

/// The token that an issuer gave last, and when to ask for the next. Performs no I/O. Callable from
/// any thread.
///
/// States: *missing*; *fresh*; *due* after four fifths of its lifetime; *expiring* after nineteen
/// twentieths. Input: the issuer's responses. A bad response leaves the old token in place.
package final class FetchedToken: Sendable {
    /// The longest response of an issuer.
    package static let byteLimit = 256 << 10
    /// The least time between two attempts, unless the first has succeeded.
    private static let pauseMilliseconds: Int64 = 5000
    /// For a token that does not say how long it lasts.
    private static let assumedMilliseconds: Int64 = 60_000

    private struct State {
        var token: Secret?
        var nextAttempt: MonotonicTime?
        var usableUntil: MonotonicTime?
    }

    private let state = Mutex(State())
    private let extensions: [String: Secret]

    /// - Parameter module: its options `extension_<name>` are sent with the token.
    package init(module: LoginModule?) { extensions = module?.extensions ?? [:] }

    /// Each login takes the token that is current then.
    package var credentials: ClientCredentials {
        ClientCredentials(extensions: extensions) { [self] () throws(LoginRefused) in
            guard let token = state.withLock({ $0.token }) else {
                throw LoginRefused("the issuer has not given a token yet")
            }
            return token
        }
    }

    package var isMissing: Bool { state.withLock { $0.token == nil } }

    /// Whether a login can go ahead without waiting for a new token.
    package func isUsable(at now: MonotonicTime) -> Bool {
        state.withLock { $0.usableUntil.map { now < $0 } ?? false }
    }

    /// Returns true if the caller is to ask the issuer now.
    package func claimAttempt(at now: MonotonicTime) -> Bool {
        state.withLock { state in
            if let next = state.nextAttempt, now < next { return false }
            state.nextAttempt = now.adding(milliseconds: Self.pauseMilliseconds)
            return true
        }
    }

    /// Takes the body of the issuer's response (RFC 6749, 5.1).
    ///
    /// - Throws: a sentence that repeats nothing of the response.
    package func accept(_ response: Bytes, _ clock: any Clock) throws(LoginRefused) {
        let fields = try? JSONValue(response, limits: .forgiving)
        let tokens = ["access_token", "id_token"].compactMap { fields?[$0]?.text }
        guard let token = tokens.first(where: { !$0.isEmpty }) else {
            throw LoginRefused("the response is not JSON with an access_token")
        }
        let stated = Self.milliseconds(fields?["expires_in"])
        let claimed = Self.milliseconds(Self.claims(of: token)?["exp"]).map {
            $0 - clock.wall().rawValue
        }
        let lifetime = max(
            [stated, claimed].compactMap { $0 }.min() ?? Self.assumedMilliseconds, 0)
        let now = clock.monotonic()
        state.withLock {
            $0 = State(
                token: Secret(token), nextAttempt: now.adding(milliseconds: lifetime / 5 * 4),
                usableUntil: now.adding(milliseconds: lifetime / 20 * 19))
        }
    }

    /// The signature is not checked: the claims only say when to renew.
    private static func claims(of token: String) -> JSONValue? {
        let parts = token.utf8.split(separator: UInt8(ascii: "."))
        guard parts.count >= 2, let claims = Base64.decodeURL(parts[1]) else { return nil }
        return try? JSONValue(Bytes(claims), limits: .guarded)
    }

    /// From seconds, which some issuers write as a string.
    private static func milliseconds(_ seconds: JSONValue?) -> Int64? {
        switch seconds {
        case .number(let text)?, .string(let text)?:
            Double(text).flatMap { $0 >= 0 ? Int64(min($0, 1e11) * 1000) : nil }
        default: nil
        }
    }
}
