import ApusConnectData
import ApusConnectHarness
import ApusConnectors
import ApusJSONText
import ApusPrimitives
import Testing

@Suite("Converters") struct ConverterTests {
    private let record = LogRecord(partition: 0, offset: 0, timestamp: 0, key: nil, value: nil)

    private func converter(_ name: String, _ lines: String = "") throws -> any RecordConverter {
        try #require(ConnectPlugins.converters.first { $0.isNamed(name) })
            .make(SettingsReader(ConnectSettings(lines: lines), host: ConnectHost()))
    }

    @Test(
        "a decimal has the bytes that Java gives it",
        arguments: [
            ("0", "AA=="), ("0.00", "AA=="), ("1.27", "fw=="), ("1.28", "AIA="), ("-1.28", "gA=="),
            ("-0.0129", "/38="),
            ("-4294967296", "/wAAAAA="), ("18446744073709551616.0", "CgAAAAAAAAAA"),
        ])
    func decimals(text: String, base64: String) throws {
        let number = try #require(BigDecimal(text.utf8))
        #expect(Base64.encode(bytes: number.unscaled).text == base64)
        #expect(BigDecimal(unscaled: number.unscaled, scale: number.scale)?.description == text)
    }

    @Test("JSON with a schema is written again as it was read, also when the schema is known")
    func envelope() throws {
        let text = """
            {"schema":{"type":"struct","fields":[{"type":"int8","optional":false,"default":3,"field":"n"},\
            {"type":"bytes","optional":true,"name":"org.apache.kafka.connect.data.Decimal","version":1,\
            "parameters":{"scale":"2"},"field":"d"},{"type":"map","keys":{"type":"int32","optional":false},\
            "values":{"type":"array","items":{"type":"float","optional":true},"optional":false},"optional":false,\
            "field":"m"}],"optional":false,"name":"A"},"payload":{"n":-128,"d":"AIA=","m":[[1,[0.1,null,1.0E10,"NaN"]]]}}
            """
        let json = try converter("Json")
        let data = try (0..<2).map { _ in try json.decode(Bytes(text), of: record, topic: "t") }
        #expect(data[0].schema === data[1].schema)
        #expect(try json.encode(data[1], topic: "t")?.text == text)
        #expect(
            try converter("String").encode(data[1], topic: "t")?.text
                == "Struct{n=-128,d=1.28,m={1=[0.1, null, 1.0E10, NaN]}}")
        let plain = try converter("Json", "schemas.enable=false\ndecimal.format=numeric")
        #expect(
            try plain.encode(data[1], topic: "t")?.text?.hasPrefix(#"{"n":-128,"d":1.28,"#) == true)
    }

    @Test(
        "a value that does not fit is refused, and not changed",
        arguments: [
            "", #"{"id":1}"#, "\0\0\0\0\u{1}", #"{"schema":{"type":"int8"},"payload":128}"#,
            #"{"schema":{"type":"int32"},"payload":"1"}"#,
            #"{"schema":{"type":"string"},"payload":null}"#,
            #"{"schema":{"type":"string","default":"a"},"payload":null}"#,
            #"{"schema":{"type":"struct","fields":[]},"payload":{"a":1}}"#,
            #"{"schema":null,"payload":{"a":1,"a":2}}"#,
            #"{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"1"}},"payload":1e149999}"#,
            #"{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"1"}},"payload":0.25}"#,
        ])
    func refused(text: String) throws {
        let json = try converter("Json")
        #expect(throws: ConnectError.self) { try json.decode(Bytes(text), of: record, topic: "t") }
    }

