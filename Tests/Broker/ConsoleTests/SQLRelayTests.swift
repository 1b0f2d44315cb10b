internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import Testing

@testable internal import ApusConsole

/// `Tests/InteropTests/console_queries.py` has the cases in which responses flow.
@Suite("The console has the gateway run SQL")
struct SQLRelayTests {
    /// A gateway whose tokens are the names of its hosts.
    private static func giveToken(_ call: HTTPCall, _ completion: GatewayLink.Completion) {
        let body = Bytes(#"{"token":"\#(call.address.endpoint.host)"}"#)
        completion(.success(HTTPReply(status: 200, body: body)))
    }

    private func relay(send: @escaping GatewayLink.Send = giveToken) throws -> SQLRelay {
        try SQLRelay(url: "http://sql:8088/", send: send) { _, _, _ in {} }
    }

    private func session(of fixture: Fixture) throws -> Logins.Session? {
        var parser = HTTPRequestParser(bodyLimit: 0)
        let token = fixture.fields["Apus-Session"] ?? ""
        parser.append(
            Bytes("POST /sql/query HTTP/1.1\r\nHost: a\r\nApus-Session: \(token)\r\n\r\n"))
        guard case .request(let request) = parser.next() else { return nil }
        return try fixture.console.admit(request, from: fixture.address)
    }

    @Test(
        "only a console that may write reaches the route that can",
        arguments: [
            (SQLRelay.Route.statements, true, "/ksql"), (.statements, false, "/apus/read-only"),
            (.query, true, "/query"), (.query, false, "/query"),
            (.connectors, true, "/apus/connectors"),
        ])
    func paths(route: SQLRelay.Route, isWritable: Bool, path: String) throws {
        let call = try relay().call(route, .empty, for: nil, isWritable: isWritable)
        #expect(call.address == (try HTTPAddress("http://sql:8088" + path)))
        #expect(call.isRepeatable == !["/ksql", "/apus/connectors"].contains(path))
    }

    @Test("the registry and SQL each get their own token")
    func tokens() throws {
        let sql = try relay()
        let registry = try RegistryRelay(url: "http://registry:8081", send: Self.giveToken)
        var fixture = Fixture {
            $0.needsUserLogin = true
            $0.sql = sql
            $0.registry = registry
        }
        #expect(fixture.logIn("hers") == .ok)
        let session = try session(of: fixture)
        let call = try sql.call(.query, .empty, for: session, isWritable: false)
        #expect(call.fields.first { $0.name == "Authorization" }?.value == "Bearer sql")
        #expect(session?.tokens[.registry]?.matches(Secret("registry")) == true)
    }

    @Test("a user's SQL does not go to a gateway that has no logins")
    func anonymous() throws {
        let sql = try relay { _, completion in completion(.success(HTTPReply(status: 404))) }
        var fixture = Fixture {
            $0.needsUserLogin = true
            $0.sql = sql
        }
        #expect(fixture.logIn("hers") == .ok)
        let session = try session(of: fixture)
        let refusal = #expect(throws: HTTPRefusal.self) {
            try sql.call(.query, .empty, for: session, isWritable: true)
        }
        #expect(refusal?.status == .badGateway)
    }
}
