import ApusClient
import ApusCodecs
import ApusEvents
import ApusEventsClient
import ApusJSONText
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("What ksqlDB's clients expect", .timeLimit(.minutes(5))) struct SQLCompatibilityTests {
    private static let earliest: JSONValue = ["auto.offset.reset": "earliest"]

    /// Has the table `c` on the topic `t`, and the stream `s` on the same topic.
    private func withGateway(_ body: (Site) async throws -> Void) async throws {
        try await Site.with { site in
            try await site.create("t")
            try await site.startGateway { $0.sql.listeners = $0.records }
            let topic = "WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON')"
            let answer = try await ask(
                "CREATE TABLE c (k STRING PRIMARY KEY, n INT) \(topic); CREATE STREAM s (k STRING KEY, n INT) \(topic)",
                site)
            try #require(answer.code == 200, "\(answer.body)")
            try await body(site)
        }
    }

    private func send(
        _ text: String, to path: String, properties: JSONValue = earliest,
        fields: [String] = [], _ site: Site
    ) async throws -> Wire {
        let name = path == "query-stream" ? "sql" : "ksql"
        let body = JSONValue.object([name: .string(text), "streamsProperties": properties]).compact
        let wire = try await site.open(
            "POST /\(path)", fields + [Site.json, "Content-Length: \(body.utf8.count)"],
            at: site.gateways.last?.sqlURLs.first)
        wire.send(body)
        return wire
    }

    private func ask(_ text: String, properties: JSONValue = earliest, _ site: Site) async throws
        -> Answer
    {
        try await send(text, to: "ksql", properties: properties, site).answer()
    }

    /// The whole response to a query that ends.
    private func rows(_ wire: Wire) async throws -> String {
        var text = try await wire.answer().body
        while case let chunk = try await wire.chunk(with: "\n"), !chunk.isEmpty { text += chunk }
        return text
    }

    /// Each change is a key and a number, or only a key for a deletion.
    private func write(_ changes: [(String, Int?)], _ site: Site) async throws {
        for (key, number) in changes {
            let value = number.map { #"{"n":\#($0)}"# }
            try await site.kafka.log.append(
                value, key: key, to: .init("t", key: .utf8, value: .optional(.utf8)))
        }
    }

    @Test("a push query marks the rows that leave its result")
    func tombstones() async throws {
        try await withGateway { site in
            try await write([("a", 2), ("b", 0), ("a", 0), ("b", 3), ("b", nil), ("d", 6)], site)
            let cases: KeyValuePairs = [
                "n, k, 7 FROM c": #"[2,"a",7] [0,"b",7] [0,"a",7] [3,"b",7] -[null,"b",null]"#,
                "k, 6 / n FROM c WHERE n > 0": #"["a",3] -["a",null] ["b",2] -["b",null] ["d",1]"#,
                "n FROM c WHERE k <> 'a'": "[0] [3] -[null] [6]",
                "k, COUNT(*) FROM s GROUP BY k HAVING COUNT(*) < 2":
                    #"["a",1] ["b",1] -["a",null] -["b",null] ["d",1]"#,
                "COUNT(*), n > 0 FROM c WHERE k = 'a' GROUP BY n > 0":
                    "[1,true] -[null,true] [1,false]",
                "WINDOWSTART, k, SUM(n) FROM s WINDOW TUMBLING (SIZE 36500 DAYS) WHERE k = 'b' GROUP BY k HAVING SUM(n) < 3":
                    #"[0,"b",0] -[0,"b",null]"#,
                "k, n FROM s WHERE k = 'b' OR n = 6": #"["b",0] ["b",3] ["d",6]"#,
            ]
            for (select, expected) in cases {
                let text = "SELECT \(select) EMIT CHANGES LIMIT \(expected.count { $0 == "[" })"
                let wire = try await send(text, to: "query", fields: ["Apus-Warnings: true"], site)
                let body = try await rows(wire)
                let found = try (JSONValue(parsing: body).elements ?? []).compactMap { item in
                    item["row"]?["columns"].map {
                        (item["row"]?["tombstone"]?.flag == true ? "-" : "") + $0.compact
                    }
                }
                #expect(!body.contains("failed"), "\(select)")
                #expect(found.joined(separator: " ") == expected, "\(select)")
            }
            let lines = try await send(
                "SELECT * FROM c WHERE n > 0 EMIT CHANGES LIMIT 2", to: "query-stream", site)
            #expect(try await rows(lines).hasSuffix("\n[\"a\",2]\n[\"b\",3]\n"))
        }
    }

    @Test("when its client has left, a script finishes its changes and asks no more")
    func departure() async throws {
        try await withGateway { site in
            func end() async throws -> Int64 {
                try await site.kafka.log.backend.offsets(of: "t", at: .latest)[0]
            }
            let script =
                String(repeating: "INSERT INTO s VALUES ('a', 1);", count: 50)
                + String(repeating: "SHOW QUERIES;", count: 30_000)
            let wire = try await send(script, to: "ksql", site)
            try await eventually { try await end() > 0 }
            wire.close()
            try await site.ask("GET /metrics", until: #"status="408""#)
            #expect(try await end() == 50)
        }
    }

    @Test("PRINT on /query-stream gives JSON, unless text is asked for")
    func printing() async throws {
        try await withGateway { site in
            try await write([("a", 2)], site)
            let text = "PRINT t FROM BEGINNING LIMIT 1"
            let lines = try await rows(
                send(text, to: "query-stream", fields: ["Accept: text/plain"], site))
            #expect(try await rows(send(text, to: "query-stream", site)).hasPrefix("{"))
            #expect(lines.hasPrefix("rowtime: "))
            #expect(lines.hasSuffix(#"key: a, value: {"n":2}, partition: 0\#n"#))
            let json = try await send(
                text, to: "query-stream", fields: ["Accept: application/json"], site)
            #expect(try await JSONValue(parsing: rows(json)).elements?.count == 2)
        }
    }

    @Test("a setting that only tunes ksqlDB gives a warning, and any other is refused")
    func properties() async throws {
        try await withGateway { site in
            let cases: KeyValuePairs = [
                "auto.offset.reset": true, "ksql.streams.consumer.auto.offset.reset": true,
                "ksql.streams.producer.linger.ms": true, "max.poll.records": true,
                "ksql.query.pull.enable.standby.reads": true, "auto.ofset.reset": false,
                "consumer.isolation.level": false, "ksql.persistence.default.format.key": false,
            ]
            for (name, isValid) in cases {
                let check = try await site.open(
                    "GET /is_valid_property/\(name)", [], at: site.gateways.last?.sqlURLs.first
                ).answer()
                #expect(isValid ? check.body == "true" : check.code == 40000, "\(name)")
                let answer = try await ask("SHOW TABLES", properties: [name: "earliest"], site)
                #expect(answer.code == (isValid ? 200 : 40000), "\(name)")
                #expect(answer.body.contains(name) != name.hasSuffix("auto.offset.reset"))
            }
            let pull = try await send(
                "SELECT * FROM c", to: "query-stream", properties: ["linger.ms": 5],
                fields: ["Apus-Warnings: true"], site)
            #expect(try await rows(pull).contains("'linger.ms' has no effect"))
        }
    }

    @Test("SHOW PROPERTIES and the extended lists have ksqlDB's types and members")
    func lists() async throws {
        try await withGateway { site in
            _ = try await ask("CREATE STREAM u AS SELECT * FROM s", site)
            let cases: KeyValuePairs = [
                "SHOW PROPERTIES": [
                    #""@type":"properties""#,
                    #""overwrittenProperties":["ksql.streams.auto.offset.reset"]"#,
                    #"{"name":"ksql.service.id","scope":"KSQL","value":"_apus-sql""#,
                ],
                "SHOW STREAMS EXTENDED": [
                    #""@type":"source_descriptions""#, #""sourceDescriptions":[{"type":"STREAM""#,
                    #""sourceConstraints":["U"]"#,
                ],
                "LIST TABLES EXTENDED": [#""sourceDescriptions":[{"type":"TABLE""#],
                "DESCRIBE TABLES": [#""@type":"source_descriptions""#, #""extended":false"#],
                "DESCRIBE u EXTENDED": [
                    #""extended":true"#,
                    #""kafkaTopic":"t","offsets":[{"partition":0,"logStartOffset":0,"logEndOffset":0"#,
                ],
                "DESCRIBE u": [#""extended":false"#, #""queryOffsetSummaries":[]"#],
                "SHOW QUERIES EXTENDED": [
                    #""@type":"query_descriptions""#, #""queryDescriptions":[{"id":"CSAS_U_2""#,
                ],
                "SHOW TOPICS EXTENDED": [
                    #""@type":"kafka_topics_extended""#,
                    #""name":"U","replicaInfo":[1],"consumerCount":0,"consumerGroupCount":0"#,
                ],
            ]
            for (text, parts) in cases {
                let body = try await ask(text, site).body
                for part in parts { #expect(body.contains(part), "\(text)") }
            }
        }
    }
}
