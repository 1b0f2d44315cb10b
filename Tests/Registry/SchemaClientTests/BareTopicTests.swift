import ApusPrimitives
import ApusSchemaClient
import ApusSchemaSQL
import ApusSchemas
import Foundation
import Testing

@testable import apus

/// A store's directory and a registry, on which `apus sql` runs.
private final class Shelf {
    let mock: MockRegistry
    private let folder = NSTemporaryDirectory() + "apus-" + UUID().uuidString

    init() throws { mock = try MockRegistry() }

    deinit { PosixFileSystem().removeTree(folder) }

    /// Creates the topic `t`.
    func fill(with records: [(key: [UInt8]?, value: [UInt8])]) async throws {
        let store = try await LogStore.open(folder)
        try await store.log.execute(
            sql: "CREATE STREAM plain (n INT) WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON', "
                + "PARTITIONS = 1)")
        try await store.log.append { output in
            for (key, value) in records {
                output.append(
                    NewRecord(RecordBytes(value), key: key.map { RecordBytes($0) }), to: "t")
            }
        }
        try await store.close()
    }

    /// The rows as JSON, and then the warnings.
    func sql(_ text: String) async -> [String] {
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/")
        _ = await Apus.run(
            ["sql", "--json", "--store", folder, "--registry", mock.url, text], shell)
        return (shell.output.contents.array + shell.errors.contents.array).split(separator: 0x0a)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns all that it prints besides its confirmation.
    func declare(_ columns: String, _ formats: String) async -> [String] {
        await sql("CREATE STREAM s \(columns) WITH (KAFKA_TOPIC = 't', \(formats))")
            .filter { !$0.contains("created the stream") }
    }
}

/// A type of some format, and its extreme values.
private struct Extremes: Sendable, CustomTestStringConvertible {
    let format: String
    let type: String
    /// As JSON with single quotes.
    let values: [String]
    /// nil if it is left to the registry.
    var declared: String?

    var testDescription: String { "\(format) \(type)" }

