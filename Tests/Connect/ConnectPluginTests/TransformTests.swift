import ApusConnectData
import ApusConnectHarness
import ApusConnectTransforms
import ApusEvents
import ApusJSONText
import ApusPrimitives
import Foundation
import LogCore
import Testing

@testable import ApusConnectors

/// What the original jars have made of some records. `transforms_agree.py` writes the file, and describes it.
private struct TransformSamples {
    private(set) var cases: [(type: String, settings: JSONValue, results: JSONMembers)] = []
    private var schemas: [JSONValue] = []
    private var records: JSONMembers = [:]
    private let converter = ConnectPlugin<any RecordConverter>.plainConverters[0].make(
        SettingsReader(ConnectSettings(), host: ConnectHost()))
    private let raw = LogRecord(
        partition: 3, offset: 17, timestamp: 0, key: nil, value: nil, headers: [])

    init() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "../Samples/transforms.jsonl")
        for line in try Data(contentsOf: file.standardized).split(separator: 0x0a) {
            let parts = try JSONValue(parsing: String(decoding: line, as: UTF8.self)).elements ?? []
            switch parts[0].text {
            case "schema": schemas.append(parts[1])
            case "record": records[parts[1].text ?? ""] = parts[2]
            default: cases.append((parts[1].text ?? "", parts[2], parts[3].members ?? [:]))
            }
        }
    }

    func record(_ name: String) throws -> ConnectRecord {
        let json = records[name] ?? .null
        func datum(_ pair: JSONValue?) throws -> ConnectDatum {
            try converter.decode(envelope(pair).bytes(), of: raw, topic: "t")
        }
        return ConnectRecord(
            topic: json["topic"]?.text ?? "", partition: 3, key: try datum(json["key"]),
            value: try datum(json["value"]),
            timestamp: json["timestamp"]?.int64,
            headers: try (json["headers"]?.elements ?? []).map {
                ConnectHeader($0.elements?[0].text ?? "", try datum($0.elements?[1]))
            },
            origin: ConnectRecord.Origin(EventPartition(topic: "t", partition: 3), raw))
    }

    /// What the original has made of a record, spelled as `outcome` does.
    func expected(_ result: JSONValue, of name: String) -> String {
        guard result.members != nil else { return result.text ?? result.compact }
        func part(_ part: String) -> JSONValue { result[part] ?? records[name]?[part] ?? .null }
        let headers = (part("headers").elements ?? []).map {
            "\($0.elements?[0].text ?? "")=\(envelope($0.elements?[1]).compact)"
        }
        return Self.text(
            ["topic", "partition", "timestamp"].map(part), envelope(part("key")),
            envelope(part("value")), headers)
    }

    /// Each transform gets the record twice, so that the second result comes from its caches.
    ///
    /// The originals replace null by default. Here that takes a setting, which must still give their results.
    func outcome(_ type: String, _ settings: JSONValue, of name: String) throws -> String {
        let replacing = "replace.null.with.default"
        var given = try ConnectSettings(json: settings)
        given[replacing] = given[replacing] ?? "true"
        let reader = SettingsReader(given, host: ConnectHost())
        let predicate = ConnectPlugin<RecordPredicate>.predicates.first { $0.isNamed(type) }?.make(
            reader)
        let transform = ConnectPlugin<any RecordTransform>.transforms.first { $0.isNamed(type) }?
            .make(reader)
        reader.ignore(replacing)
        reader.refuseUnread()
        guard reader.problems.isEmpty else { return "refused" }
        let record = try record(name)
        guard let transform else { return predicate.map { "\($0(record))" } ?? "unknown" }
        let first = try? transform.apply(record)
        do {
            guard let made = try transform.apply(record) else { return "dropped" }
            guard made.key.schema === first?.key.schema, made.value.schema === first?.value.schema
            else {
                return "a schema was derived twice"
            }
            return Self.text(
                [
                    .string(made.topic), made.partition.map(JSONValue.integer) ?? .null,
                    made.timestamp.map(JSONValue.integer) ?? .null,
                ],
                try envelope(made.key), try envelope(made.value),
                try made.headers.map { "\($0.name)=\(try envelope($0.datum).compact)" })
        } catch let error as ConnectError {
            return "fails: \(error)"
        }
    }

    /// The order of a value's members counts only if it has a schema.
    private static func text(
        _ place: [JSONValue], _ key: JSONValue, _ value: JSONValue, _ headers: [String]
    ) -> String {
        let value = value["schema"]?.isNull == true ? value.sortedByName : value
        return
            "\(JSONValue.array(place).compact) \(key.compact) \(value.compact) \(headers.joined(separator: " "))"
    }

    private func envelope(_ pair: JSONValue?) -> JSONValue {
        [
            "schema": pair?.elements?[0].int.map { schemas[$0] } ?? .null,
            "payload": pair?.elements?[1] ?? .null,
        ]
    }

    private func envelope(_ datum: ConnectDatum) throws -> JSONValue {
        try converter.encode(datum, topic: "t").map { try JSONValue($0) } ?? [
            "schema": .null, "payload": .null,
        ]
    }
}

