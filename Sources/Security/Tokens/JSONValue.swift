package import ApusPrimitives

/// JSON from outside, at most 32 levels deep. The caller bounds its length.
package enum JSONValue: Equatable {
    case null
    case bool(Bool)
    /// As it is written.
    case number(String)
    case string(String)
    case array([JSONValue])
    /// Of members with one name the last.
    case object([String: JSONValue])

    package struct Malformed: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    package init(_ text: Bytes) throws(Malformed) {
        var reader = JSONReader(text: text)
        self = try reader.wholeText()
    }

    /// Reads a document that an editor may have saved, in any encoding that `TypedText` knows.
    package init(saved document: Bytes) throws(Malformed) {
        try self.init(TypedText(document).map { Bytes($0.string) } ?? document)
    }

    package subscript(name: String) -> JSONValue? {
        if case .object(let members) = self { members[name] } else { nil }
    }

    package var text: String? { if case .string(let text) = self { text } else { nil } }
    package var elements: [JSONValue]? {
        if case .array(let elements) = self { elements } else { nil }
    }

    /// A whole number from 0 on.
    package var index: Int32? {
        guard case .number(let text) = self, let number = Int32(text), number >= 0 else {
            return nil
        }
        return number
    }
}

private struct JSONReader {
    private static let deepest = 32

    let text: Bytes
    private var place = 0
    private var depth = 0

    init(text: Bytes) { self.text = text }

    mutating func wholeText() throws(JSONValue.Malformed) -> JSONValue {
        let value = try value()
        skipSpace()
        guard place == text.count else { throw malformed("the end") }
        return value
    }

    private var next: UInt8? { place < text.count ? text[place] : nil }

    private func malformed(_ expected: String) -> JSONValue.Malformed {
        JSONValue.Malformed(description: "not JSON: \(expected) expected at byte \(place)")
    }

    private mutating func skipSpace() {
        while let byte = next, [0x20, 0x09, 0x0a, 0x0d].contains(byte) { place += 1 }
    }

    private mutating func skip(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        return take(character)
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: character) else { return false }
        place += 1
        return true
    }

    private mutating func value() throws(JSONValue.Malformed) -> JSONValue {
        guard depth < Self.deepest else { throw malformed("no deeper level") }
        depth += 1
        defer { depth -= 1 }
        if skip("{") { return .object(try members()) }
        if skip("[") { return .array(try elements()) }
        if skip("\"") { return .string(try string()) }
        let start = place
        while let byte = next, isInWord(byte) { place += 1 }
        let word = text.slice(start..<place).text ?? ""
        switch word {
        case "null": return .null
        case "true": return .bool(true)
        case "false": return .bool(false)
        default:
            guard Double(word) != nil else {
                place = start
                throw malformed("a value")
            }
            return .number(word)
        }
    }

    /// Letters, digits and what else numbers have.
    private func isInWord(_ byte: UInt8) -> Bool {
        switch UnicodeScalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "+", "-", ".": true
        default: false
        }
    }

    private mutating func elements() throws(JSONValue.Malformed) -> [JSONValue] {
        var elements: [JSONValue] = []
        if skip("]") { return elements }
        while true {
            elements.append(try value())
            if skip("]") { return elements }
            guard skip(",") else { throw malformed("a comma or ]") }
        }
    }

    private mutating func members() throws(JSONValue.Malformed) -> [String: JSONValue] {
        var members: [String: JSONValue] = [:]
        if skip("}") { return members }
        while true {
            guard skip("\"") else { throw malformed("a name in quotes") }
            let name = try string()
            guard skip(":") else { throw malformed("a colon") }
            members[name] = try value()
            if skip("}") { return members }
            guard skip(",") else { throw malformed("a comma or }") }
        }
    }

    /// The rest of a string whose first quote was read.
    private mutating func string() throws(JSONValue.Malformed) -> String {
        var bytes: [UInt8] = []
        while let byte = next {
            place += 1
            switch byte {
            case UInt8(ascii: "\""):
                guard let text = Bytes(bytes).text else { throw malformed("UTF-8") }
                guard text.isStreamSafe else { throw malformed("fewer combining marks") }
                return text
            case UInt8(ascii: "\\"): bytes += try escaped()
            default: bytes.append(byte)
            }
        }
        throw malformed("the end of a string")
    }

    private mutating func escaped() throws(JSONValue.Malformed) -> [UInt8] {
        guard let byte = next else { throw malformed("a character") }
        place += 1
        switch UnicodeScalar(byte) {
        case "\"", "\\", "/": return [byte]
        case "b": return [0x08]
        case "f": return [0x0c]
        case "n": return [0x0a]
        case "r": return [0x0d]
        case "t": return [0x09]
        case "u":
            let unit = try codeUnit()
            guard UTF16.isLeadSurrogate(unit) else { return try utf8([unit]) }
            guard take("\\"), take("u") else { throw malformed("a second half") }
            return try utf8([unit, try codeUnit()])
        default: throw malformed("an escape")
        }
    }

    private mutating func codeUnit() throws(JSONValue.Malformed) -> UInt16 {
        let end = min(place + 4, text.count)
        let digits = text.slice(place..<end).text ?? ""
        guard digits.count == 4, digits.allSatisfy(\.isHexDigit),
            let unit = UInt16(digits, radix: 16)
        else { throw malformed("four hexadecimal digits") }
        place = end
        return unit
    }

    private func utf8(_ units: [UInt16]) throws(JSONValue.Malformed) -> [UInt8] {
        guard let text = String(validating: units, as: UTF16.self) else {
            throw malformed("a character")
        }
        return Array(text.utf8)
    }
}
