internal import ApusArguments
internal import ApusPrimitives

/// Backslashes in a separator or a format, as kcat reads them.
enum Escapes {
    private static let named: [Character: UInt8] = ["n": 0x0a, "r": 0x0d, "t": 0x09, "\\": 0x5c]

    /// A backslash stays as it is at the end and before punctuation. Before another letter or a digit it is
    /// refused, because other tools give it a meaning there.
    ///
    /// - Parameter option: the one that has the text, for the error.
    static func bytes(_ text: Substring, of option: String) throws(UsageError) -> Bytes {
        var bytes: [UInt8] = []
        var rest = text
        while let character = rest.popFirst() {
            guard character == "\\", let next = rest.first,
                next == "\\" || next.isLetter || next.isNumber
            else {
                bytes += character.utf8
                continue
            }
            let digits = next == "x" ? rest.dropFirst().prefix(2).prefix(while: \.isHexDigit) : ""
            guard let byte = named[next] ?? UInt8(digits, radix: 16) else {
                throw UsageError(
                    reason: "\(option): \\\(next) is not an escape; use \\n, \\r, \\t, \\xNN, "
                        + "or \\\\ for a backslash")
            }
            bytes.append(byte)
            rest = rest.dropFirst(1 + digits.count)
        }
        return Bytes(bytes)
    }
}

extension Options {
    /// The bytes of an option whose text may have escapes.
    func unescaped(_ name: String) throws(UsageError) -> Bytes? {
        guard let text = text(name) else { return nil }
        return try Escapes.bytes(text[...], of: name)
    }
}
