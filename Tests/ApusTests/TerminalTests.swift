internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("Names and record contents stay text") struct TerminalTests {
    private func written(_ write: (Output) -> Void) -> String? {
        let output = Output(.memory)
        write(output)
        output.flush()
        return output.contents.text
    }

    @Test("JSON escapes what a terminal would obey, and means the same")
    func json() throws {
        let text = "\u{1b}\u{7f}\u{9b}\u{202e}\u{2028}\u{e0041}ä\u{200d}"
        let expected = #""\u001b\u007f\u009b\u202e\u2028\udb40\udc41ä"# + "\u{200d}\""
        #expect(written { $0.writeJSON(text) } == expected)
        #expect(written { $0.writeJSON(Bytes(text)) } == expected)
        #expect(written { $0.writeJSON(Bytes("\u{7f}")) } == #""\u007f""#)
        #expect(try JSONDecoder().decode(String.self, from: Data(expected.utf8)) == text)
    }

    @Test("no text reaches a stream with a control character, and a line stays one line")
    func text() {
        #expect(written { $0.write("a\u{9b}2J\u{202e}\n") } == "a\\u{9b}2J\\u{202e}\n")
        #expect(written { $0.write(line: "a\nb", nil) } == "a\\u{a}b\n")
    }

    @Test("a record's bytes go to a pipe as they are, and to a terminal as text")
    func content() {
        let output = Output(.memory)
        let bytes = Bytes(Array("ä\t\u{1b}]52\u{202e}\n".utf8) + [0x9b])
        output.write(content: bytes)
        output.flush()
        #expect(output.contents == bytes)
        let shown = written {
            $0.isTerminal = true
            $0.write(content: bytes)
        }
        #expect(shown == "ä\t\\u{1b}]52\\u{202e}\n\u{fffd}")
    }

    @Test("a file's name in a complaint stays in its line")
    func path() {
        let outcome = apus("log", "dump", "/nothing\u{1b}[2J\nforged")
        #expect(outcome.errors.contains("/nothing\\u{1b}[2J\\u{a}forged"))
    }
}
