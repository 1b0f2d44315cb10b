internal import ApusJSONText
internal import ApusPrimitives

/// What Java's Avro changes between reading a schema and printing it. Generated classes send that
/// print, and must find the schema of their file.
enum AvroJavaSpelling {
    /// Java drops these members from a type on which they mean nothing.
    static let droppedMembers: Set<ExactString> = [
        "aliases", "doc", "fields", "items", "name", "namespace", "size", "symbols", "values",
    ]

    /// Blanks out `//` and `/* */` comments, so that errors still name the right place. A comment
    /// without an end is left for the JSON parser to refuse.
    static func withoutComments(_ text: String) -> String {
        let (slash, star, newline) = (UInt8(ascii: "/"), UInt8(ascii: "*"), UInt8(ascii: "\n"))
        guard text.utf8.contains(slash) else { return text }
        var (bytes, next, isInString) = (Array(text.utf8), 0, false)
        while next + 1 < bytes.count {
            let start = next
            next += 1
            if bytes[start] == UInt8(ascii: "\"") {
                isInString.toggle()
            } else if isInString {
                if bytes[start] == UInt8(ascii: "\\") { next += 1 }
            } else if bytes[start] == slash, bytes[next] == slash || bytes[next] == star {
                let end =
                    bytes[next] == slash
                    ? bytes[next...].firstIndex(of: newline) ?? bytes.count
                    : bytes[(next + 1)...].firstRange(of: [star, slash])?.upperBound
                guard let end else { break }
                for place in start..<end where bytes[place] != newline { bytes[place] = 0x20 }
                next = end
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Gives each number one spelling. Java keeps integers exactly, and reads the rest as doubles.
    ///
    /// - Parameter rounds: whether a number may lose digits that a double cannot hold.
    static func numbers(in value: JSONValue, rounds: Bool) -> JSONValue {
        switch value {
        case .array(let elements): return .array(elements.map { numbers(in: $0, rounds: rounds) })
        case .object(let members):
            return .object(
                JSONMembers(members.map { ($0.name, numbers(in: $0.value, rounds: rounds)) }))
        case .number("-0"): return .number("0")
        case .number(let text) where text.utf8.contains(where: ".eE".utf8.contains):
            guard let near = double(text)?.numberText else { return value }
            return rounds || BigDecimal(json: near) == BigDecimal(json: text)
                ? .number(near) : value
        default: return value
        }
    }

    fileprivate static func double(_ text: String) -> JSONValue? {
        Double(text).flatMap { $0.isFinite ? .number("\($0)") : nil }
    }
}

extension AvroSchema {
    /// A field's default. As in Java, that of a float or a double may be a number in quotes.
    func defaultJSON(of field: AvroField) -> JSONValue? {
        guard self[field.type].isFloatingPoint, let text = field.defaultValue?.text else {
            return field.defaultValue
        }
        return AvroJavaSpelling.double(text) ?? field.defaultValue
    }
}
