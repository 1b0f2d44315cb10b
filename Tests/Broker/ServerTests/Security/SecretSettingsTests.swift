import ApusPrimitives
import Testing

@testable import ApusDaemon
@testable import ApusMetadata
@testable import ApusServer
@testable import ApusSettings

@Suite("Secrets and users among the settings") struct SecretSettingsTests {
    @Test(
        "a secret among the arguments is hidden, also if its setting has no effect",
        arguments: [
            "ssl.key.password=", "--override=ssl.key.password=", "delegation.token.secret.key=",
            "sasl.oauthbearer.assertion.private.key.passphrase=", "confluent.license=",
            "listener.name.a.oauthbearer.sasl.oauthbearer.client.credentials.client.secret=",
        ])
    func hidden(start: String) {
        #expect(NodeProcess.startOfSecret(in: start + "\u{301}hu=sh") == start.utf8.count)
    }

    @Test("other arguments stay", arguments: ["node.id=1", "num.io.threads=8", "server.key", ""])
    func shown(argument: String) { #expect(NodeProcess.startOfSecret(in: argument) == nil) }

    @Test(
        "no line of a private key that lacks a backslash becomes a setting's name",
        arguments: ["\n", " \\\n", " \\ \n"])
    func pastedKey(firstBreak: String) {
        let text =
            "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\(firstBreak)MIIsecret\nsecret==\n"
            + "-----END PRIVATE KEY-----\nnode.id=1\n"
        let (properties, problems) = PropertiesFile.parse(text, name: "f")
        #expect(properties.map(\.key) == ["ssl.keystore.key", "node.id"])
        #expect(
            problems == [
                "f:1: PEM without its END line: end each line but the last with a backslash"
            ])
    }

    @Test("PEM with its backslashes is one value")
    func continuedKey() {
        let text = "a=-----BEGIN KEY----- \\\nMII \\\n-----END KEY-----\nb=1\n"
        let (properties, problems) = PropertiesFile.parse(text, name: "f")
        #expect(properties.map(\.value) == ["-----BEGIN KEY----- MII -----END KEY-----", "1"])
        #expect(problems.isEmpty)
    }

    @Test("a semicolon ends a super user, whatever character comes before it")
    func superUsers() throws {
        // U+0600 forms one character with what follows it.
        let configuration = try BrokerConfiguration([
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:a\u{600};User:b; ",
        ])
        #expect(
            configuration.accessPolicy?.superUsers
                == [Principal(user: "a\u{600}"), Principal(user: "b")])
    }
}
