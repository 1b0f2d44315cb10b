import Testing

@testable import ApusGateway
@testable import ApusHTTP
@testable import ApusNetworking

@Suite("The host names of a gateway without logins") struct SourceRulesTests {
    private func accepts(_ name: String, at address: String) -> Bool {
        let rules = SourceRules(
            GatewaySettings(), at: Endpoint(host: address, port: 8081), needsLogin: false)
        var request = HTTPRequest(method: "GET", path: "/", isModern: true, keepsAlive: true)
        request.fields = ["host": name]
        do { _ = try rules.check(request) } catch { return false }
        return true
    }

    @Test(
        "a private name is accepted, but not on loopback",
        arguments: ["registry:8081", "printer.local", "host.docker.internal", "gateway.kafka.svc"])
    func privateName(name: String) {
        #expect(accepts(name, at: "0.0.0.0"))
        for address in ["127.0.0.1", "::1", "localhost"] { #expect(!accepts(name, at: address)) }
    }
}
