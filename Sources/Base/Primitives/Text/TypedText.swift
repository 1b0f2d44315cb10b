/// Text that a person typed or an editor saved: a properties, JAAS, JSON, PEM or password file.
///
/// The same text gives the same `string`, however it was saved in UTF-8:
/// - Every line ends with a line feed, also if the file has CRLF or CR.
/// - A byte-order mark is dropped from the start of each line, where joining files leaves it.
package struct TypedText: Sendable {
    package let string: String

    /// Returns nil unless the bytes are UTF-8 without a NUL character, which UTF-16 has beside each ASCII letter.
    package init?(_ bytes: Bytes) { self.init(decoded: bytes.text) }

    /// The same for a properties file, which Java saves in Latin-1.
    package init?(properties bytes: Bytes) {
        self.init(
            decoded: bytes.text
                ?? String(
                    decoding: bytes.withoutByteOrderMark.array.map { UInt16($0) }, as: UTF16.self))
    }

    private init?(decoded: String?) {
        guard let decoded, !decoded.utf8.contains(0) else { return nil }
        string = Self.withPlainLines(decoded)
    }

    /// The first line without its end, as a password file holds it. Blanks are kept.
    package var firstLine: String {
        String(decoding: string.utf8.prefix { $0 != 0x0a }, as: UTF8.self)
    }

    /// The text without blanks and line ends around it, as a token file holds it.
    package var trimmed: String {
        var rest = string.unicodeScalars.drop { $0.properties.isWhitespace }
        while rest.last?.properties.isWhitespace == true { rest.removeLast() }
        return String(rest)
    }

    private static func withPlainLines(_ text: String) -> String {
        // 0xEF starts a byte-order mark.
        guard text.utf8.contains(where: { $0 == 0x0d || $0 == 0xef }) else { return text }
        var plain = String.UnicodeScalarView()
        var previous: Unicode.Scalar = "\n"
        for scalar in text.unicodeScalars {
            if scalar == "\u{feff}", previous == "\n" || previous == "\r" { continue }
            if scalar != "\n" || previous != "\r" { plain.append(scalar == "\r" ? "\n" : scalar) }
            previous = scalar
        }
        return String(plain)
    }
}

extension Bytes {
    /// The bytes after UTF-8's byte-order mark, or all of them if they do not start with it.
    package var withoutByteOrderMark: Bytes {
        count >= 3 && self[0] == 0xef && self[1] == 0xbb && self[2] == 0xbf
            ? slice(3..<count) : self
    }
}

extension FileError {
    /// What follows "a file that" in a message which must not show the path.
    package var secretReason: String {
        code == Self.notText ? "has another encoding; save it as UTF-8" : "cannot be read"
    }
}

extension FileSystem {
    /// Reads a file that a person typed or saved. It may be a pipe, as in `<(pass show kafka)`.
    package func readText(_ path: String, limit: Int) throws(FileError) -> TypedText {
        guard let text = TypedText(try readToEnd(path, limit: limit)) else {
            throw FileError(operation: "read", path: path, code: FileError.notText)
        }
        return text
    }

    /// As `readText`, for a properties file.
    package func readProperties(_ path: String, limit: Int) throws(FileError) -> String {
        guard let text = TypedText(properties: try readToEnd(path, limit: limit)) else {
            throw FileError(operation: "read", path: path, code: FileError.notText)
        }
        return text.string
    }
}
