import ApusPrimitives
import ApusSchemas
import Testing

@Suite("Avro data") struct AvroDataTests {
    private static let money = "{'type':'bytes','logicalType':'decimal','precision':6,'scale':2}"

    @Test("values have the bytes that the specification gives them, and come back as they were")
    func bothWays() throws {
        let one = Avro.record("string 'int'")
        let cases: [(String, String, [UInt8])] = [
            ("'null'", "null", []), ("'boolean'", "true", [1]), ("'int'", "-64", [0x7f]),
            ("'int'", "64", [0x80, 1]),
            ("'long'", "-9223372036854775808", [UInt8](repeating: 0xff, count: 9) + [1]),
            ("'float'", "0.1", [0xcd, 0xcc, 0xcc, 0x3d]),
            ("'double'", "'-Infinity'", [0, 0, 0, 0, 0, 0, 0xf0, 0xff]),
            ("'string'", "'é'", [4, 0xc3, 0xa9]), ("'bytes'", "'aÿ'", [97, 255]),
            (Avro.record("b 'bytes'"), "{'b':'a'}", [2, 97]), (Avro.symbols("AB"), "'B'", [2]),
            ("{'type':'array','items':'long'}", "[3,27]", [4, 6, 54, 0]),
            ("{'type':'map','values':'null'}", "{'k':null}", [2, 2, 107, 0]),
            (Self.money, "-1.29", [0xff, 0x7f]), (Self.money, "0.05", [5]),
            (Self.money, "1.28", [0, 128]),
            (
                "{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':4}", "-1",
                [255, 255, 255]
            ),
            (
                "{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}",
                "'00010203-0405-0607-0809-0a0b0c0d0e0f'", Array(0..<16)
            ),
            // A union's value is bare unless that is ambiguous.
            ("['null','string']", "'a'", [2, 2, 97]), ("['int','long']", "{'long':1}", [2, 2]),
            ("['string','float']", "{'float':'Infinity'}", [2, 0, 0, 0x80, 0x7f]),
            ("['string','float']", "'Infinity'", [0, 16] + "Infinity".utf8),
            ("['string',\(one)]", "{'R':{'string':1}}", [2, 2]),
            ("['null',\(one)]", "{'string':1}", [2, 2]),
            (
                "['null',{'type':'map','values':'int'}]", "{'map':{'map':1}}",
                [2, 2, 6, 109, 97, 112, 2, 0]
            ),
        ]
        for (text, data, bytes) in cases {
            let schema = try Avro.parse(text)
            #expect(try Avro.encode(data, schema) == bytes, "\(text)")
            #expect(try Avro.decode(bytes, schema) == Avro.json(data))
            #expect(
                try Avro.encode(Avro.decode(bytes, schema, .wrapped), schema, .wrapped) == bytes)
        }
    }

    @Test("other spellings are read: defaults, omitted nulls, wrapped unions, blocks with sizes")
    func spellings() throws {
        let schema = try Avro.parse(
            Avro.record("a ['int','null']", "b ['null','long'],'default':5", "c 'long'"))
        #expect(try Avro.encode("{'c':1.0e1}", schema) == [2, 2, 10, 20])
        #expect(try Avro.encode("{'c':0,'b':null,'a':{'int':1}}", schema) == [0, 2, 0, 0])
        #expect(
            try Avro.decode([0, 2, 0, 0], schema, .wrapped)
                == Avro.json("{'a':{'int':1},'b':null,'c':0}"))
        #expect(
            try Avro.decode([1, 2, 6, 2, 8, 0], Avro.parse("{'type':'array','items':'int'}"))
                == "[3,4]")
        // Too large for its precision, and its bytes are digits.
        let (money, digits) = (try Avro.parse(Self.money), Array("1234".utf8))
        #expect(try Avro.encode(Avro.decode(digits, money), money) == [0] + digits)
    }

    @Test("a number goes to the first branch that holds it exactly, or else to the closest")
    func closestBranch() throws {
        let (narrow, wide) = (Avro.record("v 'float'"), Avro.record("v 'double'", name: "W"))
        let cases: [(union: String, data: String, branch: UInt8)] = [
            ("['float','double']", "-1.5", 0), ("['float','double']", "0", 0),
            ("['float','double']", "0.1", 1), ("['float','double']", "1e-60", 1),
            ("['float','double']", "16777217", 1), ("['int','float']", "0.1", 1),
            ("['null','int','float','long']", "1714559400123", 3),
            ("['double','long']", "7e2", 0), ("['double','long']", "9007199254740993", 1),
            // The double prints the same digits, but is another number.
            ("['double','long']", "1714559400123000000", 1),
            ("['double',\(Self.money)]", "0.25", 0), ("['double',\(Self.money)]", "0.1", 1),
            ("[\(narrow),\(wide)]", "{'v':0.5}", 0), ("[\(narrow),\(wide)]", "{'v':0.1}", 1),
            ("['float','double']", "{'float':0.1}", 0),
        ]
        for (union, data, branch) in cases {
            #expect(
                try Avro.encode(data, Avro.parse(union)).first == 2 * branch, "\(union) \(data)")
        }
    }

    @Test("JSON that does not fit is refused with its place, and nothing is rounded or dropped")
    func unfit() throws {
        let lines = Avro.record(
            "lines {'type':'array','items':" + Avro.record("price 'int'", name: "L") + "}")
        let cases: [(String, String, String)] = [
            (
                lines, "{'lines':[{'price':1},{'price':'2'}]}",
                "at /lines/1/price: expected int, found \"2\""
            ),
            (lines, "{'lines':[{'prise':1}]}", "no field 'prise'; did you mean 'price'?"),
            (lines, "{}", "at /lines: the field is missing"),
            ("'int'", "2147483648", "expected int"),
            ("'long'", "1.5", "expected long"), ("'long'", "1e400", "expected long"),
            ("'float'", "1e39", "expected float"), (Self.money, "1.005", "scale 2"),
            (Self.money, "'19.99'", "without quotes"),
            ("['null',\(Self.money)]", "'7'", "without quotes"),
            (Self.money, "10000", "precision 6"), ("'bytes'", "'€'", "U+00FF"),
            (Avro.symbols("AB"), "'C'", "(A, B)"), ("['null','int']", "true", "one of [null, int]"),
        ]
        for (text, data, expected) in cases {
            let message = Avro.failure { try Avro.encode(data, Avro.parse(text)) }
            #expect(message.contains(expected), "\(data)")
        }
        let bare = Avro.failure { try Avro.encode("1", Avro.parse("['null','int']"), .wrapped) }
        #expect(bare.contains("BRANCH"))
    }

    @Test("in Avro's own JSON, a decimal's string is its bytes even if it reads like a number")
    func quotedDecimals() throws {
        let schema = try Avro.parse(Self.money)
        for text in ["9.5", "1000", "7"] {
            #expect(try Avro.encode("'\(text)'", schema, .wrapped) == Array(text.utf8))
            #expect(
                try Avro.decode(Array(text.utf8), schema, .wrapped).dropFirst().dropLast() == text)
        }
        #expect(try Avro.encode("9.5", schema, .wrapped) == [3, 182])
    }

    @Test("bytes that do not fit are refused, and a few cannot announce billions of values")
    func damaged() throws {
        let huge: [UInt8] = [UInt8](repeating: 0xff, count: 9) + [1]
        let cases: [(String, [UInt8], String)] = [
            ("'int'", [0, 0], "1 byte is left"), ("'int'", huge, "is not an int"),
            ("'long'", [UInt8](repeating: 0x80, count: 11), "too long"),
            ("'boolean'", [2], "0 or 1"),
            ("'string'", [2, 0xff], "not UTF-8"), ("'string'", [1], "negative"),
            (Avro.record("a 'double'"), [0], "at /a: the data ends too early"),
            ("['null']", [2], "no branch"), (Avro.symbols("A"), [1], "no symbol"),
            ("{'type':'array','items':'null'}", huge + [0], "far more values"),
            (Avro.record("again 'R'"), [], "100 levels"),
        ]
        for (text, bytes, expected) in cases {
            let message = Avro.failure { try Avro.decode(bytes, Avro.parse(text)) }
            #expect(message.contains(expected), "\(text)")
        }
        var limits = SchemaLimits()
        limits.outputBytes = 100
        var budget = SchemaBudget(limits)
        let nulls = try Avro.parse("{'type':'array','items':'null'}")
        let message = Avro.failure { try nulls.decode(Bytes([100, 0]), budget: &budget) }
        #expect(message.contains("more than 100 bytes"))
    }

    @Test("a frame names its schema before the data or in a header, with Protobuf's path after it")
    func frames() throws {
        let guid = try #require(SchemaGUID(text: "00010203-0405-0607-0809-0a0b0c0d0e0f"))
        for identifier in [SchemaIdentifier.id(258), .guid(guid)] {
            for path: [Int32] in [[0], [1], [0, 64]] {
                let prefix = SchemaFrame.prefix(identifier, type: .protobuf, message: path)
                for frame in [
                    SchemaFrame(Bytes(prefix + [7])),
                    SchemaFrame(Bytes([7]), header: Bytes(prefix)),
                ] {
                    let contents = try frame?.contents(for: .protobuf)
                    #expect(
                        frame?.identifier == identifier && contents?.message == path
                            && contents?.data.array == [7])
                }
            }
        }
        #expect(SchemaFrame.prefix(.id(258), type: .protobuf) == [0, 0, 0, 1, 2, 0])
        #expect(
            SchemaFrame.prefix(.id(258), type: .protobuf, message: [1, 0]).suffix(3) == [4, 2, 0])
        #expect(
            SchemaFrame(Bytes([0, 0, 0, 1])) == nil
                && SchemaFrame(Bytes("plain text, long enough")) == nil)
    }
}
