internal import ApusSchemas
internal import Testing

@Suite("Protobuf data is converted to and from JSON")
struct ProtobufDataTests {
    private let schema: ParsedSchema

    init() throws {
        let imports = ["any", "duration", "field_mask", "struct", "timestamp", "wrappers"]
        schema = try proto3(
            imports.map { "import 'google/protobuf/\($0).proto';" }.joined() + """
                package google.protobuf.test;
                message M {
                  int32 small_one = 1; sint64 big = 2; float real = 3; string text = 4; bytes raw = 5;
                  repeated int32 list = 6; map<bool, M> map = 7; M next = 8; E e = 9;
                  oneof o { int32 a = 10; string b = 11; }
                  optional bool flag = 12; Timestamp at = 13; Duration span = 14; Value value = 15;
                  Any any = 16; UInt64Value count = 17; FieldMask mask = 18;
                  message N { fixed32 n = 1; }
                }
                enum E { ZERO = 0; ONE = 1; }
                """)
    }

    private func bytes(_ text: String) -> [UInt8] {
        text.split(separator: " ").compactMap { UInt8($0, radix: 16) }
    }

    private static let pairs = rows(
        #"""
        {} |
        {"smallOne":-1} | 08 ff ff ff ff ff ff ff ff ff 01
        {"big":"-9223372036854775808"} | 10 ff ff ff ff ff ff ff ff ff 01
        {"real":0.1} | 1d cd cc cc 3d
        {"real":"-Infinity"} | 1d 00 00 80 ff
        {"text":"é","raw":"/w=="} | 22 02 c3 a9 2a 01 ff
        {"list":[1,300]} | 32 03 01 ac 02
        {"map":{"true":{}}} | 3a 04 08 01 12 00
        {"next":{"e":"ONE"},"e":7} | 42 02 48 01 48 07
        {"a":0,"flag":false} | 50 00 60 00
        {"at":"1970-01-01T00:00:01.000000002Z"} | 6a 04 08 01 10 02
        {"at":{"nanos":1000000000}} | 6a 06 10 80 94 eb dc 03
        {"span":"-1s"} | 72 0b 08 ff ff ff ff ff ff ff ff ff 01
        {"value":{"k":[null]}} | 7a 0f 2a 0d 0a 0b 0a 01 6b 12 06 32 04 0a 02 08 00
        {"any":{"@type":"x/y","value":"AQ=="}} | 82 01 08 0a 03 78 2f 79 12 01 01
        {"count":"0"} | 8a 01 00
        {"mask":"aB,c"} | 92 01 08 0a 03 61 5f 62 0a 01 63
        {"@unknown":"oAYB"} | a0 06 01
        """#)

    @Test("each value has one encoding, and reads back the same")
    func bothWays() throws {
        for row in Self.pairs {
            #expect(try schema.bytes(of: row[0]) == bytes(row[1]), "\(row)")
            #expect(try schema.json(of: bytes(row[1])) == row[0])
        }
        for inner in [
            #""@type":"x/google.protobuf.test.M","e":"ONE""#,
            #""@type":"x/google.protobuf.Duration","value":"1.500s""#,
        ] {
            #expect(
                try schema.json(of: schema.bytes(of: #"{"any":{\#(inner)}}"#))
                    == #"{"any":{\#(inner)}}"#)
        }
    }

    @Test("other spellings are read, and what does not fit is named")
    func encoding() {
        let table = #"""
            {"small_one":"1e2","big":9007199254740993,"text":null} | {"smallOne":100,"big":"9007199254740993"}
            {"raw":"_w","e":1,"smallOne":0} | {"raw":"/w==","e":"ONE"}
            {"at":"2024-05-01T12:30:00.5+02:00"} | {"at":"2024-05-01T10:30:00.500Z"}
            {"next":{"list":[1,2147483648]}} | at /next/list/1: expected a value of the type int32, found 2147483648
            {"smallOne":1.5} | of the type int32
            {"real":1e39} | of the type float
            {"e":"TWO"} | a value of google.protobuf.test.E
            {"a":1,"b":""} | a and b are in one oneof
            {"smallOne":1,"small_one":1} | under both of its names
            {"other":1} | has no field 'other'
            {"map":{"1":{}}} | of the type bool
            {"at":"yesterday"} | expected a time such as
            {"any":{"@type":"x/y","a":1}} | is not a type of the schema
            [] | expected an object
            """#
        for row in rows(table) {
            let found =
                (try? schema.json(of: schema.bytes(of: row[0])))
                ?? refusal { try schema.bytes(of: row[0]) }
            check(found, has: row[1], for: row[0])
        }
    }

    @Test("what comes twice is merged, and what is malformed is refused")
    func decoding() {
        let table = #"""
            08 01 08 02 | {"smallOne":2}
            30 01 32 01 02 | {"list":[1,2]}
            42 02 08 01 42 02 48 01 | {"next":{"smallOne":1,"e":"ONE"}}
            50 01 5a 01 78 | {"b":"x"}
            3a 04 12 02 08 01 3a 00 | {"map":{"false":{}}}
            0d 01 00 00 00 | {"@unknown":"DQEAAAA="}
            00 | an invalid tag
            22 ff ff ff ff ff ff ff ff ff 01 | cut short
            42 03 22 01 ff | at /next/text: a string is not UTF-8
            0b 14 | group 1 ends as group 2
            0c | has not begun
            """#
        for row in rows(table) {
            let found =
                (try? schema.json(of: bytes(row[0])))
                ?? refusal { try schema.json(of: bytes(row[0])) }
            check(found, has: row[1], for: row[0])
        }
    }

    @Test("a path names a nested message, with or without the entries of maps")
    func paths() throws {
        for path: [Int32] in [[0, 1], [0, 0]] {
            #expect(try schema.json(of: bytes("0d 01 00 00 00"), message: path) == #"{"n":1}"#)
        }
        check(
            refusal { try schema.json(of: [], message: [1]) }, has: "no message at the path [1]",
            for: "[1]")
    }

    @Test("proto2 has groups, extensions and required fields")
    func proto2() throws {
        let order = try parse(.protobuf, ProtobufTextTests.rich)
        let json = #"{"ID":"0","card":{"fee":0},"[shop.v1.note]":""}"#
        #expect(try order.bytes(of: json) == bytes("08 00 33 0d 00 00 00 00 34 a2 06 00"))
        #expect(try order.json(of: order.bytes(of: json)) == json)
        check(
            refusal { try order.bytes(of: "{}") }, has: "the required field id is missing",
            for: "{}")
    }

    @Test("depth, steps and output are bounded, on a small stack too")
    func bounds() async throws {
        let deep = [
            nested(100, #"{"next":"#, "{}", "}"), nested(50, #"{"map":{"true":"#, "{}", "}}"),
            #"{"value":\#(nested(33, #"{"k":"#, "1", "}"))}"#,
            #"{"value":\#(nested(49, "[", "1", "]"))}"#,
        ]
        for json in deep {
            let found = await onSmallStack { [schema] in
                try schema.json(of: schema.bytes(of: json))
            }
            #expect(found == json)
        }
        // Maps and `Any` take the most stack for a level.
        for (field, inner) in [
            ([UInt8]([0x3a]), [UInt8]([0x12])),
            ([0x82, 1], [0x0a, 22] + "google.protobuf.test.M".utf8 + [0x12]),
        ] {
            var data: [UInt8] = []
            for _ in 0..<200 {
                for tag in [inner, field] {
                    var head = tag
                    head.append(varint: UInt64(data.count))
                    data = head + data
                }
            }
            check(
                await onSmallStack { [schema, data] in try schema.json(of: data) },
                has: "more than 100 levels", for: field)
        }
        check(
            refusal { try schema.json(of: Array(repeating: 0x0b, count: 5000)) },
            has: "more than 100 levels", for: "groups")
        var limits = SchemaLimits()
        (limits.outputBytes, limits.steps) = (100, 1000)
        for (count, expected) in [(60, "more than 100 bytes"), (600, "more than 1000 steps")] {
            let data = try schema.bytes(
                of: #"{"list":[\#(String(repeating: "0,", count: count))0]}"#)
            check(refusal { try schema.json(of: data, limits: limits) }, has: expected, for: count)
        }
    }

    @Test("damaged data is refused, or gives JSON that encodes to the same meaning")
    func damage() throws {
        var (dice, accepted) = (Dice(seed: 2), 0)
        for _ in 0..<1500 {
            let data = dice.damaged(
                bytes(dice.one(of: Self.pairs)[1]) + bytes(dice.one(of: Self.pairs)[1]))
            guard let json = try? schema.json(of: data) else { continue }
            accepted += 1
            #expect(try schema.json(of: schema.bytes(of: json)) == json, "\(data)")
        }
        #expect(accepted >= 100)
    }
}
