import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Clients show who they are") struct LoginTests {
    @Test("by PLAIN, and then everything goes on as usual")
    func plain() throws {
        let fixture = try SecureFixture()
        let client = try fixture.connect()
        // What is served may be asked before.
        #expect(try client.call(ApiVersionsRequest(), version: 2).errorCode == 0)
        #expect(
            try client.login(PlainLogin(user: "alice", password: Secret("hers"))).errorCode == 0)
        #expect(try client.call(DescribeClusterRequest()).errorCode == 0)
    }

    @Test(
        "a wrong password and an unknown user get the same answer, and then nothing",
        arguments: [("alice", "his"), ("carol", "hers"), ("alice", "")])
    func refused(user: String, password: String) throws {
        let fixture = try SecureFixture()
        let client = try fixture.connect()
        let answer = try client.login(PlainLogin(user: user, password: Secret(password)))
        #expect(answer.errorCode == ErrorCode.saslAuthenticationFailed.rawValue)
        #expect(answer.errorMessage == "Authentication failed: invalid credentials.")
        #expect(client.isClosedByPeer())
    }

    @Test("who has not logged in gets nothing")
    func unknown() throws {
        let fixture = try SecureFixture()
        let client = try fixture.connect()
        try client.send(DescribeClusterRequest(), version: 0)
        #expect(client.isClosedByPeer())
        #expect(fixture.broker.log.all.contains { $0.contains("before it has logged in") })
        let impatient = try fixture.connect()
        let answer = try impatient.authenticate("\0alice\0hers".utf8)
        #expect(answer.errorCode == ErrorCode.illegalSaslState.rawValue)
    }

    @Test("a mechanism that is not enabled is refused with those that are")
    func mechanism() throws {
        let fixture = try SecureFixture()
        let client = try fixture.connect()
        let answer = try client.choose("GSSAPI")
        #expect(answer.errorCode == ErrorCode.unsupportedSaslMechanism.rawValue)
        #expect(answer.mechanisms == ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
        #expect(client.isClosedByPeer())
    }

    @Test(
        "by SCRAM, with a password that an operator has set, until it is taken away",
        arguments: ScramMechanism.allCases)
    func scram(mechanism: ScramMechanism) throws {
        let fixture = try SecureFixture()
        let salt = Array("salt of the earth".utf8)
        var upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        (upsertion.name, upsertion.mechanism, upsertion.iterations) = (
            "dave", mechanism.rawValue, 4096
        )
        upsertion.salt = Bytes(salt)
        upsertion.saltedPassword = Bytes(
            mechanism.hash.stretch(Array("secret".utf8), salt: salt, iterations: 4096))
        var change = AlterUserScramCredentialsRequest()
        change.upsertions = [upsertion]
        #expect(try fixture.admin.call(change).results.map(\.errorCode) == [0])
        let dave = try fixture.connect()
        #expect(try dave.login(mechanism, user: "dave", "secret").errorCode == 0)
        #expect(try dave.call(MetadataRequest()).brokers.count == 1)
        let refused = ErrorCode.saslAuthenticationFailed.rawValue
        #expect(try fixture.connect().login(mechanism, user: "dave", "Secret").errorCode == refused)

        let known = try fixture.admin.call(DescribeUserScramCredentialsRequest())
        #expect(known.results.map(\.user) == ["dave"])
        #expect(known.results.first?.credentialInfos.first?.iterations == 4096)
        var deletion = AlterUserScramCredentialsRequest.ScramCredentialDeletion()
        (deletion.name, deletion.mechanism) = ("dave", mechanism.rawValue)
        var removal = AlterUserScramCredentialsRequest()
        removal.deletions = [deletion]
        #expect(try fixture.admin.call(removal).results.map(\.errorCode) == [0])
        #expect(throws: FixtureError.self) { try dave.call(MetadataRequest()) }
        #expect(try fixture.connect().login(mechanism, user: "dave", "secret").errorCode == refused)
        #expect(
            try fixture.admin.call(removal).results.map(\.errorCode)
                == [ErrorCode.resourceNotFound.rawValue])
    }

    @Test("a login that has run out ends the connection, and one that was renewed does not")
    func lifetime() throws {
        let fixture = try SecureFixture(["connections.max.reauth.ms=1000"])
        let client = try fixture.connect()
        let login = PlainLogin(user: "alice", password: Secret("hers"))
        #expect(try client.login(login).sessionLifetimeMs == 1000)
        let clock = PosixClock()
        let start = clock.monotonic()
        while clock.monotonic().milliseconds(since: start) < 1500 {
            #expect(try client.login(login).errorCode == 0)
            #expect(try client.call(DescribeClusterRequest()).errorCode == 0)
        }
        try eventually { (try? client.call(DescribeClusterRequest())) == nil }
    }

    @Test("a mechanism may have a lifetime of its own")
    func lifetimeOfMechanism() throws {
        let fixture = try SecureFixture([
            "connections.max.reauth.ms=7200000",
            "listener.name.sasl_plaintext.plain.connections.max.reauth.ms=3600000",
        ])
        let login = PlainLogin(user: "alice", password: Secret("hers"))
        #expect(try fixture.connect().login(login).sessionLifetimeMs == 3_600_000)
    }

    @Test("before the login requests are short, and nobody asks without end")
    func strangers() throws {
        let fixture = try SecureFixture()
        let long = try fixture.connect()
        var announced = ByteWriter()
        announced.write(Int32(50 << 20))
        try long.send(raw: announced.finish())
        #expect(long.isClosedByPeer())
        let curious = try fixture.connect()
        for _ in 0..<2 {
            #expect(try curious.call(ApiVersionsRequest(), version: 2).errorCode == 0)
        }
        try curious.send(ApiVersionsRequest(), version: 2)
        #expect(curious.isClosedByPeer())
        // Who is known may send what others may.
        let client = try fixture.connect(as: "alice", "hers")
        let large = String(repeating: "x", count: 900_000)
        #expect(
            try client.produce("none", batch([large])).errorCode
                == ErrorCode.topicAuthorizationFailed.rawValue)
    }

    @Test("nobody goes on as somebody else")
    func otherUser() throws {
        let fixture = try SecureFixture()
        let client = try fixture.connect(as: "alice", "hers")
        let answer = try client.login(PlainLogin(user: "bob", password: Secret("his")))
        #expect(answer.errorCode == ErrorCode.saslAuthenticationFailed.rawValue)
    }
}
