import ApusPrimitives
import ApusSecurity
import Testing

@Suite("Tokens by client credentials") struct FetchedTokenTests {
    private struct StoppedClock: ApusPrimitives.Clock {
        func monotonic() -> MonotonicTime { MonotonicTime(nanoseconds: 0) }
        func wall() -> Timestamp { Timestamp(1_000_000) }
    }

    private func second(_ number: Int64) -> MonotonicTime {
        StoppedClock().monotonic().adding(milliseconds: number * 1000)
    }

    private func request(_ options: String, _ settings: [String: String] = [:]) throws -> String {
        let request = try TokenRequest(module: LoginModule("M required \(options);")) {
            settings[$0]
        }
        let basic = String(decoding: request.authorization.exposed.dropFirst(6), as: UTF8.self)
        return String(decoding: try #require(Base64.decode(basic)), as: UTF8.self) + " "
            + request.form
    }

    private func sent(_ token: FetchedToken) throws -> String? {
        try ClientLogin(token.credentials, random: PosixRandom()).first.text
    }

    @Test("settings take precedence over the login module, and are URL-encoded only on request")
    func requests() throws {
        let (options, grant) = ("clientId=a clientSecret=\"b+é/\"", "grant_type=client_credentials")
        #expect(try request(options) == "a:b+é/ \(grant)")
        let settings = [
            TokenRequest.idSetting: " c ", TokenRequest.secretSetting: "",
            TokenRequest.scopeSetting: "x y", TokenRequest.encodingSetting: "TRUE",
        ]
        #expect(try request(options + " scope=z", settings) == "c:b%2B%C3%A9%2F \(grant)&scope=x+y")
        #expect(throws: LoginRefused.self) { try request("clientId=a") }
    }

    /// `eyJleHAiOjExMDB9` says that the token expires at second 1100.
    @Test(
        "a token of 100 seconds is due after 80, and usable for 95",
        arguments: [
            #"{"access_token":"t","expires_in":100}"#, #"{"id_token":"t","expires_in":"100"}"#,
            #"{"access_token":"h.eyJleHAiOjExMDB9.s"}"#,
            #"{"access_token":"h.eyJleHAiOjExMDB9.s","expires_in":1e300}"#,
        ])
    func renewal(response: String) throws {
        let token = FetchedToken(module: nil)
        #expect(token.isMissing && !token.isUsable(at: second(0)))
        try token.accept(Bytes(response), StoppedClock())
        let attempts = [79, 80, 84, 85].map { token.claimAttempt(at: second($0)) }
        #expect(attempts == [false, true, false, true])
        #expect(token.isUsable(at: second(94)) && !token.isUsable(at: second(95)))
    }

    @Test(
        "a bad response leaves the old token, which is sent with the module's extensions",
        arguments: ["<html>hush", #"{"token":"hush"}"#, #"{"access_token":""}"#, "[]"])
    func badResponse(response: String) throws {
        let token = FetchedToken(module: try LoginModule("M required extension_zone=a;"))
        #expect(throws: LoginRefused.self) { try sent(token) }
        try token.accept(Bytes(#"{"access_token":"old"}"#), StoppedClock())
        let error = try #require(throws: LoginRefused.self) {
            try token.accept(Bytes(response), StoppedClock())
        }
        #expect(!error.description.contains("hush"))
        #expect(try sent(token) == "n,,\u{1}auth=Bearer old\u{1}zone=a\u{1}\u{1}")
    }
}
