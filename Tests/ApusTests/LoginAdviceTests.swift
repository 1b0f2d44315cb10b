import ApusBrokerHarness
import ApusSchemaClient
import Testing

@testable import apus

@Suite("Advice about certificates, logins and rights") struct LoginAdviceTests {
    @Test("a refused certificate is not blamed on the port")
    func refusedCertificate() async throws {
        let desk = try Desk.secure()
        let file = try desk.file(.wrongName, ["security.protocol=SSL", Desk.trust])
        let errors = await desk.run("cluster -F \(file)").errors
        #expect(errors.contains("for another host") && !errors.contains("check the port"))
    }

    @Test("a command that cannot connect says that it has left out the profile")
    func unusedProfile() async throws {
        let desk = try Desk.secure()
        let profile = try desk.file(.saslSSL, Desk.bob)
        for listener in [Desk.Listener.ssl, .plain] {
            let line = "topic list -b \(desk.broker.addresses[listener.rawValue])"
            let errors = await desk.run(line) { $0.profile = profile }.errors
            #expect(errors.contains("add --command-config \(profile)") == (listener == .ssl))
        }
    }

    @Test("advice about a registry names the registry's own settings")
    func registry() async throws {
        let desk = try Desk.secure()
        let line =
            "schema list --registry https://\(desk.broker.addresses[Desk.Listener.saslSSL.rawValue])"
        let errors = await desk.run("\(line) -F \(try desk.file(.saslSSL, Desk.bob))").errors
        #expect(errors.contains("add it to schema.registry.ssl.truststore.location"))
        for code in [401, 40101, 40301] {
            let shell = Shell.inMemory("/")
            let exit = try await desk.withCluster {
                ClusterSession(cluster: $0, shell: shell, usesJSON: false)
                    .say(SchemaRegistryError(.denied, "No.", code: code))
            }
            #expect(Outcome(exit, shell).errors.contains("basic.auth.user.info") == (code != 40301))
        }
    }
}
