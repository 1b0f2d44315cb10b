import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import Testing

/// The keys and tokens that `Tests/Certificates/make-tokens` has made.
struct Issuer {
    static let now = Timestamp(2_000_000)
    let jwks: String
    let keys: SigningKeys
    var rules = TokenRules()

    init() throws {
        jwks = try Self.text("jwks.json")
        // With a byte-order mark, as an editor may save it.
        keys = try SigningKeys(jwks: Bytes("\u{feff}" + jwks))
        rules.issuer = "issuer"
        rules.audiences = ["apus"]
    }

    private static func text(_ name: String) throws -> String {
        let file = try PosixFileSystem().open(certificateFile(name), .read)
        return try file.read(count: file.size(), at: 0).text ?? ""
    }

    func token(_ name: String) throws -> String {
        let line = try Self.text("tokens.txt").split(separator: "\n").first {
            $0.hasPrefix(name + " ")
        }
        return String(try #require(line).dropFirst(name.count + 1))
    }

    func validate(_ name: String, at now: Timestamp = now) throws -> AcceptedToken {
        try rules.validate(Secret(try token(name)), keys: keys, now: now)
    }

    func refusal(of token: String) throws -> TokenRefused {
        try #require(throws: TokenRefused.self) {
            try rules.validate(Secret(token), keys: keys, now: Self.now)
        }
    }
}

@Suite("Signed tokens") struct TokenTests {
    private let issuer: Issuer
    init() throws { issuer = try Issuer() }

    @Test(
        "a token is accepted, and its signature fits no other claims",
        arguments: [
            "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "no-kid",
            "two-audiences", "huge-expiry",
        ])
    func accepted(name: String) throws {
        #expect(try issuer.validate(name).user == "alice")
        var parts = try issuer.token(name).split(separator: ".")
        parts[1] = try issuer.token("email").split(separator: ".")[1]
        let refusal = try issuer.refusal(of: parts.joined(separator: "."))
        #expect(refusal.description == "the token's signature is wrong")
    }

    @Test(
        "a refusal says what is wrong",
        arguments: [
            ("none", "algorithm"), ("HS256", "algorithm"), ("other-curve", "no key"),
            ("weak-key", "no key"), ("critical", "crit"), ("other-audience", "audience"),
            ("no-audience", "audience"), ("other-issuer", "issuer"), ("no-expiry", "expires"),
            ("nan-expiry", "not JSON"), ("email", "no user"),
        ])
    func refused(name: String, words: String) throws {
        let refusal = try issuer.refusal(of: try issuer.token(name))
        #expect(refusal.description.contains(words))
        #expect(refusal.isKeyUnknown == (words == "no key"))
    }

    @Test("a token is valid from nbf to exp, with the clock skew on both sides")
    func lifetime() throws {
        let (start, end): (Int64, Int64) = (970_000, 5_000_000_030_000)
        for now in [start, end - 1] {
            #expect(try issuer.validate("ES256", at: Timestamp(now)).validUntil.rawValue == end)
        }
        for now in [start - 1, end] {
            #expect(throws: TokenRefused.self) { try issuer.validate("ES256", at: Timestamp(now)) }
        }
    }

    @Test("the user may come from another claim")
    func subjectClaim() throws {
        var issuer = issuer
        issuer.rules.subjectClaim = "email"
        #expect(try issuer.validate("email").user == "bob@example.com")
    }

    @Test("without an expected audience, a token that names one is refused")
    func noAudience() throws {
        var issuer = issuer
        issuer.rules.audiences = []
        #expect(try issuer.validate("no-audience").user == "alice")
        #expect(throws: TokenRefused.self) { try issuer.validate("ES256") }
    }

    @Test("a token cut short anywhere is refused")
    func cut() throws {
        let token = try issuer.token("ES256")
        for count in 0..<token.count { _ = try issuer.refusal(of: String(token.prefix(count))) }
    }

    @Test(
        "a key is used only for what the JWKS says",
        arguments: [#""use":"enc""#, #""key_ops":["encrypt"]"#, #""alg":"PS256""#])
    func purpose(member: String) throws {
        let keys = try SigningKeys(
            jwks: Bytes(issuer.jwks.replacing("\"rsa\"", with: "\"rsa\",\(member)")))
        let token = Secret(try issuer.token("RS256"))
        #expect(throws: TokenRefused.self) {
            try issuer.rules.validate(token, keys: keys, now: Issuer.now)
        }
    }

    @Test("a JWKS that is too deep, too long or without a usable key is refused")
    func badKeys() {
        let zero = String(repeating: "A", count: 43)
        for document in [
            "", "{}", #"{"keys":[{"kty":"oct","k":"AAAA"}]}"#,
            #"{"keys":[{"kty":"EC","crv":"P-256","x":"\#(zero)","y":"\#(zero)"}]}"#,
            String(repeating: "[", count: 100_000),
            issuer.jwks + String(repeating: " ", count: SigningKeys.byteLimit),
        ] {
            #expect(throws: LoginRefused.self) { try SigningKeys(jwks: Bytes(document)) }
        }
    }
}
