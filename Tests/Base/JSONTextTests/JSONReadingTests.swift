import ApusJSONText
import ApusPrimitives
import Testing

@Suite("Reading JSON") struct JSONReadingTests {
    private func failure(_ text: String, _ limits: JSONLimits = JSONLimits()) -> String? {
        do { _ = try JSONValue(parsing: text, limits: limits) } catch { return error.description }
        return nil
    }

    @Test("all kinds of values are read, with members in order and numbers as written")
    func values() throws {
        let text = #" {"z": [1, -2.5e3, true, null], "b": {"c": "x\n\"\u00e9\ud83d\ude00é\/"}} "#
        let value = try JSONValue(parsing: "\u{feff}" + text + "\r\n")
        #expect(value.compact == #"{"z":[1,-2.5e3,true,null],"b":{"c":"x\n\"é😀é/"}}"#)
        #expect(value["z"]?.elements?.map(\.index) == [1, nil, nil, nil])
        #expect(value.sortedByName.members?.names == ["b", "z"])
        let long = try JSONValue(parsing: "18446744073709551615")
        #expect(long.uint64 == .max && long.int64 == nil)
    }

    @Test("names are equal if their bytes are, in short objects and long ones", arguments: [0, 40])
    func names(others: Int) throws {
        let filler = (0..<others).map { "\"n\($0)\":0," }.joined()
        let text = #"{"\u00e9":1,\#(filler)"e\u0301":2,"\u00e9":3}"#
        var members = try #require(try JSONValue(parsing: text).members)
        #expect(members.count == others + 2 && members.first?.value == 3)
        members["\u{e9}"] = nil
        #expect(members["e\u{301}"] == 2 && members["\u{e9}"] == nil)
        #expect(failure(text, JSONLimits(repeatedNames: .refused))?.contains("same name") == true)
    }

    @Test("equality ignores the order of members, and not the spelling of text")
    func equality() {
        let values: [JSONValue] = [
            ["a": 1, "b": 2], ["b": 2, "a": 1], "\u{e9}", "e\u{301}", "1", 1,
        ]
        #expect(Set(values).count == 5)
    }

    @Test("an error has its cause, line and column")
    func errors() {
        let cases = [
            ("", "the text ends before a value at line 1, column 1"),
            ("[1,", "the text ends before a value at line 1, column 4"),
            ("{\n \"é\" 1}", "a colon expected at line 2, column 6"),
            ("{\"a\":1,}", "a name in double quotes expected at line 1, column 8"),
            ("[1 2]", "a comma or ] expected at line 1, column 4"),
            ("1 2", "the end expected at line 1, column 3"),
            ("\"a", "the text ends before the end of a string at line 1, column 3"),
            ("\"\\x\"", "an unknown escape at line 1, column 2"),
            ("\"\\ud83d\"", "a \\u escape that is not a character at line 1, column 2"),
            ("\"a\nb\"", "a line break or control character in a string at line 1, column 3"),
            ("[01]", "a malformed number at line 1, column 2"),
        ]
        for (text, cause) in cases { #expect(failure(text) == "not JSON: \(cause)") }
        for text in ["nul", "-", "1.", "1e", ".5", "+1", "0x1", "NaN", "\"\\", "\"\\u12", "1\0"] {
            #expect(failure(text) != nil, "\(text)")
        }
        #expect(throws: JSONError.self) { try JSONValue(Bytes([0x22, 0xff, 0x22])) }
    }

    @Test("each limit holds exactly")
    func limits() {
        let marks = "\"a" + String(repeating: "\u{301}", count: 31) + "\""
        let cases: [(String, JSONLimits, JSONLimits)] = [
            ("[[1]]", JSONLimits(depth: 2), JSONLimits(depth: 1)),
            ("[1,2]", JSONLimits(values: 3), JSONLimits(values: 2)),
            ("[1,2]", JSONLimits(bytes: 5), JSONLimits(bytes: 4)),
            ("[NaN,\"\t\"]", .forgiving, .guarded), (marks, JSONLimits(), .guarded),
        ]
        for (text, wide, narrow) in cases {
            #expect(failure(text, wide) == nil && failure(text, narrow) != nil, "\(text)")
        }
        let deep = String(repeating: "[", count: 100_000)
        #expect(failure(deep, JSONLimits(depth: .max))?.hasPrefix("too large") == true)
    }

    /// The values and then the error, if `text` arrives in pieces of this size.
    private func sequence(_ text: String, by size: Int) -> [String] {
        var reader = JSONSequenceReader(limits: JSONLimits(bytes: 20, depth: 3))
        var found: [String] = []
        let bytes = Bytes(text)
        do {
            for start in stride(from: 0, to: bytes.count, by: size) {
                reader.append(bytes.slice(start..<min(start + size, bytes.count)))
                while let value = try reader.next() { found.append(value.compact) }
            }
            while let value = try reader.finish() { found.append(value.compact) }
        } catch {
            found.append("\(error.cause) \(error.line):\(error.column)")
        }
        return found
    }

    @Test("a run of values reads the same however it is cut", arguments: [1, 2, 7, 1000])
    func sequences(size: Int) {
        let cases: [(String, [String])] = [
            ("\u{feff}{\"a\":\"}\\\"\"}[1]\r\n\"x\" 12", [#"{"a":"}\""}"#, "[1]", #""x""#, "12"]),
            (" \r\n\n", []), ("{}\n{\"a\" 1}{}", ["{}", "a colon expected 2:6"]),
            ("{},{}", ["{}", "a value expected 1:3"]),
            ("{} [1", ["{}", "the text ends before a comma or ] 1:6"]),
            ("[[[[[[[[", ["more than 3 levels 1:4"]),
            ("\"" + String(repeating: "a", count: 50), ["more than 20 bytes 1:21"]),
        ]
        for (text, expected) in cases { #expect(sequence(text, by: size) == expected) }
    }
}
