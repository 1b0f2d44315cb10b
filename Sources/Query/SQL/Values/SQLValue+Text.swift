package import ApusJSONText
internal import ApusPrimitives

extension SQLValue: CustomStringConvertible {
    /// What `CAST(… AS STRING)` gives: bytes in Base64, times in ISO 8601 and UTC, arrays and structs as JSON.
    public var description: String {
        switch self {
        case .null: "null"
        case .boolean(let flag): String(flag)
        case .integer(let number): String(number)
        case .double(let number):
            number.isFinite
                ? String(number) : number.isNaN ? "NaN" : number < 0 ? "-Infinity" : "Infinity"
        case .decimal(let number): number.description
        case .string(let text): text
        case .bytes(let bytes): Base64.encode(bytes)
        case .date(let days):
            String(Self.text(ofTime: days &* millisecondsInDay).prefix { $0 != "T" })
        case .time(let milliseconds): String(Self.text(ofTime: milliseconds).suffix(12))
        case .timestamp(let milliseconds): Self.text(ofTime: milliseconds)
        case .array, .object:
            Interval(self)?.text ?? Instant(self).map { Self.text(ofTime: $0.milliseconds) } ?? json
        }
    }

    /// The value as JSON. What JSON has no type for is a string, as in `description`.
    public var json: String {
        var writer = JSONWriter()
        write(to: &writer)
        return writer.finishText()
    }

    package func write(to writer: inout JSONWriter) {
        switch self {
        case .null: writer.writeNull()
        case .boolean(let flag): writer.write(flag)
        case .integer(let number): writer.write(number)
        case .double(let number) where number.isFinite: writer.write(number)
        case .decimal(let number): writer.write(number: number.description)
        case .array(let elements):
            writer.beginArray()
            for element in elements { element.write(to: &writer) }
            writer.endArray()
        case .object(let members):
            if Interval(self) != nil || Instant(self) != nil { return writer.write(description) }
            writer.beginObject()
            for member in members {
                writer.name(member.name)
                member.value.write(to: &writer)
            }
            writer.endObject()
        default: writer.write(description)
        }
    }

    /// The start of its description.
    var shortened: String {
        var room = 41
        let scalars = start(parts: &room).description.unicodeScalars
        return String(Substring(scalars.prefix(40))) + (scalars.dropFirst(40).isEmpty ? "" : "…")
    }

    /// A small value whose description begins alike. Each part gives at least one character.
    private func start(parts room: inout Int) -> SQLValue {
        func cut(_ text: String) -> String { String(Substring(text.unicodeScalars.prefix(41))) }
        room -= 1
        switch self {
        case .string(let text): return .string(cut(text))
        case .bytes(let bytes): return .bytes(Array(bytes.prefix(41)))
        case .array(let elements):
            return .array(elements.prefix(max(room, 0)).map { $0.start(parts: &room) })
        case .object(let members):
            return .object(
                members.prefix(max(room, 0)).map {
                    SQLMember(cut($0.name), $0.value.start(parts: &room))
                })
        default: return self
        }
    }

    /// For messages, such as "the STRING 'abc'".
    var sample: String {
        isNull ? "null" : "the \(typeName) \(string == nil ? shortened : "'\(shortened)'")"
    }

    private static func text(ofTime milliseconds: Int64) -> String {
        String(UTCTime.text(Timestamp(milliseconds)).dropLast())
    }
}

extension SQLValue {
    /// - Parameter isTyped: whether its numbers may have a `JSONNumberMark`.
    init(_ json: JSONValue, isTyped: Bool = false) {
        switch json {
        case .null: self = .null
        case .bool(let flag): self = .boolean(flag)
        case .number(let text): self.init(number: text, isTyped: isTyped)
        case .string(let text): self = .string(text)
        case .array(let elements):
            self = .array(elements.map { SQLValue($0, isTyped: isTyped) })
        case .object(let members):
            self = .object(
                members.map { SQLMember($0.name, SQLValue($0.value, isTyped: isTyped)) })
        }
    }

    /// A JSON number. A whole one keeps all its digits, up to 38.
    init(number text: String, isTyped: Bool = false) {
        if let number = Int64(text) {
            self = .integer(number)
        } else if isTyped, let (mark, digits) = JSONNumberMark.split(text),
            let value = SQLValue(digits, mark)
        {
            self = value
        } else if text.utf8.allSatisfy({ $0 <= 0x39 && $0 != 0x2e }), let number = SQLDecimal(text)
        {
            self = .decimal(number)
        } else {
            self = Double(text).map(SQLValue.double) ?? .null
        }
    }

    private init?(_ digits: Substring, _ mark: JSONNumberMark) {
        let value =
            switch mark {
            case .decimal: SQLDecimal(digits).map(SQLValue.decimal)
            case .date: Int64(digits).map(SQLValue.date)
            case .time: Int64(digits).map(SQLValue.time)
            case .timestamp: Instant(marked: digits)?.value
            }
        guard let value else { return nil }
        self = value
    }

    /// A key or a value as it is: a string if it is text, and otherwise bytes.
    init(content: Bytes?) {
        guard let content else {
            self = .null
            return
        }
        // A small binary integer is valid UTF-8, too.
        let leastByte: UInt8 = content.count == 4 || content.count == 8 ? 0x09 : 1
        if let text = content.text, !text.utf8.contains(where: { $0 < leastByte }) {
            self = .string(text)
        } else {
            self = .bytes(content.array)
        }
    }
}

let millisecondsInDay: Int64 = 86_400_000
