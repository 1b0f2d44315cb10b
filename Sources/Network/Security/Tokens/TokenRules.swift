internal import ApusJSONText
package import ApusPrimitives

/// What a signed token (JWT, RFC 7519) must say to log in: the settings `sasl.oauthbearer.*`.
package struct TokenRules: Sendable {
    private static let byteLimit = 64 << 10
    /// The start of the year 10000, in seconds. Later times count as this one.
    private static let latestSecond = 253_402_300_800.0

    /// `expected.issuer`; nil accepts any.
    package var issuer: String?
    /// `expected.audience`: a token must name one of these. If empty, it must name none.
    package var audiences: [String] = []
    /// `clock.skew.seconds`.
    package var clockSkewSeconds: Int32 = 30
    /// `sub.claim.name`: the claim that holds the user's name.
    package var subjectClaim = "sub"

    package init() {}

    /// Checks the signature first, and reads the claims only if it is right.
    package func validate(
        _ token: Secret, keys: SigningKeys, now: Timestamp
    ) throws(TokenRefused) -> AcceptedToken {
        let claims = try Self.verifiedClaims(token.exposed, keys)
        let end = try checkLifetime(claims, now: now)
        if let issuer, claims["iss"]?.text?.exact != issuer.exact {
            throw TokenRefused(
                "the token's issuer is \(quoted(claims["iss"]?.text ?? "")), and"
                    + " sasl.oauthbearer.expected.issuer is \(quoted(issuer))")
        }
        try checkAudience(claims["aud"])
        guard let user = claims[subjectClaim]?.text, !user.allSatisfy(\.isWhitespace) else {
            throw TokenRefused("the token names no user in the claim '\(subjectClaim)'")
        }
        return AcceptedToken(user: user, validUntil: end)
    }

    private static func verifiedClaims(
        _ token: [UInt8], _ keys: SigningKeys
    ) throws(TokenRefused) -> JSONValue {
        guard token.count <= byteLimit else {
            throw TokenRefused("the token has \(token.count) bytes, the limit is \(byteLimit)")
        }
        let parts = token.split(
            separator: UInt8(ascii: "."), maxSplits: 2, omittingEmptySubsequences: false)
        let decoded = parts.compactMap { Base64.decodeURL($0) }
        guard decoded.count == 3, let header = try? JSONValue(Bytes(decoded[0]), limits: .guarded),
            let name = header["alg"]?.text
        else { throw TokenRefused("the token is not a JWT") }
        guard let algorithm = SignatureAlgorithm.named(name) else {
            throw TokenRefused(
                "the token's algorithm is \(quoted(name)), accepted are \(SignatureAlgorithm.names)"
            )
        }
        guard header["crit"] == nil else {
            throw TokenRefused("the token has critical extensions ('crit'), and none is supported")
        }
        try keys.verify(
            decoded[2], of: Array(token[..<parts[1].endIndex]), algorithm,
            keyID: header["kid"]?.text)
        do { return try JSONValue(Bytes(decoded[1]), limits: .guarded) } catch {
            throw TokenRefused("the token's claims are \(error)")
        }
    }

    /// Returns the time from which the token is refused.
    private func checkLifetime(
        _ claims: JSONValue, now: Timestamp
    ) throws(TokenRefused) -> Timestamp {
        let (now, skew) = (now.rawValue, Int64(clockSkewSeconds) * 1000)
        guard let end = try Self.milliseconds("exp", in: claims) else {
            throw TokenRefused("the token does not say when it expires ('exp')")
        }
        guard now < end + skew else {
            throw TokenRefused("the token expired \((now - end) / 1000) s ago")
        }
        if let start = try Self.milliseconds("nbf", in: claims), now < start - skew {
            throw TokenRefused("the token is not valid for another \((start - now) / 1000) s")
        }
        return Timestamp(end + skew)
    }

    private static func milliseconds(
        _ name: String, in claims: JSONValue
    ) throws(TokenRefused) -> Int64? {
        guard let claim = claims[name] else { return nil }
        guard case .number(let text) = claim, let seconds = Double(text), seconds.isFinite,
            seconds >= 0
        else { throw TokenRefused("the token's claim '\(name)' is not a time in seconds") }
        return Int64(min(seconds, latestSecond) * 1000)
    }

    private func checkAudience(_ claim: JSONValue?) throws(TokenRefused) {
        if claim == nil, audiences.isEmpty { return }
        let named = claim.map { ($0.elements ?? [$0]).compactMap(\.text) } ?? []
        if named.contains(where: { audiences.contains(exactly: $0) }) { return }
        throw TokenRefused(
            "the token's audience is \(quoted(named.joined(separator: ","))), and"
                + " sasl.oauthbearer.expected.audience is \(quoted(audiences.joined(separator: ",")))"
        )
    }
}

/// Whom a token logs in, and for how long.
package struct AcceptedToken: Sendable {
    package let user: String
    /// The token's expiry plus the allowed clock skew: always after the time of the check.
    package let validUntil: Timestamp
}

/// Why a token is refused: a sentence for the operator, without the token.
package struct TokenRefused: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// The issuer may have a new key. Anybody can cause this, so limit how often keys are fetched.
    package let isKeyUnknown: Bool

    init(_ description: String, isKeyUnknown: Bool = false) {
        self.description = description
        self.isKeyUnknown = isKeyUnknown
    }
}
