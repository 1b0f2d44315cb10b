/// The usual form of RFC 4648, with padding.
public enum Base64 {
    private struct Alphabet {
        let digits: [UInt8]
        /// By byte; 255 for one that is not a digit.
        let values: [UInt8]

        init(endingIn last: String) {
            let first = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
            digits = Array((first + last).utf8)
            var values = [UInt8](repeating: .max, count: 256)
            for (value, digit) in digits.enumerated() { values[Int(digit)] = UInt8(value) }
            self.values = values
        }
    }

    private static let usual = Alphabet(endingIn: "+/")
    private static let forURLs = Alphabet(endingIn: "-_")
    private static let pad = UInt8(ascii: "=")

    public static func encode(_ bytes: [UInt8]) -> String { encode(bytes: Bytes(bytes)).text ?? "" }

    public static func encode(bytes: Bytes) -> Bytes { encode(bytes, usual.digits) }

    /// The form that tokens use: `-` and `_` as the last digits, and no padding.
    public static func encodeURL(_ bytes: Bytes) -> String {
        encode(bytes, forURLs.digits).slice(0..<(bytes.count * 4 + 2) / 3).text ?? ""
    }

    /// Returns nil if the text is not Base64.
    public static func decode(_ text: some StringProtocol) -> [UInt8]? {
        decode(bytes: Bytes(String(text)))?.array
    }

    public static func decode(bytes text: Bytes) -> Bytes? { decode(text, usual.values) }

    /// Reads what `encodeURL` writes, with or without padding.
    public static func decodeURL(_ utf8: some Collection<UInt8>) -> [UInt8]? {
        let padding = repeatElement(pad, count: (4 - utf8.count % 4) % 4)
        return decode(Bytes(Array(utf8) + padding), forURLs.values)?.array
    }

    private static func encode(_ bytes: Bytes, _ digits: [UInt8]) -> Bytes {
        let count = (bytes.count + 2) / 3 * 4
        let text = ByteStorage(capacity: count).bytes(0..<count)
        for group in 0..<count / 4 {
            let (start, present) = (group * 3, min(bytes.count - group * 3, 3))
            var bits = Int(bytes[start]) << 16
            if present > 1 { bits |= Int(bytes[start + 1]) << 8 }
            if present > 2 { bits |= Int(bytes[start + 2]) }
            var four = UInt32(digits[bits >> 18]) << 24
            four |= UInt32(digits[bits >> 12 & 63]) << 16
            four |= UInt32(present > 1 ? digits[bits >> 6 & 63] : pad) << 8
            four |= UInt32(present > 2 ? digits[bits & 63] : pad)
            text.overwrite(four, at: group * 4)
        }
        return text
    }

    private static func decode(_ text: Bytes, _ values: [UInt8]) -> Bytes? {
        guard text.count % 4 == 0 else { return nil }
        var end = text.count
        while end > 0, end > text.count - 2, text[end - 1] == pad { end -= 1 }
        let count = end * 3 / 4
        let bytes = ByteStorage(capacity: count).bytes(0..<count)
        var (bits, held, written): (UInt32, Int, Int) = (0, 0, 0)
        for index in 0..<end {
            let value = values[Int(text[index])]
            if value == .max { return nil }
            bits = bits &<< 6 | UInt32(value)
            held += 6
            if held < 8 { continue }
            held -= 8
            bytes.overwrite(UInt8(truncatingIfNeeded: bits >> held), at: written)
            written += 1
        }
        return bytes
    }
}
