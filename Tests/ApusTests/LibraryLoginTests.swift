import ApusBrokerHarness
import ApusClient
import Testing

/// Here because `Desk` has the secure broker.
@Suite("A program reaches a secure cluster")
struct LibraryLoginTests {
    @Test("the client library logs in with typed settings, over TLS")
    func typedSecurity() async throws {
        let desk = try Desk.secure()
        func brokerCount(password: String) async throws -> Int {
            var settings = KafkaSettings(desk.broker.addresses[Desk.Listener.saslSSL.rawValue])
            (settings.connectTimeout, settings.requestTimeout) = (.seconds(600), .seconds(600))
            settings.operationTimeout = .seconds(600)
            settings.security = KafkaSecurity(
                tls: .init(authorityFile: Desk.certificates + "/ca.pem"),
                login: .plain("bob", password: password))
            return try await withKafka(settings) {
                try await $0.admin.describeCluster().brokers.count
            }
        }
        #expect(try await brokerCount(password: "hush") == 1)
        let error = await #expect(throws: KafkaError.self) { try await brokerCount(password: "no") }
        #expect(error?.kind == .authenticationFailed)
    }
}
