import ApusConnectData
import ApusConnectHarness
import ApusJSONText
import ApusPatterns
import ApusPrimitives
import ApusSchemas
import LogCore
import Testing

@testable import ApusConnectAvro

@Suite struct GeneratorTests {
    private static let base = """
        name=g
        connector.class=io.confluent.kafka.connect.datagen.DatagenConnector
        kafka.topic=t
        max.interval=0
        key.converter=StringConverter
        value.converter=JsonConverter
        value.converter.schemas.enable=false

        """

    /// The type is JSON with single quotes, and `@` for `arg.properties`.
    private static func schema(_ type: String) -> String {
        "{'type':'record','name':'R','fields':[{'name':'f','type':{\(type)}}]}"
            .map { $0 == "'" ? "\"" : $0 == "@" ? "\"arg.properties\"" : String($0) }.joined()
    }

    private static func values(_ type: String, count: Int) throws -> [String] {
        let avro = try AvroSchema(text: schema(type))
        let plan = try AvroToConnect.plan(for: avro, AvroMapping())
        var samples = AvroSamples(avro, after: 0)
        let sample = try samples.sample(of: avro.root)
        var dice = Dice(seed: 1)
        return try (0..<count).compactMap { _ in
            ConnectDatum(plan.schema, plan.convert(try sample(&dice)))["f"]?.javaText
        }
    }

    @Test(
        "an iteration steps, and restarts without overflow",
        arguments: [
            (
                "'type':'int',@:{'iteration':{'start':1,'restart':8,'step':3,'initial':4}}",
                "4 7 3 6"
            ),
            ("'type':'int',@:{'iteration':{'start':2,'restart':-1}}", "2 1 0 2"),
            (
                "'type':'int',@:{'iteration':{'start':2147483646}}",
                "2147483646 2147483647 2147483646 2147483647"
            ),
            (
                "'type':'long',@:{'iteration':{'start':0,'step':9223372036854775807}}",
                "0 9223372036854775807 9223372036854775806 9223372036854775805"
            ),
            (
                "'type':'double',@:{'iteration':{'start':0,'restart':1.5,'step':0.5}}",
                "0.0 0.5 1.0 0.0"
            ),
            ("'type':'boolean',@:{'iteration':{'start':false}}", "false true false true"),
            (
                "'type':'string',@:{'iteration':{'start':9},'prefix':'<','suffix':'>'}",
                "<9> <10> <11> <12>"
            ),
        ])
    func iterations(type: String, expected: String) throws {
        #expect(try Self.values(type, count: 4).joined(separator: " ") == expected)
    }

    @Test(
        "all values that the properties allow occur, and no others",
        arguments: [
            ("'type':'int',@:{'range':{'min':-1,'max':2}}", "-1 0 1"),
            (
                "'type':'long',@:{'range':{'min':9223372036854775806}}",
                "9223372036854775806 9223372036854775807"
            ),
            (
                "'type':'bytes','logicalType':'decimal','precision':4,'scale':2,@:{'range':{'min':-0.01,'max':0.02}}",
                "-0.01 0.00 0.01"
            ),
            ("'type':'boolean',@:{'odds':1}", "true"),
            ("'type':'string',@:{'regex':'^(a|[é-ê])b{0,1}$'}", "a ab é éb ê êb"),
            ("'type':'string',@:{'regex':'a*','length':{'min':2,'max':4}}", "aa aaa"),
            ("'type':'enum','name':'E','symbols':['A','B','C'],@:{'options':['A','C']}", "A C"),
            (
                "'type':'array','items':['null',{'type':'int',@:{'options':[1]}}],@:{'length':1}",
                "[1] [null]"
            ),
            (
                "'type':'map','values':{'type':'int',@:{'options':[1]}},@:{'length':3,'keys':{'options':['k']}}",
                "{k=1}"
            ),
        ])
    func choices(type: String, expected: String) throws {
        #expect(try Set(Self.values(type, count: 100)).sorted().joined(separator: " ") == expected)
    }

    @Test(
        "properties that make no sense, or too much, are refused",
        arguments: [
            (
                "'type':'int',@:{'range':{'min':2,'max':2}}",
                "f: in arg.properties, range.min must be below"
            ),
            ("'type':'int',@:{'iteration':{'start':1,'step':0}}", "step must lead"),
            ("'type':'int',@:{'iteration':{'start':3000000000}}", "a start that fits"),
            ("'type':'float',@:{'range':{'max':1e300}}", "does not fit"),
            ("'type':'int',@:{'options':['a']}", "an option does not fit"),
            ("'type':'int',@:{'options':{'file':'a.json'}}", "a file of options is not supported"),
            ("'type':'string',@:{'regex':'('}", "regex is not supported"),
            ("'type':'string',@:{'length':{'min':9223372036854775807}}", "length must be"),
            (
                "'type':'array','items':{'type':'array','items':'null',@:{'length':1999999}},@:{'length':9}",
                "too large"
            ),
            ("'type':'enum','name':'E','symbols':[]", "no symbol"),
        ])
    func refusals(type: String, cause: String) {
        let error = #expect(throws: ConnectError.self) { try Self.values(type, count: 1) }
        #expect(error?.description.contains(cause) == true)
    }

    @Test("the empty parts of a pattern take no time")
    func emptyParts() throws {
        let pattern = "(a\(String(repeating: "(?:)", count: 4000)))*"
        let type = "'type':'string',@:{'regex':'\(pattern)','length':50000}"
        #expect(try Self.values(type, count: 1).map(\.utf8.count) == [50_000])
    }

    @Test("settings that the original ignores are accepted")
    func leftovers() {
        let lines =
            "quickstart=SHOE_CUSTOMERS\noutput.data.format=AVRO\nproducer.interceptor.classes=a.B"
        #expect(ConnectSettings(lines: Self.base + lines).problems().isEmpty)
    }

    @Test("a restart goes on with the sequence of its seed")
    func restart() async throws {
        let settings = Self.base + "quickstart=ratings\nrandom.seed=7\niterations="
        let whole = try ConnectBench()
        let parts = try ConnectBench()
        try await whole.run(settings + "6")
        for count in [2, 2, 6] { try await parts.run(settings + "\(count)") }
        let records = try await parts.records(of: "t")
        #expect(try await whole.records(of: "t").map(\.value) == records.map(\.value))
        #expect(records.map { $0.key?.bytes.text } == ["1", "2", "3", "4", "5", "6"])
    }

    @Test(
        "each quickstart is valid and gives values", arguments: Quickstart.allCases.map(\.rawValue))
    func quickstarts(name: String) async throws {
        let bench = try ConnectBench()
        try await bench.run(Self.base + "quickstart=\(name.uppercased())\niterations=2")
        #expect(try await bench.records(of: "t").count { $0.key != nil && $0.value != nil } == 2)
    }

    @Test(
        "a configuration needs one schema that has its key",
        arguments: [
            ("", "set exactly one of"),
            ("quickstart=users\nschema.string={}", "set exactly one of"),
            ("quickstart=hats", "Apus has clickstream, "),
            ("schema.string=\"int\"", "must be a record"),
            ("quickstart=users\nschema.keyfield=id", "registertime, userid"),
        ])
    func settings(lines: String, cause: String) {
        #expect(
            ConnectSettings(lines: Self.base + lines).problems().map { $0.contains(cause) } == [
                true
            ])
    }
}
