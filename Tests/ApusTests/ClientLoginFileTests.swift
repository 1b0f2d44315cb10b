import ApusPrimitives
import ApusSecurity
import Testing

@testable import apus

@Suite("A JAAS file for the command line")
struct ClientLoginFileTests {
    @Test("the login comes from the JAAS file in KAFKA_OPTS, unless the settings have one")
    func loginFile() async throws {
        let desk = try Desk.secure()
        let options = JavaOptions("-Djava.security.auth.login.config=\(desk.place.path)/jaas.conf")
        func run(_ settings: [String]) async throws -> Outcome {
            let sasl = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN"]
            let file = try desk.file(.saslPlain, sasl + settings)
            return await desk.run("topic list --names -F \(file)") { $0.javaOptions = options }
        }
        #expect(try await run(["sasl.username=bob", "sasl.password=hush"]).code == .success)
        #expect(try await run([]).errors.contains("jaas.conf"))
        try desk.place.write(
            Bytes(#"KafkaClient { a.PlainLoginModule required username="bob" password="hush"; };"#),
            to: "jaas.conf")
        #expect(try await run([]).code == .success)
    }
}
