/// Says what a number means, for a reader that knows that its writer marks numbers. Each mark is an exponent of zero,
/// so to any other reader the number is the same.
package enum JSONNumberMark: String, CaseIterable, Sendable {
    /// Exact, with the places that it is written with.
    case decimal = "E0"
    /// Days since 1970.
    case date = "E00"
    /// Milliseconds since midnight.
    case time = "E+0"
    /// Milliseconds since 1970.
    case timestamp = "E-0"

    package func number(_ digits: some CustomStringConvertible) -> JSONValue {
        .number("\(digits)\(rawValue)")
    }

    /// A number's mark and its digits; nil if it has no mark.
    package static func split(_ text: String) -> (mark: JSONNumberMark, digits: Substring)? {
        guard let start = text.utf8.firstIndex(of: UInt8(ascii: "E")) else { return nil }
        return JSONNumberMark(rawValue: String(text[start...])).map { ($0, text[..<start]) }
    }
}
