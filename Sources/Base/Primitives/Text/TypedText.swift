/// Text that a person typed or an editor saved: a properties, JAAS, JSON, PEM or password file.
///
/// The same text gives the same `string`, however it was saved:
/// - UTF-8 and UTF-16 are recognised, with or without a byte-order mark. Anything else is read as
///   Latin-1, as Java reads properties files.
/// - Every line ends with a line feed, also if the file has CRLF or CR.
/// - A byte-order mark is dropped from the start of each line, where joining files leaves it.
package struct TypedText: Sendable {
    package enum Encoding: Sendable, Equatable {
        case utf8, latin1
        case utf16(isBigEndian: Bool)

        /// UTF-16, if `bytes` start with its byte-order mark or with two ASCII characters in it.
        package static func utf16(startOf bytes: Bytes) -> Encoding? {
            for isBigEndian in [false, true] {
                let start = bytes.slice(0..<min(bytes.count, 4))
                let units = TypedText.units(of: start, isBigEndian: isBigEndian)
                let isASCII = units.allSatisfy { (0x09...0x0d) ~= $0 || (0x20...0x7e) ~= $0 }
                if units.first == 0xfeff || units.count == 2 && isASCII {
                    return .utf16(isBigEndian: isBigEndian)
                }
            }
            return nil
        }
    }

    package let string: String
    package let encoding: Encoding

    /// Returns nil if the bytes are not text: they hold a NUL character, or broken UTF-16.
    package init?(_ bytes: Bytes) {
        let decoded: String
        if case .utf16(let isBigEndian)? = Encoding.utf16(startOf: bytes) {
            let units = Self.units(of: bytes, isBigEndian: isBigEndian)
            guard bytes.count % 2 == 0, let text = String(validating: units, as: UTF16.self)
            else { return nil }
            (decoded, encoding) = (text, .utf16(isBigEndian: isBigEndian))
        } else if let text = bytes.text {
            (decoded, encoding) = (text, .utf8)
        } else {
            let units = bytes.withoutByteOrderMark.array.map { UInt16($0) }
            (decoded, encoding) = (String(decoding: units, as: UTF16.self), .latin1)
        }
        if decoded.utf8.contains(0) { return nil }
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

    /// The UTF-16 code units in `bytes`. An odd last byte is left out.
    package static func units(of bytes: Bytes, isBigEndian: Bool) -> [UInt16] {
        (0..<bytes.count / 2).map { index in
            let unit = bytes.load(at: 2 * index, as: UInt16.self)
            return isBigEndian ? unit : unit.byteSwapped
        }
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

extension FileSystem {
    /// Reads a file that a person typed or saved. It may be a pipe, as in `<(pass show kafka)`.
    package func readText(_ path: String, limit: Int) throws(FileError) -> TypedText {
        guard let text = TypedText(try readToEnd(path, limit: limit)) else {
            throw FileError(operation: "read", path: path, code: FileError.notText)
        }
        return text
    }
}
