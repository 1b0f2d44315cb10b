import ApusClient
import ApusJSONText
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("SQL for the console") struct ConsoleSQLTests {
    private static let create =
        "CREATE STREAM s (n INT) WITH (VALUE_FORMAT = 'JSON', KAFKA_TOPIC = 't', PARTITIONS = 1)"

    private func post(_ text: String, to path: String, _ login: String, _ site: Site) async throws
        -> Answer
    {
        let body = JSONValue.object(["ksql": .string(text)]).compact
        return try await site.ask(
            "POST \(path)", [login], body, at: site.gateways.last?.sqlURLs.first)
    }

    private func bearer(_ given: Answer) -> String {
        "Authorization: Bearer \(given.json["token"]?.text ?? "")"
    }

    @Test("a token has its user's rights on the routes of its own part, and one route cannot write")
    func tokens() async throws {
        try await Site.with(broker: AccessTests.broker, client: AccessTests.client) { site in
            try await AccessTests().allow("ada", [.read, .write, .create], site, topic: "*")
            try await site.startGateway {
                $0.sql.listeners = $0.records
                $0.authentication = .login
            }
            let ada = bearer(try await post("", to: "/apus/token", AccessTests.ada, site))
            let bob = bearer(try await post("", to: "/apus/token", AccessTests.bob, site))
            let ofRegistry = bearer(
                try await site.ask("POST /apus/token", [AccessTests.ada], at: site.registry))
            let cases: [(login: String, path: String, text: String, code: Int, shows: String)] = [
                (ada, "/apus/read-only", "SHOW STREAMS; \(Self.create)", 40301, "column 15"),
                (ada, "/apus/read-only", "SHOW STREAMS", 200, #""streams":[]"#),
                (ada, "/ksql", Self.create, 200, "SUCCESS"),
                (ada, "/apus/read-only", "INSERT INTO s VALUES (1)", 40301, "read-only"),
                (ada, "/apus/read-only", "TERMINATE ALL", 40301, "read-only"),
                (ada, "/apus/read-only", "DROP STREAM s", 40301, "read-only"),
                (ada, "/apus/read-only", "SELECT * FROM s", 40002, "/query"),
                (ada, "/apus/token", "", 40301, "console's routes"),
                (bob, "/query", "PRINT t", 40001, "there is no topic t"),
                (ofRegistry, "/ksql", "SHOW STREAMS", 40301, "console's routes"),
            ]
            for (login, path, text, code, shows) in cases {
                let answer = try await post(text, to: path, login, site)
                #expect(
                    answer.code == code && answer.body.contains(shows), "\(text): \(answer.body)")
            }
            let subjects = try await site.ask("POST /apus/subjects", [ada], "{}", at: site.registry)
            #expect(subjects.status == 403)
        }
    }

    @Test("a gateway without logins does not take a token's user for anonymous")
    func withoutLogins() async throws {
        try await Site.with { site in
            try await site.startGateway { $0.sql.listeners = $0.records }
            let old = "Authorization: Bearer \(ConsoleSQL.tokenPrefix)old"
            #expect(try await post("", to: "/apus/token", Site.json, site).status == 404)
            #expect(try await post("SHOW STREAMS", to: "/ksql", old, site).status == 401)
            #expect(try await post("PRINT t", to: "/query", old, site).status == 401)
        }
    }
}