/// Where the originals change or lose a value, and Apus does not: a part of the case's class and settings, its record, and a
/// part of the result here.
private let departures: [(reason: String, cases: [(String, String, String)])] = [
    (
        "a cast does not overflow",
        [
            ("id:int8", "row", "id: the value is an integer that cannot"),
            ("id:int8", "map", "id: the value is an integer that cannot"),
            ("d:int32", "numbers", "that cannot become int32"),
            ("d:int8", "numbers", "that cannot become int8"),
        ]
    ),
    (
        "no fraction is dropped",
        [
            ("f:boolean", "numbers", "f: the value would lose digits"),
            ("a:int32", "decimals", "a: the value would lose digits"),
        ]
    ),
    (
        "a cut goes to the earlier time, also before 1970",
        [("microseconds", "times", #""u":-86401,"#)]
    ),
    (
        "a default that is not a boolean does not become false",
        [("note:boolean", "row", #"{"type":"boolean","optional":true,"field":"note"}"#)]
    ),
    (
        "a missing field does not become null",
        [
            ("l,gone", "map", #"{"f":0.0,"id":0,"kind":"12","l":[],"note":null,"on":false}"#),
            (#"{"field":"n""#, "untimed", #"{"payload":{"a":1},"#),
        ]
    ),
    (
        "a near miss of a name is an error",
        [(#"{"field":"at.city"}"#, "nestedMap", #"but a nested field "city""#)]
    ),
    ("a field is not overwritten", [("InsertField$Key", "map", "two fields named id")]),
    (
        "a truncation is not dropped",
        [
            ("ExtractNewRecordState {}", "truncate", "it is a truncation"),
            (#""rewrite""#, "truncate", "it is a truncation"),
            ("delete-to-tombstone", "truncate", "it is a truncation"),
        ]
    ),
    (
        "a sink gets tombstones, which may be all that compaction has left",
        [("ExtractNewRecordState {}", "tombstone", #"{"payload":null,"schema":null}"#)]
    ),
    (
        "an expanded payload keeps null and empty arrays",
        [
            (#"{"table.expand.json.payload":"true"}"#, "event", #"{"c":[1.5],"n":null,"e":[]}"#),
            ("optional_bytes", "event", #"{"c":[1.5],"n":null,"e":[]}"#),
        ]
    ),
]

@Suite struct TransformTests {
    @Test("transforms, predicates and JsonConverter give the results of Kafka's and Debezium's own")
    func agreesWithOriginals() throws {
        let samples = try TransformSamples()
        #expect(samples.cases.count > 100)
        var unused = departures.flatMap { reason, cases in cases.map { (reason, $0) } }
        for (type, settings, results) in samples.cases {
            let title = "\(type) \(settings.compact)"
            for result in results {
                let ours = try samples.outcome(type, settings, of: result.name)
                let theirs = samples.expected(result.value, of: result.name)
                if ours == theirs || theirs == "fails" && ours.hasPrefix("fails") { continue }
                let index = unused.firstIndex { _, each in
                    title.contains(each.0) && each.1 == result.name && ours.contains(each.2)
                }
                if let index {
                    unused.remove(at: index)
                } else {
                    Issue.record(
                        "\(title) on \(result.name):\n  ours   \(ours)\n  theirs \(theirs)")
                }
            }
        }
        #expect(unused.isEmpty)
    }

    @Test("older settings work, and what the originals cannot do has the documented result")
    func differences() throws {
        let samples = try TransformSamples()
        let unwrap = "UnwrapFromEnvelope"
        let cases: [(type: String, settings: JSONValue, record: String, expected: String)] = [
            (
                "ReplaceField$Value", ["whitelist": "id,kind", "blacklist": "id"], "map",
                #"{"payload":{"kind":"12"}"#
            ),
            (unwrap, ["drop.tombstones": "false"], "tombstone", #"{"payload":null,"schema":null}"#),
            (unwrap, ["drop.tombstones": "false"], "delete", "dropped"),
            (
                unwrap, ["delete.handling.mode": "none"], "delete",
                #""name":"shop.Value"},"payload":null}"#
            ),
            (
                unwrap, ["delete.handling.mode": "rewrite"], "delete",
                #""kind":"old","__deleted":"true"}"#
            ),
            (unwrap, ["delete.handling.mode": "rewrite"], "tombstone", "dropped"),
            (
                unwrap, ["delete.handling.mode": "none", "delete.tombstone.handling.mode": "drop"],
                "delete", "dropped"
            ),
            ("MaskField$Value", ["fields": "a"], "decimals", #""payload":{"a":"AA==","#),
            (
                "TimestampConverter$Value",
                ["target.type": "Timestamp", "unix.precision": "seconds"], "bare",
                #"{"payload":42000,"#
            ),
            (
                "SetSchemaMetadata$Value", ["schema.name": "a"], "text",
                #""name":"a"},"payload":"42""#
            ),
            ("Cast$Value", ["spec": "s:string"], "extremes", #""s":"1969-12-31T23:59:59.999Z""#),
            (
                "EventRouter", ["table.expand.json.payload": "true"], "eventUneven",
                #"[{"x":1.0,"y":null},null,{"x":2.5,"y":true}]"#
            ),
            ("MaskField$Value", ["fields": "a"], "tombstone", #"{"payload":null,"schema":null}"#),
            ("EventRouter", [:], "truncate", "dropped"),
            (unwrap, [:], "deleteBare", #""name":"shop.Value"},"payload":null}"#),
            (unwrap, ["delete.handling.mode": "rewrite"], "deleteBare", "fails"),
        ]
        for (type, settings, record, expected) in cases {
            let ours = try samples.outcome(type, settings, of: record)
            #expect(ours.contains(expected), "\(type) \(settings.compact) on \(record)")
        }
    }

    @Test("a usual chain unwraps, routes and rekeys changes, and its predicate spares deletions")
    func chain() throws {
        let lines = #"""
            transforms=unwrap,route,key,plain
            transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
            transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
            transforms.route.regex=([^.]+)\\.([^.]+)\\.([^.]+)
            transforms.route.replacement=$3
            transforms.key.type=org.apache.kafka.connect.transforms.ValueToKey
            transforms.key.fields=kind,id
            transforms.key.predicate=gone
            transforms.key.negate=true
            transforms.plain.type=org.apache.kafka.connect.transforms.ExtractField$Key
            transforms.plain.field=id
            predicates=gone
            predicates.gone.type=org.apache.kafka.connect.transforms.predicates.RecordIsTombstone
            """#
        let reader = SettingsReader(ConnectSettings(lines: lines), host: ConnectHost())
        let chain = TransformChain(reader)
        reader.refuseUnread()
        #expect(reader.problems.isEmpty)
        let samples = try TransformSamples()
        let results = try ["create", "delete", "tombstone"].map { name -> String? in
            var record = try samples.record(name)
            return try chain.apply(to: &record)
                ? "\(record.topic) \(record.key.javaText) \(record.value.javaText)" : nil
        }
        #expect(results == ["orders 7 Struct{id=7,kind=big}", "orders 7 null", "orders 7 null"])
    }

    @Test(
        "a truncation that is kept passes the transforms of fields, and is routed",
        arguments: ["Flatten$Value", "MaskField$Value", "ValueToKey"])
    func keptTruncation(type: String) throws {
        let lines = """
            transforms=unwrap,row,route
            transforms.unwrap.type=ExtractNewRecordState
            transforms.unwrap.truncate.handling.mode=keep
            transforms.row.type=\(type)
            transforms.row.fields=kind
            transforms.route.type=RegexRouter
            transforms.route.regex=.+
            transforms.route.replacement=all
            """
        let chain = TransformChain(
            SettingsReader(ConnectSettings(lines: lines), host: ConnectHost()))
        var record = try TransformSamples().record("truncate")
        let event = record.value.javaText
        let isKept = try chain.apply(to: &record)
        #expect(isKept && record.topic == "all" && record.value.javaText == event)
    }

    @Test("an expression or a replacement that cannot work is refused with its cause")
    func refusedExpressions() throws {
        let cases = [
            ("(?!a).*", "x", "regex: '(?!' is not"), (#"(a)\1"#, "x", #"regex: '\1' is not"#),
            ("a*+", "x", "regex: a quantifier follows"),
            ("[a-z&&[^b]]", "x", "regex: a class within"),
            ("(?m)a", "x", "regex: '(?m' is not"), (#"\p{IsLatin}"#, "x", "regex: needs a class"),
            ("(.*)*", "x", "regex: can be empty"), ("(a{1000}){1000}", "x", "regex: too large"),
            ("(a)", "$2", "replacement: must name a group"),
            ("(a)", "${topic}", "replacement: must name a group"),
            ("(a)", "x\\", "replacement: nothing follows"),
        ]
        let router = try #require(
            ConnectPlugin<any RecordTransform>.transforms.first { $0.isNamed("RegexRouter") })
        for (regex, replacement, expected) in cases {
            let reader = SettingsReader(
                ConnectSettings([("regex", regex), ("replacement", replacement)]),
                host: ConnectHost())
            _ = router.make(reader)
            let words = expected.components(separatedBy: ": ")
            let isNamed =
                reader.problems.map { $0.name == words[0] && $0.text.contains(words[1]) } == [true]
            #expect(isNamed, "\(regex) \(replacement): \(reader.problems)")
        }
    }

    @Test("a router does not backtrack, takes any character, and refuses a name without a bound")
    func routerBounds() throws {
        let settings = ConnectSettings([("regex", "(a+)+b|(a+)(.)"), ("replacement", "$3")])
        let plugin = try #require(
            ConnectPlugin<any RecordTransform>.transforms.first { $0.isNamed("RegexRouter") })
        let router = plugin.make(SettingsReader(settings, host: ConnectHost()))
        func route(_ count: Int) throws -> String? {
            try router.apply(
                ConnectRecord(topic: String(repeating: "a", count: count) + "€", value: .null))?
                .topic
        }
        #expect(try route(200) == "€")
        #expect(throws: ConnectError.self) { try route(2000) }
    }
}