    @Test("null stays null in both directions, unless a setting replaces it")
    func nulls() throws {
        let text = """
            {"schema":{"type":"struct","fields":[{"type":"string","optional":true,"default":"paid","field":"s"}],\
            "optional":false},"payload":{"s":null}}
            """
        let keeping = try converter("Json")
        let replacing = try converter("Json", "replace.null.with.default=true")
        let datum = try keeping.decode(Bytes(text), of: record, topic: "t")
        #expect(try keeping.encode(datum, topic: "t")?.text == text)
        #expect(try replacing.encode(datum, topic: "t")?.text?.hasSuffix(#""paid"}}"#) == true)
        #expect(
            try replacing.decode(Bytes(text), of: record, topic: "t").javaText == "Struct{s=paid}")
    }

    @Test("a number without a schema keeps all its digits") func digits() throws {
        let text =
            "[1234567890123456789012,0.1234567890123456789,-9223372036854775809,1e400,1e-400,0.10000000000000001,0.1]"
        let json = try converter("Json", "schemas.enable=false")
        let datum = try json.decode(Bytes(text), of: record, topic: "t")
        #expect(try json.encode(datum, topic: "t")?.text == text)
    }

    private static let typedNumbers: [(String, String, String?)] = [
        ("double", "0.10000000000000001", "0.1"), ("double", "1.9999999999999998E23", "2.0E23"),
        ("double", "4.9E-324", "5.0E-324"),
        ("double", "1152921504606846976", "1.152921504606847E18"),
        ("double", "0.1234567890123456789", nil), ("double", "9007199254740993", nil),
        ("double", "1e400", nil), ("double", "1e-400", nil), ("double", "-0.0", "-0.0"),
        ("float", "-0.10000000149011612", "-0.1"), ("float", "1234567.89", nil),
        ("int64", "9007199254740993.0", "9007199254740993"), ("int32", "1e2", "100"),
        ("int32", "1.00000000000000000001", nil),
    ]

    @Test("a number must be one that its type holds", arguments: typedNumbers)
    func typedNumber(type: String, number: String, expected: String?) {
        let datum = try? ConnectDatum(json: #"{"schema":{"type":"\#(type)"},"payload":\#(number)}"#)
        #expect(datum?.javaText == expected)
    }

    @Test("a missing field that may not be null has its default, and schema.content chooses fields")
    func missingFields() throws {
        let schema = #"{"type":"struct","fields":[{"type":"int8","default":3,"field":"n"}]}"#
        let choosing = try converter("Json", "schema.content=" + schema)
        let datum = try choosing.decode(Bytes(#"{"other":1}"#), of: record, topic: "t")
        #expect(datum.javaText == "Struct{n=3}")
    }

    @Test("bytes that are not UTF-8 are not a string") func invalidText() throws {
        let string = try converter("String")
        #expect(throws: ConnectError.self) {
            try string.decode(Bytes([0x61, 0xff]), of: record, topic: "t")
        }
    }

    @Test("a short record cannot stand for a huge value by missing fields or defaults")
    func sparse() throws {
        let long = String(repeating: "x", count: 100_000)
        let cases = [
            (#"{"type":"string","optional":true,"default":"\#(long)"}"#, "null"),
            (
                #"{"type":"struct","fields":[{"type":"int8","optional":true,"field":"\#(long)"}]}"#,
                "{}"
            ),
        ]
        for (items, element) in cases {
            func decode(_ count: Int) throws {
                let payload = repeatElement(element, count: count).joined(separator: ",")
                let text = #"{"schema":{"type":"array","items":\#(items)},"payload":[\#(payload)]}"#
                _ = try converter("Json").decode(Bytes(text), of: record, topic: "t")
            }
            try decode(10)
            #expect(throws: ConnectError.self) { try decode(1000) }
        }
    }

    @Test("BinaryDataConverter passes bytes and tombstones, and gives the rest to its delegate")
    func binary() throws {
        let data = [
            ConnectDatum(ConnectSchema(.bytes), .bytes(Bytes("raw"))), .null,
            ConnectDatum(.string, .string("a")),
        ]
        let delegating = try converter(
            "io.debezium.converters.ByteBufferConverter",
            "delegate.converter.type=JsonConverter\ndelegate.converter.type.schemas.enable=false")
        let texts = try data.map { try delegating.encode($0, topic: "t")?.text }
        #expect(texts == ["raw", nil, #""a""#])
        #expect(throws: ConnectError.self) {
            try converter("BinaryData").encode(data[2], topic: "t")
        }
        #expect(
            ConnectPlugins.headerConverters.contains { "\($0.classNames)".contains("BinaryData") })
    }

    @Test("integers, text and names are spelled as the project's JSON writer spells them")
    func spelling() throws {
        let texts = [
            "", "é\u{7f}\u{2028}", "a\"b\\", "\"\n\u{1}", String(repeating: "\"", count: 5000),
            String(repeating: "x", count: 9000),
        ]
        let numbers: [Int64] = [0, -1, 10, .min, .max]
        let json = try converter("Json", "schemas.enable=false")
        let written = try (texts + texts).map { text in
            let schema = ConnectSchema(
                .structure, fields: [.init(text, .string), .init("n", ConnectSchema(.array))])
            let value = ConnectValue.structure([
                .string(text), .array(numbers.map(ConnectValue.integer)),
            ])
            return try json.encode(ConnectDatum(schema, value), topic: "t")
        }
        #expect(
            written
                == (texts + texts).map {
                    JSONValue.object([$0: .string($0), "n": .array(numbers.map(JSONValue.integer))])
                        .bytes()
                })
    }

    @Test("a number has Java's bytes") func numbers() throws {
        let integer = try converter("IntegerConverter")
        let bytes = try integer.encode(ConnectDatum(nil, .integer(-2)), topic: "t")
        #expect(bytes?.array == [0xff, 0xff, 0xff, 0xfe])
        #expect(try integer.decode(bytes, of: record, topic: "t").value == .integer(-2))
        #expect(throws: ConnectError.self) {
            try converter("Long").decode(bytes, of: record, topic: "t")
        }
    }
}
