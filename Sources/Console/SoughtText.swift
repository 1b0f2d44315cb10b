internal import ApusPrimitives

/// Finds text in linear time (Knuth, Morris and Pratt), ignoring the case of ASCII letters.
struct SoughtText: Sendable {
    private static let backslash = UInt8(ascii: "\\")

    let text: String
    private let pattern: [UInt8]
    /// For each prefix of the pattern: the length of the longest shorter prefix that it ends with.
    private var overlaps = [0]

    init(_ text: String) {
        self.text = text
        pattern = text.utf8.map(Self.lowercased)
        var matched = 0
        for byte in pattern.dropFirst() {
            advance(&matched, over: byte)
            overlaps.append(matched)
        }
    }

    /// Whether the text is in the bytes as they are, or once their JSON escapes are decoded.
    func occurs(in bytes: Bytes?) -> Bool {
        guard let bytes else { return false }
        var (matched, index, hasEscapes) = (0, 0, false)
        while matched < pattern.count, index < bytes.count {
            let byte = bytes[index]
            if byte == Self.backslash { hasEscapes = true }
            advance(&matched, over: Self.lowercased(byte))
            index += 1
        }
        return matched == pattern.count || (hasEscapes && occurs(inEscaped: bytes))
    }

    private func occurs(inEscaped bytes: Bytes) -> Bool {
        var (matched, index) = (0, 0)
        while matched < pattern.count, index < bytes.count {
            guard let (scalar, length) = Self.escape(in: bytes, at: index) else {
                advance(&matched, over: Self.lowercased(bytes[index]))
                index += 1
                continue
            }
            UTF8.encode(scalar) { byte in
                if matched < pattern.count { advance(&matched, over: Self.lowercased(byte)) }
            }
            index += length
        }
        return matched == pattern.count
    }

    /// The character that a JSON escape at `index` stands for, and the length of the escape.
    private static func escape(in bytes: Bytes, at index: Int) -> (Unicode.Scalar, Int)? {
        guard bytes[index] == backslash, index + 1 < bytes.count else { return nil }
        let letter = Unicode.Scalar(bytes[index + 1])
        switch letter {
        case "\"", "\\", "/": return (letter, 2)
        case "b": return ("\u{8}", 2)
        case "f": return ("\u{c}", 2)
        case "n": return ("\n", 2)
        case "r": return ("\r", 2)
        case "t": return ("\t", 2)
        default: break
        }
        guard let first = codeUnit(in: bytes, at: index) else { return nil }
        if let scalar = Unicode.Scalar(first) { return (scalar, 6) }
        guard UTF16.isLeadSurrogate(first), let second = codeUnit(in: bytes, at: index + 6),
            UTF16.isTrailSurrogate(second)
        else { return nil }
        let value = 0x10000 + UInt32(first & 0x3ff) << 10 + UInt32(second & 0x3ff)
        return Unicode.Scalar(value).map { ($0, 12) }
    }

    /// The number in an escape of a `u` and four hexadecimal digits.
    private static func codeUnit(in bytes: Bytes, at index: Int) -> UInt16? {
        guard index + 6 <= bytes.count, bytes[index] == backslash,
            bytes[index + 1] == UInt8(ascii: "u")
        else { return nil }
        var unit: UInt16 = 0
        for place in index + 2..<index + 6 {
            guard let digit = Character(Unicode.Scalar(bytes[place])).hexDigitValue else {
                return nil
            }
            unit = unit << 4 | UInt16(digit)
        }
        return unit
    }

    private func advance(_ matched: inout Int, over byte: UInt8) {
        while matched > 0, pattern[matched] != byte { matched = overlaps[matched - 1] }
        if pattern[matched] == byte { matched += 1 }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        byte &- 0x41 < 26 ? byte | 0x20 : byte
    }
}
