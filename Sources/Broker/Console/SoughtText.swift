internal import ApusJSONText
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
            guard let (scalar, length) = JSONEscape.read(in: bytes, at: index) else {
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

    private func advance(_ matched: inout Int, over byte: UInt8) {
        while matched > 0, pattern[matched] != byte { matched = overlaps[matched - 1] }
        if pattern[matched] == byte { matched += 1 }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        byte &- 0x41 < 26 ? byte | 0x20 : byte
    }
}
