internal import ApusBrokerHarness
internal import ApusPrimitives
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

/// A broker, a folder, and command lines as a person types them.
struct Desk {
    enum Listener: Int { case plain, saslSSL, ssl, saslPlain, wrongName }

    static let certificates = inRepository("Tests/Certificates")
    static let trust = "ssl.ca.location=\(certificates)/ca.pem"
    /// The settings of a user of PLAIN who has no rights yet.
    static let bob = [
        "security.protocol=SASL_SSL", trust, "sasl.mechanism=PLAIN", "sasl.username=bob",
        "sasl.password=hush",
    ]

    let broker: TestBroker
    let place: Place

    init(_ settings: [String] = [], port: UInt16 = 0) throws {
        broker = try TestBroker(settings, port: port)
        place = try Place()
    }

    /// With every `Listener`. Whoever comes over the plain one may do everything.
    static func secure(_ settings: [String] = []) throws -> Desk {
        let names = ["PLAINTEXT", "SASL_SSL", "SSL", "SASL_PLAINTEXT"]
        let users =
            "plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_bob=\"hush\";"
        return try Desk(
            [
                "listeners="
                    + (names + ["OTHER"]).map { "\($0)://127.0.0.1:0" }.joined(separator: ","),
                "listener.security.protocol.map=" + names.map { "\($0):\($0)," }.joined()
                    + "OTHER:SSL",
                "ssl.keystore.location=\(certificates)/server.pem",
                "ssl.truststore.location=\(certificates)/ca.pem",
                "listener.name.other.ssl.keystore.location=\(certificates)/elsewhere.pem",
                "listener.name.ssl.ssl.client.auth=required",
                "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
                "listener.name.sasl_ssl.\(users)", "listener.name.sasl_plaintext.\(users)",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS", "connection.failed.authentication.delay.ms=0",
            ] + settings)
    }

    /// The path of a new file with a client's settings. Of two values of a setting the later counts.
    func file(_ listener: Listener, _ settings: [String]) throws -> String {
        let name = UUID().uuidString
        let lines =
            [
                "bootstrap.servers=\(broker.addresses[listener.rawValue])",
                "socket.connection.setup.timeout.ms=600000",
            ] + settings
        try place.write(Bytes(lines.joined(separator: "\n")), to: name)
        return "\(place.path)/\(name)"
    }

    /// Words are split at spaces.
    func run(_ line: String, input: String = "", _ prepare: (inout Shell) -> Void = { _ in }) async
        -> Outcome
    {
        var shell = Shell.inMemory("/", input: [Bytes(input)])
        shell.bootstrapServers = broker.address
        prepare(&shell)
        // Other tests may keep all threads busy for long.
        let words = (line.contains("--timeout") ? line : "--timeout 10m \(line)").split(
            separator: " ")
        return Outcome(await Apus.run(words.map(String.init), shell), shell)
    }

    /// Runs a command that has to succeed; returns its lines, with single spaces between words.
    @discardableResult
    func callAsFunction(
        _ line: String, input: String = "", at location: SourceLocation = #_sourceLocation
    ) async -> [String] {
        let outcome = await run(line, input: input)
        #expect(outcome.code == .success, "\(line): \(outcome.errors)", sourceLocation: location)
        return outcome.lines.map { $0.split(separator: " ").joined(separator: " ") }
    }
}
