import ApusJSONText
import ApusPrimitives
import Testing

@Suite("Writing JSON") struct JSONWritingTests {
    @Test("the writer puts commas, and indents on request")
    func layout() {
        let value: JSONValue = ["a": [1, [], [:]], "b": ["c": .null]]
        #expect(value.compact == #"{"a":[1,[],{}],"b":{"c":null}}"#)
        let lines = [
            "{", #"  "a": ["#, "    1,", "    [],", "    {}", "  ],", #"  "b": {"#,
            #"    "c": null"#, "  }", "}",
        ]
        #expect(value.pretty == lines.joined(separator: "\n"))
    }

    @Test("numbers are exact, and bytes that are not text become Base64")
    func scalars() {
        var writer = JSONWriter()
        writer.array { writer in
            writer.write(Int64.min)
            writer.write(UInt64.max)
            writer.write(0)
            writer.write(Float(0.1))
            writer.write(Double.nan)
            writer.write(content: Bytes([0xff]))
            writer.write(content: Bytes("é"))
        }
        let text = writer.finishText()
        #expect(
            text == #"[-9223372036854775808,18446744073709551615,0,0.1,null,{"base64":"/w=="},"é"]"#
        )
    }

    @Test("each kind of escaping reads back as the same text")
    func escaping() throws {
        let value = JSONValue.string("\"\\\n\u{8}\u{1b}\u{7f}é\u{202e}\u{200d}😀")
        let cases: [(JSONWriter.Escaping, String)] = [
            (.minimal, #"\b\u001B"# + "\u{7f}é\u{202e}\u{200d}😀"),
            (.terminal, #"\u0008\u001b\u007fé\u202e"# + "\u{200d}😀"),
            (.ascii, #"\u0008\u001b\u007f\u00e9\u202e\u200d\ud83d\ude00"#),
        ]
        for (escaping, rest) in cases {
            let text = value.bytes(escaping: escaping)
            #expect(text == Bytes(#""\"\\\n"# + rest + "\""))
            #expect(try JSONValue(text) == value)
        }
    }

    @Test("a writer beyond its limit keeps nothing")
    func limit() {
        var writer = JSONWriter(limit: 100)
        writer.array { for _ in 0..<1000 { $0.writeNull() } }
        let (isOverfull, count) = (writer.isOverfull, writer.count)
        let text = writer.finish()
        #expect(isOverfull && count < 300 && text.isEmpty)
    }

    @Test("Base64 reads what it writes at every length, and nothing else")
    func base64() {
        for count in 0..<8 {
            let bytes = (0..<count).map { UInt8(255 - $0) }
            #expect(Base64.decode(Base64.encode(bytes)) == bytes)
            #expect(Base64.decodeURL(Base64.encodeURL(Bytes(bytes)).utf8) == bytes)
        }
        for text in ["A", "A===", "AA=A", "====", "AA A", "-_-_"] {
            #expect(Base64.decode(text) == nil, "\(text)")
        }
    }
}
