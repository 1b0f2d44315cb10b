import ApusPrimitives
import ApusSecurity
import Testing

/// To `String`, the Kelvin sign U+212A is a K.
@Suite("Names that differ only in Unicode normalization") struct EquivalentLoginTests {
    @Test("two PLAIN users each have their own password")
    func plainUsers() throws {
        let module = try LoginModule("m required user_Kate=\"one\" user_\u{212a}ate=\"two\";")
        #expect(module.password(of: "Kate")?.matches(Secret("one")) == true)
        #expect(module.password(of: "\u{212a}ate")?.matches(Secret("two")) == true)
    }

    @Test("a token does not find a key by another spelling of its id")
    func keyIDs() throws {
        let issuer = try Issuer()
        let keys = try SigningKeys(
            jwks: Bytes(issuer.jwks.replacing("\"rsa\"", with: "\"\u{212a}\"")))
        // The header is {"alg":"RS256","kid":"K"}.
        let rest = try issuer.token("RS256").drop { $0 != "." }
        let token = Secret("eyJhbGciOiJSUzI1NiIsImtpZCI6IksifQ" + String(rest))
        let refusal = try #require(throws: TokenRefused.self) {
            try issuer.rules.validate(token, keys: keys, now: Issuer.now)
        }
        #expect(refusal.isKeyUnknown)
    }
}
