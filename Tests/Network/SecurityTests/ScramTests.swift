import ApusPrimitives
import ApusSecurity
import Testing

@Suite("Logging in by SCRAM") struct ScramTests {
    private var credential: ScramCredential { Self.credential }
    private static let credential = ScramCredential(
        .sha256, password: Secret("pencil"),
        salt: Base64.decode("W22ZaJ0SNY7soEsUEjb6gQ==") ?? [], iterations: 4096)

    private func server(
        _ nonce: String = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    ) -> ScramServer {
        let credential = credential
        return ScramServer(.sha256, nonce: nonce, pepper: Secret("pepper")) {
            $0 == "user" ? credential : nil
        }
    }

    /// The example of RFC 7677.
    @Test("has the messages that were published, on both sides")
    func example() throws {
        var client = ScramClient(
            .sha256, user: "user", password: Secret("pencil"), nonce: "rOprNGfwEbeRWgbNEkqO")
        var server = server()
        #expect(client.first == "n,,n=user,r=rOprNGfwEbeRWgbNEkqO")
        guard case .challenge(let challenge) = try server.take(client.first) else {
            Issue.record("no challenge")
            return
        }
        #expect(
            challenge == "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,"
                + "s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
        let proof = try client.answer(to: challenge)
        #expect(proof.hasSuffix("p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
        guard case .success(let user, let last) = try server.take(proof) else {
            Issue.record("no success")
            return
        }
        #expect(user == "user")
        #expect(last == "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        try client.check(last)
        #expect(throws: LoginRefused.self) { try client.check("v=AAAA") }
    }

    private func login(_ user: String, _ password: String) throws -> ScramServer.Step {
        var client = ScramClient(.sha256, user: user, password: Secret(password), nonce: "abc")
        var server = server()
        guard case .challenge(let challenge) = try server.take(client.first) else {
            throw LoginRefused("no challenge")
        }
        return try server.take(try client.answer(to: challenge))
    }

    @Test("a combining mark in a name does not join the separator before it")
    func combiningMark() throws {
        let user = "\u{301}a,\u{301}"
        let error = try #require(throws: LoginRefused.self) { try login(user, "pen") }
        #expect(error.description == "'\(user)' is unknown, or the password is wrong")
    }

    @Test("a wrong password and an unknown user fail at the same step, with the same words")
    func wrong() throws {
        for user in ["user", "nobody"] {
            let error = try #require(throws: LoginRefused.self) { try login(user, "pen") }
            #expect(error.description == "'\(user)' is unknown, or the password is wrong")
        }
        #expect(throws: LoginRefused.self) { try login("nobody", "pencil") }
    }

    @Test("an unknown user is always given the same salt")
    func stableSalt() throws {
        func challenge(_ user: String) throws -> String {
            var server = server("x")
            guard case .challenge(let text) = try server.take("n,,n=\(user),r=abc") else {
                return ""
            }
            return text
        }
        #expect(try challenge("nobody") == challenge("nobody"))
        #expect(try challenge("nobody") != challenge("somebody"))
    }

    /// The salts that forty unknown users get beside a real user with this salt.
    private func inventedSalts(like salt: [UInt8]) throws -> [[UInt8]] {
        let sample = ScramCredential(
            salt: salt, storedKey: Secret([]), serverKey: Secret([]), iterations: 8192)
        return try (0..<40).map { user in
            var server = ScramServer(.sha256, nonce: "x", pepper: Secret("pepper"), sample: sample)
            { _ in nil }
            let fields = try server.reply(to: "n,,n=\(user),r=abc").split(separator: ",")
            #expect(fields[2] == "i=8192")
            return Base64.decode(fields[1].dropFirst(2)) ?? []
        }
    }

    @Test("an unknown user's salt and iterations look like a real user's")
    func saltForm() throws {
        #expect(Set(try inventedSalts(like: Array(0..<70)).map(\.count)) == [70])
        // Kafka's tools make salts of letters and digits, nearly always 25 or 26 of them.
        let salts = try inventedSalts(like: Array("1k3x9q0zt7m2c5v8b4n6w1e0ra".utf8))
        #expect(Set(salts.map(\.count)).isSuperset(of: [25, 26]))
        #expect(Set(salts.joined()) == Set("0123456789abcdefghijklmnopqrstuvwxyz".utf8))
    }

    @Test("a proof for another login is refused, though it has the client's own part of the nonce")
    func otherNonce() throws {
        var client = ScramClient(.sha256, user: "user", password: Secret("pencil"), nonce: "abc")
        var (first, second) = (server("one"), server("two"))
        guard case .challenge(let challenge) = try first.take(client.first) else { return }
        _ = try second.take(client.first)
        let proof = try client.answer(to: challenge)
        #expect(throws: LoginRefused.self) { try second.take(proof) }
        _ = try first.take(proof)
        #expect(throws: LoginRefused.self, "a second time") { try first.take(proof) }
    }

    /// A client of RFC 5802 whose last message repeats its own part of the nonce.
    @Test("librdkafka's older clients log in, who say their part of the nonce twice")
    func repeatedNonce() throws {
        var server = server("server")
        guard case .challenge(let challenge) = try server.take("n,,n=user,r=abc") else { return }
        let hash = SHA2.sha256
        let salted = hash.stretch(Array("pencil".utf8), salt: credential.salt, iterations: 4096)
        let key = hash.authenticate(Array("Client Key".utf8), key: salted)
        let last = "c=biws,r=abcabcserver"
        let signature = hash.authenticate(
            Array("n=user,r=abc,\(challenge),\(last)".utf8), key: hash.digest(key))
        let proof = Base64.encode(zip(key, signature).map { $0 ^ $1 })
        guard case .success(let user, _) = try server.take("\(last),p=\(proof)") else {
            Issue.record("no success")
            return
        }
        #expect(user == "user")
    }

    @Test(
        "malformed messages are refused",
        arguments: [
            "", "n", "n,,", "n,,n=user", "p=tls-unique,,n=user,r=a", "n,a=other,n=user,r=a",
            "n,,n=us=er,r=a", "n,,r=a,n=user", "n,,n=user,r=",
        ])
    func malformed(message: String) {
        var server = server()
        #expect(throws: LoginRefused.self) { try server.take(message) }
    }

    @Test(
        "a server that wants too few or too many rounds is not obeyed", arguments: [4095, 16_385])
    func iterations(count: Int) throws {
        var client = ScramClient(.sha256, user: "user", password: Secret("pencil"), nonce: "abc")
        #expect(throws: LoginRefused.self) { try client.answer(to: "r=abcdef,s=AAAA,i=\(count)") }
    }
}
