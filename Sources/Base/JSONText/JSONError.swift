internal import ApusPrimitives

/// Where a reader stopped, and why. It repeats nothing of the text, which may be secret.
package struct JSONError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Such as "a colon expected".
    package let cause: String
    /// In bytes, from 0.
    package let offset: Int
    /// From 1.
    package let line: Int
    /// In Unicode scalars, from 1.
    package let column: Int
    /// The text may be JSON, but is beyond the reader's `JSONLimits`.
    package let isOverLimit: Bool

    init(_ cause: String, at place: TextPlace, isOverLimit: Bool = false) {
        self.cause = cause
        (offset, line, column) = (place.offset, place.line, place.column)
        self.isOverLimit = isOverLimit
    }

    /// Fits after "the file is".
    package var description: String {
        "\(isOverLimit ? "too large" : "not JSON"): \(cause) at line \(line), column \(column)"
    }
}

/// A place in UTF-8 text.
struct TextPlace {
    private(set) var offset = 0
    private(set) var line = 1
    private(set) var column = 1

    /// The place after `text`, if that begins here.
    func advanced(over text: Bytes) -> TextPlace {
        var place = self
        for index in 0..<text.count { place.advance(over: text[index]) }
        return place
    }

    mutating func advance(over byte: UInt8) {
        offset += 1
        if byte == 0x0a {
            (line, column) = (line + 1, 1)
        } else if byte & 0xc0 != 0x80 {
            column += 1
        }
    }
}
