package import ApusPrimitives

extension JSONWriter {
    package mutating func write(_ text: String) {
        beginValue()
        put(UInt8(ascii: "\""))
        var text = text
        // The buffer is only read, inside the closure.
        text.withUTF8 { unsafe putEscaped(UnsafeRawBufferPointer($0)) }
        put(UInt8(ascii: "\""))
    }

    /// Writes bytes as a string. Returns false, and writes nothing, if they are not UTF-8.
    package mutating func write(utf8 bytes: Bytes) -> Bool {
        // The memory is only read, inside the closure.
        if unsafe bytes.withUnsafeBytes({ unsafe Self.isPlain($0) }) {
            putQuoted(bytes)
        } else if let text = bytes.text {
            write(text)
        } else {
            return false
        }
        return true
    }

    package mutating func write(base64 bytes: Bytes) { putQuoted(Base64.encode(bytes: bytes)) }

    /// A record's key, value or header: a string if the bytes are UTF-8, `{"base64": …}` if not, and
    /// null if there are none.
    package mutating func write(content bytes: Bytes?) {
        guard let bytes else { return writeNull() }
        if write(utf8: bytes) { return }
        beginObject()
        name(plain: "base64")
        write(base64: bytes)
        endObject()
    }

    private mutating func putQuoted(_ plain: Bytes) {
        beginValue()
        put(UInt8(ascii: "\""))
        output.write(raw: plain)
        put(UInt8(ascii: "\""))
    }

    /// Whether bytes are printable ASCII without quotes and backslashes. The loop has no early exit, so
    /// that the compiler can check many bytes at once.
    private static func isPlain(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var special: UInt8 = 0
        for index in 0..<bytes.count {
            let byte = unsafe bytes[index]
            special |= byte >= 0x7f ? 1 : 0
            special |= byte < 0x20 ? 1 : 0
            special |= byte == 0x22 ? 1 : 0
            special |= byte == 0x5c ? 1 : 0
        }
        return special == 0
    }

    /// - Precondition: `text` is valid UTF-8, so no character runs over its end.
    private mutating func putEscaped(_ text: UnsafeRawBufferPointer) {
        var (plain, place) = (0, 0)
        while place < text.count {
            let byte = unsafe text[place]
            let isPlain = byte >= 0x7f ? escaping == .minimal : byte >= 0x20
            if isPlain, byte != 0x22, byte != 0x5c {
                place += 1
                continue
            }
            let length = max((~byte).leadingZeroBitCount, 1)
            var value = UInt32(length == 1 ? byte : byte & (0x7f >> length))
            for index in 1..<length { value = value << 6 | UInt32(unsafe text[place + index] & 63) }
            if let scalar = Unicode.Scalar(value), needsEscape(scalar) {
                unsafe output.write(raw: UnsafeRawBufferPointer(rebasing: text[plain..<place]))
                putEscape(scalar)
                plain = place + length
            }
            place += length
        }
        unsafe output.write(raw: UnsafeRawBufferPointer(rebasing: text[plain...]))
    }

    private func needsEscape(_ scalar: Unicode.Scalar) -> Bool {
        // Emoji and some scripts need their joiners.
        scalar.isASCII || escaping == .ascii || scalar.isObeyed && !scalar.properties.isJoinControl
    }

    private mutating func putEscape(_ scalar: Unicode.Scalar) {
        switch scalar {
        case "\"": put("\\\"")
        case "\\": put("\\\\")
        case "\n": put("\\n")
        case "\r": put("\\r")
        case "\t": put("\\t")
        case "\u{8}" where escaping == .minimal: put("\\b")
        case "\u{c}" where escaping == .minimal: put("\\f")
        default:
            let ten = UInt8(ascii: escaping == .minimal ? "A" : "a")
            for unit in scalar.utf16 {
                put("\\u")
                for shift in stride(from: 12, through: 0, by: -4) {
                    let digit = UInt8(truncatingIfNeeded: unit >> shift) & 0xf
                    put(digit < 10 ? 0x30 + digit : ten + digit - 10)
                }
            }
        }
    }
}
