import ApusClient
import ApusJSONText
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("Producing over HTTP") struct ProduceTests {
    private static let avro = JSONValue.string(
        #"{"type":"record","name":"a.Order","fields":[{"name":"note","type":["null","string"]}]}"#
    ).compact

    @Test("v2 writes each format, and the console's route decodes what it wrote")
    func formats() async throws {
        try await Site.with { site in
            try await site.startGateway()
            let proto = JSONValue.string(#"syntax = "proto3"; message M { int32 n = 1; }"#).compact
            let cases = [
                (
                    "json", "", #"{ "n": 12345678901234567890 }"#,
                    #""{\"n\":12345678901234567890}""#, ""
                ),
                ("binary", "", #""/w==""#, #"{"base64":"/w=="}"#, ""),
                ("avro", Self.avro, #"{"note":{"string":"x"}}"#, "", #"{"note":"x"}"#),
                ("protobuf", proto, #"{"n":7}"#, "", #"{"n":7}"#),
                ("jsonschema", #""{\"type\":\"integer\"}""#, "7", "", "7"),
            ]
            for (format, schema, value, stored, decoded) in cases {
                try await site.create(format)
                let named = schema.isEmpty ? "" : #""value_schema":\#(schema),"#
                let body = #"{\#(named)"records":[{"value":\#(value)},{"value":null}]}"#
                let answer = try await site.ask("POST /topics/\(format)", [Site.v2(format)], body)
                #expect(answer.each("offset", of: "offsets") == ["0", "1"], "\(answer.body)")
                if schema.isEmpty {
                    #expect(
                        try await site.ask("GET /topics/\(format)/records").each("value") == [
                            stored, "null",
                        ])
                    continue
                }
                let read = try await site.ask("GET /topics/\(format)/partitions/0/records?offset=0")
                let page = try await site.ask(
                    "POST /apus/decode", [], #"{"records":\#(read.body)}"#, at: site.registry)
                let found = page.json["records"]?.elements?.first?["value"]
                #expect(
                    found?["json"]?.text == decoded
                        && found?["id"] == answer.json["value_schema_id"])
            }
            let unknown = #"{"records":[{"key":"AAAAAGM=","value":"YQ=="}]}"#
            let page = try await site.ask("POST /apus/decode", [], unknown, at: site.registry)
            #expect(page.each("value") == ["null"] && page.body.contains("Schema 99 not found"))
        }
    }

    @Test("an amount in quotes is written as a decimal's bytes, with one warning")
    func quotedAmounts() async throws {
        try await Site.with { site in
            try await site.startGateway()
            try await site.create("t")
            let schema = JSONValue.string(
                #"{"type":"bytes","logicalType":"decimal","precision":7}"#
            ).compact
            for (text, count) in [("7", 0), ("9.5", 1), ("1000", 1)] {
                let body = #"{"value_schema":\#(schema),"records":[{"value":"\#(text)"}]}"#
                let answer = try await site.ask("POST /topics/t", [Site.v2("avro")], body)
                #expect(answer.each("error", of: "offsets") == ["null"])
                let lines = site.log.lines.withLock { $0 }
                #expect(lines.filter { $0.contains("without quotes") }.count == count)
            }
        }
    }

    @Test(
        "v2 writes nothing of a request that it refuses, and has the status of records that all fail"
    )
    func refusals() async throws {
        try await Site.with { site in
            try await site.startGateway { $0.maximumBodyBytes = 100_000 }
            try await site.create("t", partitions: 2, [("cleanup.policy", "compact")])
            let (good, avro) = (
                #"{"key":"YQ==","value":"YQ=="}"#, #"{"value_schema":\#(Self.avro),"#
            )
            let cases: [(path: String, format: String, body: String, code: Int)] = [
                ("t", "binary", #"{"records":[\#(good),{"value":"a"}]}"#, 42203),
                ("t", "binary", #"{"records":[\#(good),{"key":"YQ==","vaule":"YQ=="}]}"#, 422),
                ("t", "binary", #"{"records":[\#(good),{"partition":2}]}"#, 40402),
                ("t/partitions/2", "binary", #"{"records":[\#(good)]}"#, 40402),
                ("t", "binary", #"{"records":[\#(good)]"#, 400),
                ("t", "json", #"{"records":[]}"#, 422),
                ("t", "xml", "{}", 415), ("_schemas", "binary", #"{"records":[\#(good)]}"#, 40301),
                ("t", "avro", #"{"records":[{"value":1}]}"#, 42202),
                ("t", "avro", avro + #""records":[{"key":1}]}"#, 42201),
                ("t", "avro", avro + #""records":[{"value":{"note":1}}]}"#, 42203),
                ("t", "avro", #"{"value_schema":"{","records":[{}]}"#, 42205),
                ("t", "protobuf", #"{"value_schema_id":"1","records":[{}]}"#, 42205),
                ("t", "avro", #"{"value_schema_id":9,"records":[{}]}"#, 40403),
                ("t", "json", #"{"records":[{"value":"a compacted topic needs keys"}]}"#, 42203),
                ("t", "json", String(repeating: " ", count: 100_001), 413),
                ("missing", "binary", #"{"records":[\#(good)]}"#, 40401),
            ]
            for (path, format, body, code) in cases {
                let answer = try await site.ask("POST /topics/\(path)", [Site.v2(format)], body)
                #expect(
                    answer.code == code && "\(code)".hasPrefix("\(answer.status)"), "\(answer.body)"
                )
            }
            #expect(try await site.ask("GET /topics/t/records").each("offset") == [])

            // A partition that was added a moment ago, and a body that is read only after the checks.
            try await site.admin.setPartitions(of: "t", to: 3)
            let long = #"{"records":[\#(good)]}"# + String(repeating: " ", count: 70_000)
            let answer = try await site.ask(
                "POST /topics/t/partitions/2", [Site.v2("binary")], long)
            #expect(answer.each("partition", of: "offsets") == ["2"], "\(answer.body)")
        }
    }

    @Test("v3 answers each record in order, also while the request goes on")
    func v3() async throws {
        try await Site.with { site in
            try await site.startGateway()
            try await site.create("t")
            let line = try await site.v3Line("t")
            let records = [
                #"{"key":{"type":"STRING","data":"k"},"value":{"type":"JSON","data":[1]},"#
                    + #""headers":[{"name":"h","value":"dg=="}],"timestamp":"2024-05-01T12:30:00.1234+02:00"}"#,
                #"{"partition_id":1}"#, #"{"value":{"data":1}}"#,
                #"{"value":{"type":"AVRO","schema":\#(Self.avro),"data":{"note":null}}}"#,
                #"{"value":{"subject_name_strategy":"RECORD_NAME","type":"AVRO","schema":\#(Self.avro)}}"#,
                #"{"value":{"schema_version":1,"data":{"note":1}}}"#,
            ]
            let whole = try await site.ask(line, [Site.json], records.joined(separator: "\n"))
            #expect(
                whole.lines.map { $0["error_code"]?.int } == [200, 40402, 40401, 200, 200, 42203],
                "\(whole.body)")
            #expect(
                whole.lines.compactMap { $0["value"]?["subject"]?.text } == ["t-value", "a.Order"])
            let first = try await site.ask("GET /topics/t/records?max=1").json["records"]?.compact
            let expected =
                #"[{"topic":"t","partition":0,"offset":0,"timestamp":1714559400123,"key":"k","value":"[1]","headers":[["h","v"]]}]"#
            #expect(first == expected)
            #expect(try await site.ask(line, [Site.json], records[1]).status == 404)
            #expect(try await site.ask(line, [Site.json], "{} {").status == 400)
            #expect(
                try await site.ask("POST /v3/clusters/x/topics/t/records", [Site.json], "{}").status
                    == 404)

            let wire = try await site.open(line, [Site.json, "Transfer-Encoding: chunked"])
            #expect(try await wire.answer().status == 200)
            wire.send(chunk: "{}{")
            #expect(try await wire.chunk().contains(#""offset":3"#))
            wire.send(chunk: "}]")
            #expect(try await wire.chunk().contains(#""offset":4"#))
            #expect(try await wire.chunk().contains("line 1, column 5"))
            #expect(try await wire.chunk() == "")
        }
    }

    @Test("unfinished bodies share a bounded memory, which a closed connection gives back")
    func memory() async throws {
        try await Site.with { site in
            try await site.startGateway { ($0.registry, $0.maximumBodyBytes) = ([], 1024) }
            try await site.create("t")
            let (line, chunked) = (try await site.v3Line("t"), "Transfer-Encoding: chunked")
            func probe() async throws -> Int {
                let wire = try await site.open("POST /topics/t", [Site.v2("json"), chunked])
                wire.send(chunk: String(repeating: " ", count: 100))
                wire.send(chunk: "")
                return try await wire.answer().status
            }
            var holders: [Wire] = []
            try await eventually {
                holders.append(try await site.open(line, [Site.json, chunked]))
                holders.last?.send(chunk: "[" + String(repeating: " ", count: 1020))
                return try await probe() == 503
            }
            #expect(holders.count >= 16)
            holders.removeAll()
            try await eventually { try await probe() == 400 }
        }
    }

    @Test("brokers and topics are described, and what is left out says so")
    func descriptions() async throws {
        try await Site.with { site in
            try await site.startGateway { $0.registry = [] }
            try await site.create("t")
            try await site.post([1], to: "t")
            let cases = [
                ("GET /topics", #"["t"]"#), ("GET /brokers", #"{"brokers":[1]}"#),
                ("GET /topics/t", #""cleanup.policy":"delete""#),
                (
                    "GET /topics/t/partitions/",
                    #""replicas":[{"broker":1,"leader":true,"in_sync":true}]"#
                ),
                ("GET /topics/t/partitions/0/offsets", #"{"beginning_offset":0,"end_offset":1}"#),
                ("GET /topics/t/partitions/1", "40402"), ("GET /topics/u", "40401"),
                ("GET /topics/a%20b", "40401"), ("GET /topics/%zz", "400"),
                ("GET /topics/t/x", "404"),
                ("GET /kafka/v3/clusters", try await site.kafka.cluster.identifier()),
                ("POST /consumers/g", "501"), ("GET /v3/clusters/c/brokers", "501"),
                ("DELETE /topics/t", "405"),
            ]
            for (line, part) in cases {
                let body = try await site.ask(line).body
                #expect(body.contains(part), "\(line): \(body)")
            }
        }
    }
}
