internal import ApusBrokerHarness
internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("apus with TLS, logins, users, ACLs and quotas") struct AccessTests {
    private let desk: Desk

    init() throws { desk = try Desk.secure() }

    @Test("a new user logs in by SCRAM over TLS, and does what the rules allow, until deleted")
    func scram() async throws {
        await desk("user set alice --mechanism scram-sha-256", input: "her word\r\n")
        #expect(await desk("user list").dropFirst() == ["alice SCRAM-SHA-256 4096"])
        let alice = try desk.file(
            .saslSSL,
            [
                "security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256",
                "ssl.truststore.location=\(Desk.certificates)/ca.pem",
                "sasl.jaas.config=ScramLoginModule required \\",
                "  username=\"alice\" password=\"her word\";",
            ])
        await desk("acl add --allow User:alice --producer --topic orders")
        await desk("acl add --allow User:alice --consumer --topic orders --group billing")
        await desk("produce orders --command-config \(alice)", input: "one\n")
        await desk("user delete alice")
        #expect(await desk("consume orders --group billing -F \(alice)") == ["one"])
        await desk("user delete alice --execute")
        #expect(await desk.run("topic list -F \(alice)").errors.contains("cannot log in"))
    }

    @Test("a password typed at the terminal is hidden and has to be repeated")
    func typedPassword() async {
        var answers = ["one", "other"]
        let outcome = await desk.run("user set alice") {
            $0.ask = { _, isHidden in isHidden ? answers.popLast() : nil }
        }
        #expect(outcome.errors.contains("the two passwords differ"))
        #expect(await desk("user list --json").isEmpty)
    }

    @Test("a certificate names its user, whose list has a dash for what that user may not see")
    func mutualTLS() async throws {
        let alice = try desk.file(
            .ssl,
            [
                "security.protocol=ssl", Desk.trust,
                "ssl.certificate.location=\(Desk.certificates)/client.pem",
                "ssl.key.location=\(Desk.certificates)/client.pem",
            ])
        for topic in ["hers", "his"] { await desk("topic create \(topic)") }
        await desk("acl add --allow User:CN=alice,OU=Tests,O=Apus --operation read --topic hers")
        #expect(await desk("topic list -F \(alice)").dropFirst() == ["hers 1 1 0 - 0 -"])
    }

    @Test("the server's name is checked unless the settings say otherwise")
    func hostName() async throws {
        let name = "ssl.endpoint.identification.algorithm"
        for (line, code) in [
            ("", ExitCode.unreachable), ("\(name)=https", .unreachable), ("\(name)=", .success),
            ("\(name)=none", .success),
        ] {
            let file = try desk.file(.wrongName, ["security.protocol=SSL", Desk.trust, line])
            #expect(await desk.run("topic list --names -F \(file)").code == code, "\(line)")
        }
    }

    @Test("the profile serves for its own cluster, and its login goes to no other address")
    func profile() async throws {
        let profile = try desk.file(.saslSSL, Desk.bob)
        await desk("topic create t")
        let own = await desk.run("topic list --names") {
            ($0.profile, $0.bootstrapServers) = (profile, nil)
        }
        #expect(own.code == .success && own.lines.isEmpty)
        #expect(await desk.run("topic list --names") { $0.profile = profile }.lines == ["t"])
    }

    @Test("a list has all rules that apply to a name; only those of that very name are removed")
    func rules() async {
        await desk("acl add --allow User:a --consumer --topic orders --group g")
        await desk(
            "acl add --deny User:b --operation ALTER_CONFIGS --topic ord --prefixed --host 10.0.0.1"
        )
        let denial = "User:b Topic ord Prefixed Deny AlterConfigs 10.0.0.1"
        let literal = ["Describe", "Read"].map { "User:a Topic orders Literal Allow \($0) *" }
        await desk("acl remove --topic orders")
        #expect(await Array(desk("acl list --topic orders").dropFirst()) == literal + [denial])
        #expect(await Array(desk("acl remove --topic orders --execute").dropFirst()) == literal)
        #expect(
            await desk("acl list").dropFirst() == ["User:a Group g Literal Allow Read *", denial])
    }

    @Test("quotas are set with units, listed by entity, and removed")
    func quotas() async {
        await desk("quota set --user a producer_byte_rate=1.5MiB request_percentage=12.5")
        await desk("quota set --default-user --client-id c consumer_byte_rate=2MB")
        #expect(
            await desk("quota list").dropFirst() == [
                "<default> c - consumer_byte_rate 2000000", "a - - producer_byte_rate 1572864",
                "a - - request_percentage 12.5",
            ])
        await desk("quota unset --user a producer_byte_rate")
        #expect(
            await desk("quota list --user a --json") == [
                #"{"user":"a","clientId":null,"ip":null,"name":"request_percentage","value":12.5}"#
            ])
    }
}
