internal import ApusPrimitives

/// Scalars as `DELIMITED` spells them, and as they may stand in a JSON string.
enum ScalarText {
    /// nil unless the text is a value of the type.
    static func value(_ text: String, as type: SQLType) -> SQLValue? {
        switch type {
        case .string: .string(text)
        case .int, .bigint, .date, .time, .timestamp: Int64(text).flatMap { value($0, as: type) }
        case .double: double(text).map(SQLValue.double)
        case .decimal: decimal(text).flatMap { value($0, as: type) }
        case .bytes:
            Base64.decode(text + String(repeating: "=", count: -text.utf8.count & 3)).map(
                SQLValue.bytes)
        case .boolean, .array, .map, .structure: nil
        }
    }

    /// nil unless the type is stored as an integer, and has this one.
    @inline(__always) static func value(_ number: Int64, as type: SQLType) -> SQLValue? {
        switch type {
        case .bigint: .integer(number)
        case .int where Int32(exactly: number) != nil: .integer(number)
        case .date where Int32(exactly: number) != nil: .date(number)
        case .time where (0...millisecondsInDay).contains(number): .time(number)
        case .timestamp: .timestamp(number)
        default: nil
        }
    }

    /// nil unless the type is a decimal that holds the number without rounding.
    static func value(_ number: SQLDecimal, as type: SQLType) -> SQLValue? {
        guard case .decimal(let precision, let scale) = type,
            let scaled = number.rounded(to: scale, .towardZero),
            scaled.compared(with: number) == 0,
            scaled.hasAtMost(digits: min(precision, SQLDecimal.mostDigits))
        else { return nil }
        return .decimal(scaled)
    }

    /// Zeros at the end of a fraction do not count towards the 38 digits.
    private static func decimal(_ text: String) -> SQLDecimal? {
        if let number = SQLDecimal(text) { return number }
        guard text.utf8.contains(0x2e), text.utf8.allSatisfy({ $0 <= 0x39 }),
            let last = text.utf8.lastIndex(where: { $0 != 0x30 })
        else { return nil }
        return SQLDecimal(String(decoding: text.utf8[...last], as: UTF8.self))
    }

    /// Java's spellings, apart from the hexadecimal one.
    private static func double(_ text: String) -> Double? {
        let text = text.trimmed
        if ["NaN", "Infinity", "+Infinity", "-Infinity"].contains(text) { return Double(text) }
        let hasSuffix = text.utf8.last.map("dDfF".utf8.contains) == true
        let digits = text.utf8.dropLast(hasSuffix ? 1 : 0)
        guard digits.allSatisfy({ (0x2b...0x39).contains($0) || $0 | 0x20 == 0x65 }) else {
            return nil
        }
        return Double(String(decoding: digits, as: UTF8.self))
    }

    static func text(of value: SQLValue) -> String {
        switch value {
        case .date(let number), .time(let number), .timestamp(let number): String(number)
        case .double(let number) where number.isFinite: text(ofFinite: number)
        default: value.description
        }
    }

    /// As Java writes it, such as `1.5E10`. The bytes of a key decide its partition.
    private static func text(ofFinite number: Double) -> String {
        if number == 0 || (1e-3..<1e7).contains(abs(number)) { return number.description }
        let parts = abs(number).description.split(separator: "e")
        let all = parts[0].filter { $0 != "." }
        var digits = all.drop { $0 == "0" }
        let point = parts[0].prefix { $0 != "." }.count - (all.count - digits.count)
        let exponent = point - 1 + (parts.count == 2 ? Int(parts[1]) ?? 0 : 0)
        while digits.last == "0" { digits.removeLast() }
        let fraction = digits.count > 1 ? digits.dropFirst() : "0"
        return "\(number < 0 ? "-" : "")\(digits.prefix(1)).\(fraction)E\(exponent)"
    }
}
