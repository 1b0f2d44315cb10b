internal import ApusPrimitives

/// What follows the question mark of a request's target: `name=value&name=value`.
package struct HTTPQuery: Sendable, Equatable {
    /// Not decoded.
    package let text: String

    package init(_ text: String) { self.text = text }

    /// The first value with this name. A name alone has the empty value.
    package subscript(name: String) -> String? { all(name).first }

    /// The values with this name, in their order. A plus is a blank. A value whose escapes are malformed is
    /// returned as it came, so that its reader reports it.
    package func all(_ name: String) -> [String] {
        text.utf8.split(separator: UInt8(ascii: "&")).compactMap { pair in
            let key = pair.prefix { $0 != UInt8(ascii: "=") }
            guard Self.formValue(key).exact == name.exact else { return nil }
            return Self.formValue(pair[key.endIndex...].dropFirst())
        }
    }

    private static func formValue(_ bytes: Substring.UTF8View) -> String {
        let text = String(decoding: bytes.map { $0 == 0x2b ? 0x20 : $0 }, as: UTF8.self)
        return decode(text[...]) ?? text
    }

    /// Undoes percent-encoding. Nil also for text that `String` would be slow to compare.
    static func decode(_ text: Substring) -> String? {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return String(text) }
        return HTTPAddress.unescaped(String(text)).flatMap { $0.isStreamSafe ? $0 : nil }
    }
}
