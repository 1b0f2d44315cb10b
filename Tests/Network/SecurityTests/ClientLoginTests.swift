import ApusPrimitives
import Testing

@testable import ApusSecurity

private func login(_ mechanism: String, _ options: String) throws -> ClientLogin {
    let credentials = try ClientCredentials(
        mechanism: mechanism, jaasConfig: "Module required \(options);")
    return try ClientLogin(credentials, random: PosixRandom())
}

extension ClientLogin {
    /// What it sends next; nil when it is done.
    fileprivate mutating func reply(to answer: String) throws -> String? {
        if case .send(let bytes) = try take(Bytes(answer)) { bytes.text } else { nil }
    }
}

extension ScramServer {
    mutating func reply(to message: String?) throws -> String {
        switch try take(message ?? "") {
        case .challenge(let text), .success(_, let text): text
        }
    }
}

@Suite("A client's login") struct ClientLoginTests {
    @Test("PLAIN takes one message")
    func plain() throws {
        var client = try login("PLAIN", "username=alice password=hers")
        #expect(client.first.text == "\0alice\0hers")
        #expect(try client.reply(to: "") == nil)
        #expect(throws: LoginRefused.self) { try client.reply(to: "") }
    }

    @Test(
        "SCRAM keeps the salted password, and wants the server's proof",
        arguments: ScramMechanism.allCases)
    func scram(mechanism: ScramMechanism) throws {
        let credentials = try ClientCredentials(
            mechanism: mechanism.name, user: "a=,", password: Secret("hers"))
        let stored = ScramCredential(mechanism, password: Secret("hers"), salt: [1])
        for _ in 0..<2 {
            var server = ScramServer(mechanism, nonce: "x", pepper: Secret("")) {
                $0 == "a=," ? stored : nil
            }
            var client = try ClientLogin(credentials, random: PosixRandom())
            let proof = try client.reply(to: try server.reply(to: client.first.text))
            var deceived = client
            #expect(throws: LoginRefused.self) { try deceived.reply(to: "v=") }
            #expect(try client.reply(to: try server.reply(to: proof)) == nil)
        }
        guard case .scram(_, let password) = credentials.kind else {
            throw LoginRefused("no SCRAM")
        }
        #expect(password.cachedKeys(salt: [1], iterations: 4096) != nil)
        #expect(password.cachedKeys(salt: [2], iterations: 4096) == nil)
        #expect(password.cachedKeys(salt: [1], iterations: 8192) == nil)
    }

    @Test(
        "settings that cannot log in are refused, without their secrets",
        arguments: [
            ("GSSAPI", "username=a password=hunter2"), ("PLAIN", "password=hunter2"),
            ("OAUTHBEARER", "password=hunter2"), ("OAUTHBEARER", "oauth.access.token=\"hunter2 \""),
            ("OAUTHBEARER", "oauth.access.token=a extension_auth=hunter2"),
        ])
    func refused(mechanism: String, options: String) throws {
        let error = try #require(throws: LoginRefused.self) { try login(mechanism, options) }
        #expect(!error.description.contains("hunter2"))
    }
}

@Suite("Logging in by OAUTHBEARER") struct BearerTests {
    private let issuer: Issuer
    init() throws { issuer = try Issuer() }

    /// `|` stands for the separator, and `@` for a good token.
    private func message(_ form: String) throws -> Bytes {
        Bytes(form.replacing("|", with: "\u{1}").replacing("@", with: try issuer.token("ES256")))
    }

    private func accept(_ message: Bytes) throws -> (user: String, extensions: [String: Secret])? {
        var server = BearerServer(issuer.rules)
        let step = try server.take(message, keys: issuer.keys, now: Issuer.now)
        guard case .success(let token, let extensions) = step else { return nil }
        return (token.user, extensions)
    }

    @Test("a good token takes one message, which carries the extensions")
    func success() throws {
        var client = try login(
            "OAUTHBEARER", "oauth.access.token=\(try issuer.token("ES256")) extension_zone=\"a=1\"")
        #expect(try client.first == message("n,,|auth=Bearer @|zone=a=1||"))
        #expect(try accept(client.first)?.extensions["zone"]?.matches(Secret("a=1")) == true)
        #expect(try client.reply(to: "") == nil)
        #expect(try accept(message("n,a=alice,|auth=bearer  @||"))?.user == "alice")
    }

    @Test("a bad token gets the error challenge, and no second try")
    func challenge() throws {
        var client = try login("OAUTHBEARER", "oauth.access.token=\(try issuer.token("none"))")
        var server = BearerServer(issuer.rules)
        let step = try server.take(client.first, keys: issuer.keys, now: Issuer.now)
        guard case .challenge(let challenge, _) = step else { throw LoginRefused("no challenge") }
        #expect(challenge.text == #"{"status":"invalid_token"}"#)
        #expect(try client.reply(to: challenge.text ?? "") == "\u{1}")
        #expect(throws: LoginRefused.self) { try client.reply(to: "") }
        #expect(throws: LoginRefused.self) {
            try server.take(message("n,,|auth=Bearer @||"), keys: issuer.keys, now: Issuer.now)
        }
    }

    @Test(
        "a malformed message, or one in another user's name, is refused",
        arguments: [
            "", "|||", "n,,|auth=Bearer @|", "n,,|auth=Basic @||", "n,,|auth=Bearer ||",
            "p=x,,|auth=Bearer @||", "n,a=bob,|auth=Bearer @||", "n,,|auth=Bearer @|a1=b||",
            "n,,|auth=Bearer @|auth=Bearer @||",
        ])
    func malformed(form: String) {
        #expect(throws: LoginRefused.self) { try accept(message(form)) }
    }
}
