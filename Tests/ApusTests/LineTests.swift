internal import ApusPrimitives
internal import Testing

@testable internal import apus

@Suite struct LineTests {
    @Test(
        "lines are the same, however the input is cut",
        arguments: ["", "a", "a\n", "\n", "a\nb", "\n\na\n", "long line\nand another one\n"])
    func cuts(text: String) throws {
        var expected = text.split(separator: "\n", omittingEmptySubsequences: false).map(
            String.init)
        if expected.last == "" { expected.removeLast() }
        for size in 1...max(text.utf8.count, 1) {
            var splitter = LineSplitter()
            var lines: [Bytes] = []
            let bytes = Bytes(text)
            for start in stride(from: 0, to: bytes.count, by: size) {
                lines += try splitter.add(bytes.slice(start..<min(start + size, bytes.count)))
            }
            if let last = splitter.end() { lines.append(last) }
            #expect(lines.map(\.text) == expected, "in pieces of \(size)")
        }
    }

    private func typedLines(_ input: [UInt8], inPiecesOf size: Int) throws -> [[UInt8]] {
        var lines = TypedLines()
        let pieces = stride(from: 0, to: input.count, by: size).map {
            Bytes(Array(input[$0..<min($0 + size, input.count)]))
        }
        return try (pieces + [.empty]).flatMap { try lines.add($0).map(\.array) }
    }

    @Test(
        "saved lines are the same with and without a mark, however the input is cut",
        arguments: [
            ("a😀\r\n\r\nb\rc\r\n\u{feff}d", ["a😀", "", "b\rc", "d"]), ("a\rb\r", ["a", "b"]),
            ("", []),
        ] as [(String, [String])])
    func saved(text: String, expected: [String]) throws {
        let forms = [Array(text.utf8), Array(("\u{feff}" + text).utf8)]
        for form in forms {
            for size in 1...form.count + 1 {
                #expect(try typedLines(form, inPiecesOf: size) == expected.map { Array($0.utf8) })
            }
        }
    }

    @Test(
        "binary records stay as they are",
        arguments: [[0xff, 0xfd], [0, 0xff, 0xfe], [0x61, 0, 0x62, 0, 0x63]] as [[UInt8]])
    func binary(line: [UInt8]) throws {
        #expect(try typedLines(line + [0x0a], inPiecesOf: 100) == [line])
    }

    @Test("UTF-16 is refused by its mark", arguments: [1, 100])
    func wide(size: Int) {
        for input in [[0xff, 0xfe, 0x61, 0, 0x0a, 0], [0xfe, 0xff, 0, 0x61]] as [[UInt8]] {
            let error = #expect(throws: TypedLines.Unreadable.self) {
                try typedLines(input, inPiecesOf: size)
            }
            #expect(error?.reason.contains("UTF-8") == true)
        }
    }

    @Test("a line may not be longer than the limit; those before it are given")
    func tooLong() throws {
        var splitter = LineSplitter(limit: 10)
        let lines = try splitter.add(Bytes("short\n0123456789"))
        #expect(lines.map(\.text) == ["short"])
        #expect(throws: LineSplitter.TooLong.self) { try splitter.add(Bytes("x")) }
    }

    @Test("a separator of several bytes is found where it begins first")
    func separator() {
        let parts = Bytes("a::b::c").split(at: Bytes("::"))
        #expect(parts?.before.text == "a" && parts?.after.text == "b::c")
        #expect(Bytes("a:").split(at: Bytes("::")) == nil)
        #expect(Bytes("::").split(at: Bytes("::"))?.after.isEmpty == true)
    }
}