    private static let ints = ["-2147483648", "-1", "0", "2147483647"]
    private static let longs = ["-9223372036854775808", "9007199254740993", "9223372036854775807"]
    private static let unsigned = [
        "0", "9223372036854775807", "9223372036854775808", "18446744073709551615",
    ]
    private static let finite = ["-1.7976931348623157e308", "5e-324", "-0.0", "0.1", "1e22", "3.0"]
    private static let special = ["'NaN'", "'Infinity'", "'-Infinity'"]
    /// Their shortest digits are exact. The manual says what becomes of the others.
    private static let floats = ["-0.0", "0.5", "16777216.0", "-0.0009765625"] + special
    private static let texts = ["''", #"'\u0000\n\\'"#, #"'e\u0301\ud83d\ude00\uffff'"#, "'1E5'"]
    private static let flags = ["true", "false"]
    private static let nines = String(repeating: "9", count: 38)

    private static func avro(
        _ type: String, _ values: [String], declared: String? = nil
    ) -> Extremes {
        Extremes(format: "AVRO", type: type, values: values, declared: declared)
    }

    private static func logical(_ name: String, _ base: String, _ more: String = "") -> String {
        "{'type':'\(base)','logicalType':'\(name)'\(more)}"
    }

    private static let avro: [Extremes] = [
        avro("'boolean'", flags), avro("'int'", ints), avro("'long'", longs),
        avro("'float'", floats), avro("'double'", finite + special), avro("'string'", texts),
        avro("'bytes'", ["''", #"'\u0000a\u007f'"#], declared: "STRING"),
        avro("{'type':'fixed','name':'F','size':1}", ["'a'"], declared: "STRING"),
        avro("{'type':'enum','name':'E','symbols':['A','z']}", ["'A'", "'z'"]),
        avro(logical("uuid", "string"), ["'ffffffff-ffff-ffff-ffff-ffffffffffff'"]),
        avro(
            logical("uuid", "fixed", ",'name':'F','size':16"),
            ["'ffffffff-ffff-ffff-ffff-ffffffffffff'"], declared: "STRING"),
        avro(logical("decimal", "bytes", ",'precision':38"), [nines, "-" + nines, "0"]),
        avro(
            logical("decimal", "fixed", ",'name':'F','size':16,'precision':38,'scale':38"),
            ["0." + nines, "-1e-38", "0"]),
        avro(logical("date", "int"), ints), avro(logical("time-millis", "int"), ["0", "86399999"]),
        avro(logical("time-micros", "long"), ["0", "86399999999"], declared: "TIME"),
        avro(logical("timestamp-millis", "long"), longs + ["-1"]),
    ]

    private static let avroTimestamps = [
        "timestamp-micros", "timestamp-nanos", "local-timestamp-millis", "local-timestamp-micros",
        "local-timestamp-nanos",
    ].map { avro(logical($0, "long"), longs + ["-1"], declared: "TIMESTAMP") }

    private static let protobuf: [Extremes] = {
        let times = [
            "'0001-01-01T00:00:00Z'", "'1969-12-31T23:59:59.999999999Z'",
            "'9999-12-31T23:59:59.999Z'",
        ]
        let groups: [(types: String, values: [String], declared: String?)] = [
            ("bool google.protobuf.BoolValue", flags, nil),
            ("int32 sint32 sfixed32 google.protobuf.Int32Value", ints, nil),
            ("uint32 fixed32 google.protobuf.UInt32Value", ["0", "4294967295"], nil),
            ("int64 sint64 sfixed64 google.protobuf.Int64Value", longs, nil),
            ("uint64 fixed64 google.protobuf.UInt64Value", unsigned, "DECIMAL(20, 0)"),
            ("float google.protobuf.FloatValue", floats, nil),
            ("double google.protobuf.DoubleValue", finite + special, nil),
            ("string google.protobuf.StringValue", texts, nil),
            ("bytes google.protobuf.BytesValue", ["''", "'AP8='"], nil),
            ("E", ["'ZERO'", "'LEAST'", "'MOST'"], nil), ("google.protobuf.Timestamp", times, nil),
        ]
        return groups.flatMap { types, values, declared in
            types.split(separator: " ").map {
                Extremes(format: "PROTOBUF", type: String($0), values: values, declared: declared)
            }
        }
    }()

    private static let json = ["JSON", "JSON_SR"].flatMap { format in
        [
            Extremes(format: format, type: "boolean", values: flags, declared: "BOOLEAN"),
            Extremes(format: format, type: "integer", values: ints, declared: "INT"),
            Extremes(format: format, type: "integer", values: longs, declared: "BIGINT"),
            Extremes(
                format: format, type: "integer", values: [nines, "-" + nines],
                declared: "DECIMAL(38, 0)"),
            Extremes(format: format, type: "number", values: finite, declared: "DOUBLE"),
            Extremes(format: format, type: "string", values: texts, declared: "STRING"),
        ]
    }

    static let all = avro + avroTimestamps + protobuf + json

    /// Its values stand alone, in an array, in a map and in a struct.
    var columns: String {
        declared.map { "(v \($0), a ARRAY<\($0)>, m MAP<STRING, \($0)>, r STRUCT<x \($0)>)" } ?? ""
    }

    func records(in mock: MockRegistry) throws -> [[UInt8]] {
        let objects = values.map { "{'v':\($0),'a':[\($0)],'m':{'k':\($0)},'r':{'X':\($0)}}" }
        switch format {
        case "AVRO":
            // A named type is defined once.
            let again = ["'F'", "'E'"].first { type.contains("'name':" + $0) } ?? type
            let schema = record(
                "R", "v \(type)", "a {'type':'array','items':\(again)}",
                "m {'type':'map','values':['null',\(again)]}", "r \(record("In", "X \(again)"))")
            return try objects.map(mock.add(schema, to: "t-value"))
        case "PROTOBUF":
            let schema = """
                syntax = 'proto3';
                import 'google/protobuf/wrappers.proto'; import 'google/protobuf/timestamp.proto';
                message R { \(type) v = 1; repeated \(type) a = 2; map<string, \(type)> m = 3; In r = 4; }
                message In { \(type) X = 1; }
                enum E { ZERO = 0; LEAST = -2147483648; MOST = 2147483647; }
                """
            return try objects.map(mock.add(schema, .protobuf, to: "t-value"))
        case "JSON_SR":
            return try objects.map(
                mock.add("{'properties':{'v':{'type':'\(type)'}}}", .json, to: "t-value"))
        default: return objects.map { Array(SchemaClientTests.json($0).utf8) }
        }
    }
}

@Suite("SQL on bare topics with schemas") struct BareTopicTests {
    /// So many records at the start of a topic are decoded as a whole.
    private static let sampled = 100

    @Test(
        "a declared stream and the bare topic agree on the extremes of each type",
        arguments: Extremes.all)
    fileprivate func extremes(of type: Extremes) async throws {
        let shelf = try Shelf()
        let records = try type.records(in: shelf.mock)
        let filler = Array(repeating: records[0], count: Self.sampled - records.count)
        try await shelf.fill(with: (records + filler + records).map { (nil, $0) })
        #expect(await shelf.declare(type.columns, "VALUE_FORMAT = '\(type.format)'") == [])
        let rest = "a AS `a`, m AS `m`, r AS `r` FROM"
        let declared = await shelf.sql("SELECT v AS `v`, \(rest) s")
        let bare = await shelf.sql("SELECT v AS `v`, \(rest) t")
        #expect(bare.count == Self.sampled + records.count)
        #expect(
            Set(
                zip(declared, bare).filter { $0.utf8.elementsEqual($1.utf8) == false }.map {
                    "\($0) \($1)"
                }) == [])
        #expect(declared.count == bare.count)
    }

    @Test("they agree on the extremes of KAFKA keys and of DELIMITED values")
    func withoutSchemas() async throws {
        func bytes(_ number: some FixedWidthInteger) -> [UInt8] {
            (0..<number.bitWidth / 8).reversed().map {
                UInt8(truncatingIfNeeded: number >> (8 * $0))
            }
        }
        let cases: [(type: String, keys: [[UInt8]], values: [String])] = [
            ("INT", [Int32.min, -1, 0, .max].map(bytes), ["-2147483648", "2147483647"]),
            ("BIGINT", [Int64.min, -1, 0, .max].map(bytes), ["\(Int64.min)", "\(Int64.max)"]),
            ("STRING", [[], Array("e\u{301}😀".utf8)], [" a ", "e\u{301}😀"]),
            ("DOUBLE", [], ["-1.7976931348623157E308", "4.9E-324", "-0.0", "NaN", "-Infinity"]),
            ("DECIMAL(38, 2)", [], ["-" + String(repeating: "9", count: 36) + ".99", "0.01"]),
            ("BOOLEAN", [], ["true", "FALSE"]),
        ]
        for (type, keys, values) in cases {
            let shelf = try Shelf()
            let allKeys: [[UInt8]?] = keys.isEmpty ? [nil] : keys
            try await shelf.fill(
                with: allKeys.flatMap { key in values.map { (key, Array($0.utf8)) } })
            let keyType = keys.isEmpty ? "INT" : type
            #expect(
                await shelf.declare("(k \(keyType) KEY, v \(type))", "VALUE_FORMAT = 'DELIMITED'")
                    == [])
            let bare = await shelf.sql(
                "SELECT CAST(ROWKEY AS \(keyType)) AS K, CAST(ROWVALUE AS \(type)) AS V FROM t")
            #expect(await shelf.sql("SELECT k, v FROM s") == bare)
        }
    }

    @Test("an unsigned number beyond BIGINT keeps its value, and a float widens exactly")
    func documentedDifferences() async throws {
        let shelf = try Shelf()
        let encode = try shelf.mock.add(
            "syntax = 'proto3'; message M { uint64 n = 1; float f = 2; }", .protobuf, to: "t-value")
        try await shelf.fill(
            with: ["{'n':1,'f':0.1}", "{'n':18446744073709551615}"].map { (nil, try encode($0)) })
        #expect(await shelf.declare("", "VALUE_FORMAT = 'PROTOBUF'") == [])
        let declared = await shelf.sql("SELECT n, f FROM s")
        #expect(declared.first == json("{'N':1,'F':0.10000000149011612}"))
        #expect(declared.dropFirst() == [json("{'N':18446744073709551615,'F':0.0}")])
        #expect(await shelf.sql("SELECT f FROM t LIMIT 1") == [json("{'f':0.1}")])
    }

    private static let wide: [(SchemaType, String)] = [
        (
            .avro,
            record(
                "R", "note 'string'", "n 'int'", "tags {'type':'map','values':['null','boolean']}",
                "inner \(record("In", "text 'string'", "f 'float'"))", "Mixed 'int'", "mIXED 'int'",
                "list {'type':'array','items':'long'}", "b 'bytes'")
        ),
        (
            .protobuf,
            """
            syntax = 'proto3';
            message R {
              string note = 1; oneof choice { int32 n = 2; bytes b = 3; } map<string, bool> tags = 4;
              In inner = 5; int32 Mixed = 6; int32 mIXED = 7; repeated int64 list = 8;
            }
            message In { string text = 1; float f = 2; }
            """
        ),
    ]

    @Test(
        "a query that names few fields gets the rows and warnings of one that decodes all",
        arguments: wide)
    func namedFields(type: SchemaType, schema: String) async throws {
        let shelf = try Shelf()
        let good = try shelf.mock.add(schema, type, to: "t-value")(
            "{'note':'é','n':4,'tags':{'k':true},'inner':{'text':'x','f':1},'Mixed':1,'mIXED':2,"
                + "'list':[1,300]\(type == .avro ? ",'b':'z'" : "")}")
        var records = Array(repeating: good, count: Self.sampled + 1)
        for index in 5..<good.count {
            records.append(Array(good[..<index]))
            for byte: UInt8 in [0, 2, 0x1a, 0x80, 0xff] {
                records.append(good[..<index] + [byte] + good[(index + 1)...])
            }
        }
        // In Protobuf, the second replaces `n` by the other member of its oneof.
        records += [good + [0], good + [0x1a, 0]]
        try await shelf.fill(with: records.map { (nil, $0) })
        for columns in ["N", "`inner`, list", "mixed, `Mixed`", "nope, tagz"] {
            let few = await shelf.sql("SELECT \(columns), ROWTIME IS NULL AS x FROM t")
            let all = await shelf.sql("SELECT \(columns), ROWVALUE IS NULL AS x FROM t")
            #expect(few == all && few.contains { $0.contains("could not be decoded") })
        }
    }
}
