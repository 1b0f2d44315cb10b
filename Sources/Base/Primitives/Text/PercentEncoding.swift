/// The escapes of URLs (RFC 3986).
package enum PercentEncoding {
    /// Escapes every byte but letters, digits and those of `kept`.
    package static func encoded(_ text: String, keeping kept: String) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        var escaped: [UInt8] = []
        for byte in text.utf8 {
            if byte &- 0x30 < 10 || (byte | 0x20) &- 0x61 < 26 || kept.utf8.contains(byte) {
                escaped.append(byte)
            } else {
                escaped += [0x25, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: escaped, as: UTF8.self)
    }

    /// Replaces each `%` and its two hexadecimal digits by the byte that they name. A plus stays a plus, and
    /// the result may not be UTF-8.
    ///
    /// - Parameter malformed: gets what follows a `%` that lacks its two digits, and may remove some of it.
    ///   It returns the byte to use. If it returns nil, as the default does, the result is nil.
    package static func decoded(
        _ text: some Sequence<UInt8>,
        malformed: (_ rest: inout ArraySlice<UInt8>) -> UInt8? = { _ in nil }
    ) -> [UInt8]? {
        var (rest, bytes) = (Array(text)[...], [UInt8]())
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            if digits.count == 2 {
                bytes.append(UInt8(digits[0] << 4 | digits[1]))
                rest.removeFirst(2)
            } else {
                guard let replacement = malformed(&rest) else { return nil }
                bytes.append(replacement)
            }
        }
        return bytes
    }
}
