package import ApusPrimitives

extension JSONReader {
    /// The rest of a string whose first quote was read.
    mutating func string() throws(JSONError) -> String {
        let start = place
        skipPlainText()
        let content = next == UInt8(ascii: "\"") ? text.slice(start..<place) : try unescaped(start)
        guard let string = content.text else {
            place = start - 1
            throw failure("a string that is not UTF-8")
        }
        if limits.refusesRunsOfMarks, !string.isStreamSafe {
            place = start - 1
            throw failure("too many combining marks in a row")
        }
        place += 1
        return string
    }

    private mutating func skipPlainText() {
        var end = place
        while end < text.count {
            let byte = text[end]
            if byte == 0x22 || byte == 0x5c || byte < 0x20 { break }
            end += 1
        }
        place = end
    }

    /// The content of a string from `start` on. Stops at the closing quote.
    private mutating func unescaped(_ start: Int) throws(JSONError) -> Bytes {
        var content = ByteWriter(capacity: place - start + 64)
        var plain = start
        while true {
            content.write(raw: text.slice(plain..<place))
            guard place < text.count else { throw expected("the end of a string") }
            if next == UInt8(ascii: "\"") { return content.finish() }
            if next == UInt8(ascii: "\\") {
                guard let (scalar, length) = JSONEscape.read(in: text, at: place) else {
                    let isUnit = place + 1 < text.count && text[place + 1] == UInt8(ascii: "u")
                    throw failure(
                        isUnit ? "a \\u escape that is not a character" : "an unknown escape")
                }
                UTF8.encode(scalar) { content.write($0) }
                place += length
            } else {
                guard limits.isLenient else {
                    throw failure("a line break or control character in a string")
                }
                content.write(next)
                place += 1
            }
            plain = place
            skipPlainText()
        }
    }
}

/// A backslash and what follows it in a JSON string.
package enum JSONEscape {
    /// The character that an escape at `index` stands for, and the length of the escape. Nil if there is
    /// none, or only half of a surrogate pair.
    package static func read(in text: Bytes, at index: Int) -> (Unicode.Scalar, length: Int)? {
        guard index + 1 < text.count, text[index] == UInt8(ascii: "\\") else { return nil }
        let letter = Unicode.Scalar(text[index + 1])
        switch letter {
        case "\"", "\\", "/": return (letter, 2)
        case "b": return ("\u{8}", 2)
        case "f": return ("\u{c}", 2)
        case "n": return ("\n", 2)
        case "r": return ("\r", 2)
        case "t": return ("\t", 2)
        default: break
        }
        guard let first = codeUnit(in: text, at: index) else { return nil }
        if let scalar = Unicode.Scalar(first) { return (scalar, 6) }
        guard UTF16.isLeadSurrogate(first), let second = codeUnit(in: text, at: index + 6),
            UTF16.isTrailSurrogate(second)
        else { return nil }
        let value = 0x10000 + UInt32(first & 0x3ff) << 10 + UInt32(second & 0x3ff)
        return Unicode.Scalar(value).map { ($0, 12) }
    }

    /// The number in an escape of a `u` and four hexadecimal digits.
    private static func codeUnit(in text: Bytes, at index: Int) -> UInt16? {
        guard index + 6 <= text.count, text[index] == UInt8(ascii: "\\"),
            text[index + 1] == UInt8(ascii: "u")
        else { return nil }
        var unit: UInt16 = 0
        for place in index + 2..<index + 6 {
            guard let digit = text[place].hexadecimalValue else { return nil }
            unit = unit << 4 | UInt16(digit)
        }
        return unit
    }
}
