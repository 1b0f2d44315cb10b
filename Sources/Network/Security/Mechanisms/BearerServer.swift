package import ApusPrimitives

/// The server's side of one login by OAUTHBEARER (RFC 7628).
///
/// A good token logs in with one message. A bad one gets a challenge that names the error. The
/// client acknowledges it, and then the login fails.
package struct BearerServer: Sendable {
    package enum Step: Sendable {
        /// Answer with no bytes. The extensions are not signed, so they prove nothing.
        case success(AcceptedToken, extensions: [String: Secret])
        /// Answer with these bytes and no error code. The next `take` throws the reason.
        case challenge(Bytes, TokenRefused)
    }

    private enum State {
        case new
        case challenged(TokenRefused)
        case over
    }

    private let rules: TokenRules
    private var state = State.new

    package init(_ rules: TokenRules) { self.rules = rules }

    package mutating func take(
        _ message: Bytes, keys: SigningKeys, now: Timestamp
    ) throws(LoginRefused) -> Step {
        let before = state
        state = .over
        switch before {
        case .new: return try check(try BearerMessage(reading: message.array), keys, now)
        case .challenged(let refusal): throw LoginRefused(refusal.description)
        case .over: throw LoginRefused("a message after the login was over")
        }
    }

    private mutating func check(
        _ message: BearerMessage, _ keys: SigningKeys, _ now: Timestamp
    ) throws(LoginRefused) -> Step {
        let token: AcceptedToken
        do { token = try rules.validate(message.token, keys: keys, now: now) } catch {
            state = .challenged(error)
            return .challenge(Bytes(#"{"status":"invalid_token"}"#), error)
        }
        if let other = message.authorizationID, other.exact != token.user.exact {
            throw LoginRefused("\(quoted(token.user)) may not act as \(quoted(other))")
        }
        return .success(token, extensions: message.extensions)
    }
}
