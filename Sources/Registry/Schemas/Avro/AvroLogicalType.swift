internal import ApusJSONText
package import ApusPrimitives

/// What a type's values mean. A logical type that is unknown or invalid is ignored, as Avro requires.
package enum AvroLogicalType: Sendable, Equatable {
    case decimal(precision: Int, scale: Int)
    case uuid
    /// Days since 1970.
    case date
    /// Since midnight. `digits` is 3 for milliseconds, 6 for microseconds and 9 for nanoseconds.
    case time(digits: Int)
    /// Since 1970, in UTC or in an unnamed zone.
    case timestamp(digits: Int, isLocal: Bool)

    init?(_ properties: JSONMembers, on kind: AvroType.Kind, size: Int) {
        guard let name = properties["logicalType"]?.text else { return nil }
        switch (name, kind) {
        case ("decimal", .bytes), ("decimal", .fixed):
            guard let precision = properties["precision"]?.index, precision > 0,
                let scale = (properties["scale"] ?? 0).index, scale <= precision
            else { return nil }
            self = .decimal(precision: Int(precision), scale: Int(scale))
        case ("uuid", .string): self = .uuid
        case ("uuid", .fixed) where size == 16: self = .uuid
        case ("date", .int): self = .date
        case ("time-millis", .int): self = .time(digits: 3)
        case ("time-micros", .long): self = .time(digits: 6)
        case (_, .long):
            let isLocal = name.hasPrefix("local-")
            let units = ["timestamp-millis": 3, "timestamp-micros": 6, "timestamp-nanos": 9]
            guard let digits = units[String(name.dropFirst(isLocal ? 6 : 0))] else { return nil }
            self = .timestamp(digits: digits, isLocal: isLocal)
        default: return nil
        }
    }

    /// The decimal places that a value gains when it is converted from `other`. nil unless both
    /// measure the same thing.
    func places(gainedFrom other: AvroLogicalType) -> Int? {
        switch (self, other) {
        case (.decimal(_, let new), .decimal(_, let old)), (.time(let new), .time(let old)),
            (.timestamp(let new, _), .timestamp(let old, _)):
            new - old
        default: self == other ? 0 : nil
        }
    }

    var title: String {
        func unit(_ digits: Int) -> String {
            digits == 3 ? "millis" : digits == 6 ? "micros" : "nanos"
        }
        switch self {
        case .decimal(_, let scale): return "a decimal of scale \(scale)"
        case .uuid: return "uuid"
        case .date: return "date"
        case .time(let digits): return "time-\(unit(digits))"
        case .timestamp(let digits, let isLocal):
            return "\(isLocal ? "local-" : "")timestamp-\(unit(digits))"
        }
    }
}

/// A value of the logical type `decimal` with up to 38 digits.
package struct AvroDecimal: Sendable {
    private static let mostDigits = 38
    /// Beyond this, the text of a value would be mostly zeros.
    private static let largestScale = 100

    private let unscaled: Int128
    private let scale: Int

    /// nil if the type is not a decimal, or the value has too many digits for it or for this.
    package init?(_ bytes: Bytes, of type: AvroType) {
        guard case .decimal(let precision, let scale)? = type.logical, !bytes.isEmpty,
            scale <= Self.largestScale
        else { return nil }
        var value = Int128(Int8(bitPattern: bytes[0]))
        for index in 1..<bytes.count {
            let (shifted, overflows) = value.multipliedReportingOverflow(by: 256)
            if overflows { return nil }
            value = shifted | Int128(bytes[index])
        }
        (unscaled, self.scale) = (value, scale)
        if digits.count > min(precision, Self.mostDigits) { return nil }
    }

    /// Reads the text of a JSON number. nil if it has too many digits.
    package init?(_ text: String) {
        let parts = text.utf8.split { $0 | 0x20 == UInt8(ascii: "e") }
        guard let mantissa = parts.first, parts.count <= 2,
            let exponent = parts.count == 2 ? Int16(Substring(parts[1])) : 0
        else { return nil }
        let point = UInt8(ascii: ".")
        var digits = mantissa.filter { $0 != point }
        var scale = mantissa.drop { $0 != point }.dropFirst().count - Int(exponent)
        while digits.last == UInt8(ascii: "0"), digits.dropLast().last ?? 0 >= UInt8(ascii: "0") {
            digits.removeLast()
            scale -= 1
        }
        guard let value = Int128(String(decoding: digits, as: UTF8.self)) else { return nil }
        (unscaled, self.scale) = (value, value == 0 ? 0 : scale)
    }

    private var digits: [UInt8] { Array(String(unscaled.magnitude).utf8) }

    /// nil if it has a fraction, or is too large.
    var integer: Int64? {
        scale > 0 ? nil : unscaled.shifted(byPlaces: -scale).flatMap { Int64(exactly: $0) }
    }

    /// With all places of its scale, and no exponent.
    package var text: String {
        let (zero, places) = (UInt8(ascii: "0"), max(scale, 0))
        var text = digits + repeatElement(zero, count: places - scale)
        text.insert(contentsOf: repeatElement(zero, count: max(places + 1 - text.count, 0)), at: 0)
        if places > 0 { text.insert(UInt8(ascii: "."), at: text.count - places) }
        return (unscaled < 0 ? "-" : "") + String(decoding: text, as: UTF8.self)
    }

    /// The value's bytes in a decimal type. nil if it would have to be rounded, or is too large.
    package func bytes(as type: AvroType) -> Bytes? {
        guard case .decimal(let precision, let wanted)? = type.logical,
            let value = unscaled.shifted(byPlaces: wanted - scale),
            value.shifted(byPlaces: scale - wanted) == unscaled,
            String(value.magnitude).utf8.count <= precision
        else { return nil }
        let needed = (128 - (value < 0 ? ~value : value).leadingZeroBitCount) / 8 + 1
        let count = type.kind == .fixed ? type.parts.size : needed
        guard (needed...1024).contains(count) else { return nil }
        return Bytes((0..<count).reversed().map { UInt8(truncatingIfNeeded: value >> (8 * $0)) })
    }
}

extension AvroType {
    /// Whether this is a decimal, and a string of its bytes reads like a number. The bytes of "19.99"
    /// are quite another amount.
    func couldTakeForNumber(_ text: String) -> Bool {
        if case .decimal? = logical { BigDecimal(json: text) != nil } else { false }
    }

    /// Whether a decimal's string in Avro's own JSON is more likely an amount than bytes. Libraries
    /// write "7" for 0.55, so it needs a decimal point, or bytes that exceed the precision.
    func looksLikeAmount(_ text: String) -> Bool {
        couldTakeForNumber(text)
            && (text.contains(".") || AvroDecimal(Bytes(text), of: self) == nil)
    }
}

extension Int128 {
    /// Multiplied by a power of ten, and rounded down. nil if that overflows.
    func shifted(byPlaces places: Int) -> Int128? {
        var value = self
        for _ in 0..<Swift.min(abs(places), 40) {
            if places < 0 {
                value = value / 10 - (value % 10 < 0 ? 1 : 0)
                continue
            }
            let (product, overflows) = value.multipliedReportingOverflow(by: 10)
            if overflows { return nil }
            value = product
        }
        return value
    }
}
