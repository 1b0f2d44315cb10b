package import ApusPrimitives

extension JSONValue {
    /// Reads a document in UTF-8. A byte-order mark before it is skipped.
    package init(_ text: Bytes, limits: JSONLimits = JSONLimits()) throws(JSONError) {
        var reader = JSONReader(text.withoutByteOrderMark, limits: limits)
        self = try reader.document()
    }

    package init(parsing text: String, limits: JSONLimits = JSONLimits()) throws(JSONError) {
        try self.init(Bytes(text), limits: limits)
    }
}

/// Reads one document. It visits each byte a fixed number of times.
struct JSONReader {
    let text: Bytes
    let limits: JSONLimits
    /// Where `text` begins in its stream.
    private let origin: TextPlace
    var place = 0
    private var depth = 0
    private var valueCount = 0

    init(_ text: Bytes, limits: JSONLimits, at origin: TextPlace = TextPlace()) {
        self.text = text
        self.limits = limits
        self.origin = origin
    }

    mutating func document() throws(JSONError) -> JSONValue {
        guard text.count <= limits.bytes else {
            place = max(limits.bytes, 0)
            throw failure("more than \(limits.bytes) bytes", isOverLimit: true)
        }
        let value = try value()
        skipSpace()
        guard place == text.count else { throw expected("the end") }
        return value
    }

    func failure(_ cause: String, isOverLimit: Bool = false) -> JSONError {
        JSONError(cause, at: origin.advanced(over: text.slice(0..<place)), isOverLimit: isOverLimit)
    }

    func expected(_ what: String) -> JSONError {
        failure(place < text.count ? "\(what) expected" : "the text ends before \(what)")
    }

    /// Zero at the end.
    var next: UInt8 { place < text.count ? text[place] : 0 }

    static func isSpace(_ byte: UInt8) -> Bool {
        byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09
    }

    private mutating func skipSpace() {
        while Self.isSpace(next) { place += 1 }
    }

    private mutating func skip(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        return take(character)
    }

    mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard UInt32(next) == character.value else { return false }
        place += 1
        return true
    }

    private mutating func value() throws(JSONError) -> JSONValue {
        skipSpace()
        valueCount += 1
        guard valueCount <= limits.values else {
            throw failure("more than \(limits.values) values", isOverLimit: true)
        }
        if take("\"") { return .string(try string()) }
        let opening = next
        guard opening == UInt8(ascii: "{") || opening == UInt8(ascii: "[") else {
            return try word()
        }
        guard depth < min(limits.depth, JSONLimits.greatestDepth) else {
            throw failure("more than \(depth) levels", isOverLimit: true)
        }
        place += 1
        depth += 1
        defer { depth -= 1 }
        return opening == UInt8(ascii: "{") ? .object(try members()) : .array(try elements())
    }

    private mutating func elements() throws(JSONError) -> [JSONValue] {
        var elements: [JSONValue] = []
        if skip("]") { return elements }
        while true {
            elements.append(try value())
            if skip("]") { return elements }
            guard take(",") else { throw expected("a comma or ]") }
        }
    }

    private mutating func members() throws(JSONError) -> JSONMembers {
        var members = JSONMembers()
        if skip("}") { return members }
        while true {
            guard skip("\"") else { throw expected("a name in double quotes") }
            let start = place - 1
            let name = try string()
            guard skip(":") else { throw expected("a colon") }
            if !members.update(name, try value()), limits.repeatedNames == .refused {
                place = start
                throw failure("a second member with the same name")
            }
            if skip("}") { return members }
            guard take(",") else { throw expected("a comma or }") }
        }
    }

    // MARK: Numbers, null, true and false

    /// Letters, digits and what else numbers have.
    static func isInWord(_ byte: UInt8) -> Bool {
        isDigit(byte) || (byte | 0x20) &- 0x61 < 26 || byte == 0x2b || byte == 0x2d || byte == 0x2e
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 }

    private mutating func word() throws(JSONError) -> JSONValue {
        let start = place
        let isNumber = skipNumber() && !Self.isInWord(next)
        while Self.isInWord(next) { place += 1 }
        let word = text.slice(start..<place).text ?? ""
        if isNumber { return .number(word) }
        switch word {
        case "null": return .null
        case "true": return .bool(true)
        case "false": return .bool(false)
        default:
            if limits.isLenient, Double(word) != nil { return .number(word) }
            place = start
            throw Self.isDigit(next) || next == 0x2d
                ? failure("a malformed number") : expected("a value")
        }
    }

    /// Returns whether what it passed is a whole number in JSON's grammar.
    private mutating func skipNumber() -> Bool {
        _ = take("-")
        guard take("0") || skipDigits() else { return false }
        if take("."), !skipDigits() { return false }
        guard take("e") || take("E") else { return true }
        _ = take("+") || take("-")
        return skipDigits()
    }

    private mutating func skipDigits() -> Bool {
        let start = place
        while Self.isDigit(next) { place += 1 }
        return place > start
    }
}
