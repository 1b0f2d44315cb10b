import Testing

@testable import ApusPrimitives

@Suite("Text that people type or save") struct TypedTextTests {
    private static func utf16(_ text: String, isBigEndian: Bool) -> [UInt8] {
        text.utf16.flatMap { unit -> [UInt8] in
            let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xff))
            return isBigEndian ? [high, low] : [low, high]
        }
    }

    @Test(
        "every mark and line end gives the same text, and Latin-1 does in a properties file",
        arguments: ["", "\u{feff}"], ["\n", "\r\n", "\r"])
    func sameText(mark: String, end: String) {
        let saved = "\(mark)a=Grüße \(end)\(end)b=2\(end)"
        let latin1 = Bytes(Array(mark.utf8) + saved.utf16.filter { $0 < 256 }.map { UInt8($0) })
        for text in [
            TypedText(Bytes(saved)), TypedText(properties: Bytes(saved)),
            TypedText(properties: latin1),
        ] {
            #expect(text?.string == "a=Grüße \n\nb=2\n")
            #expect(text?.firstLine == "a=Grüße ")
            #expect(text?.trimmed == "a=Grüße \n\nb=2")
        }
        #expect(TypedText(latin1) == nil)
        for isBigEndian in [false, true] {
            let wide = Bytes(Self.utf16(saved, isBigEndian: isBigEndian))
            #expect(TypedText(wide) == nil && TypedText(properties: wide) == nil)
        }
    }

    @Test("joined files lose each of their marks, and a mark inside a line stays")
    func joined() {
        let text = TypedText(Bytes("\u{feff}a\r\n\u{feff}b\u{feff}c"))
        #expect(text?.string == "a\nb\u{feff}c")
    }

    @Test(
        "what is not text is refused",
        arguments: [
            [0x30, 0x82, 0x00, 0x01], [0xff, 0xfe, 0x61], [0xff, 0xfe, 0x00, 0xd8],
            [0xff, 0xfe, 0, 0, 0x61, 0, 0, 0],
        ] as [[UInt8]])
    func notText(bytes: [UInt8]) { #expect(TypedText(Bytes(bytes)) == nil) }

    @Test("a file without a size is read to its end, up to the limit")
    func withoutSize() throws {
        let files = PosixFileSystem()
        #expect(try files.readText("/proc/self/status", limit: 1 << 20).string.hasPrefix("Name:"))
        #expect(try files.readText("/dev/null", limit: 0).string == "")
        let endless = #expect(throws: FileError.self) { try files.readText("/dev/zero", limit: 9) }
        #expect(endless?.description.hasPrefix("/dev/zero: cannot read more than 9 bytes") == true)
        let binary = #expect(throws: FileError.self) {
            try files.readText("/proc/self/cmdline", limit: 1 << 20)
        }
        #expect(binary?.description.hasSuffix("or is not text; save it as UTF-8") == true)
    }
}
