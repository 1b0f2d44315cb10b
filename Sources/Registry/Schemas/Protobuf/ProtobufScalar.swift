/// The types that are built into Protobuf.
package enum ProtobufScalar: String, Sendable {
    case double, float, int32, int64, uint32, uint64, sint32, sint64
    case fixed32, fixed64, sfixed32, sfixed64, bool, string, bytes

    /// By their numbers in descriptors. The gaps are 0, group, message and enum.
    static let numbered: [ProtobufScalar?] = [
        nil, .double, .float, .int64, .uint64, .int32, .fixed64, .fixed32, .bool, .string, nil, nil,
        .bytes, .uint32, nil, .sfixed32, .sfixed64, .sint32, .sint64,
    ]

    var wireKind: WireField.Kind {
        switch self {
        case .double, .fixed64, .sfixed64: .fixed64
        case .float, .fixed32, .sfixed32: .fixed32
        case .string, .bytes: .delimited
        case .int32, .int64, .uint32, .uint64, .sint32, .sint64, .bool: .varint
        }
    }

    /// The same for all types that read one another's data.
    var family: ProtobufScalar {
        switch self {
        case .int32, .int64, .uint32, .uint64, .bool: .int64
        case .sint32, .sint64: .sint64
        case .fixed32, .sfixed32: .fixed32
        case .fixed64, .sfixed64: .fixed64
        case .string, .bytes: .bytes
        case .double, .float: self
        }
    }

    var canBeMapKey: Bool { self != .double && self != .float && self != .bytes }

    /// nil unless it is an integer.
    var range: ClosedRange<Int128>? {
        switch self {
        case .int32, .sint32, .sfixed32: Int128(Int32.min)...Int128(Int32.max)
        case .int64, .sint64, .sfixed64: Int128(Int64.min)...Int128(Int64.max)
        case .uint32, .fixed32: 0...Int128(UInt32.max)
        case .uint64, .fixed64: 0...Int128(UInt64.max)
        case .double, .float, .bool, .string, .bytes: nil
        }
    }

    /// What goes on the wire; nil if the type has no such value.
    func bits(ofInteger value: Int128) -> UInt64? {
        guard range?.contains(value) == true else { return nil }
        return UInt64(truncatingIfNeeded: family == .sint64 ? (value << 1) ^ (value >> 127) : value)
    }

    /// The bits of a `float` or `double`; nil unless `text` is a number in the type's range.
    func bits(ofReal text: String) -> UInt64? {
        let isInfinity = text.utf8.contains { $0 | 0x20 == UInt8(ascii: "i") }
        if self == .float {
            return Float(text).flatMap {
                $0.isInfinite && !isInfinity ? nil : UInt64($0.bitPattern)
            }
        }
        return Double(text).flatMap { $0.isInfinite && !isInfinity ? nil : $0.bitPattern }
    }

    /// A number or a truth value as `.proto` text spells it. Excess bits are dropped, as all readers do.
    func word(for bits: UInt64) -> String {
        let low = UInt32(truncatingIfNeeded: bits)
        switch self {
        case .double: return Self.word(for: Double(bitPattern: bits))
        case .float: return Self.word(for: Float(bitPattern: low))
        case .int32, .sfixed32: return String(Int32(bitPattern: low))
        case .int64, .sfixed64: return String(Int64(bitPattern: bits))
        case .uint32, .fixed32: return String(low)
        case .sint32: return String(Int32(low >> 1) ^ -Int32(low & 1))
        case .sint64: return String(Int64(bits >> 1) ^ -Int64(bits & 1))
        case .bool: return bits == 0 ? "false" : "true"
        case .uint64, .fixed64, .string, .bytes: return String(bits)
        }
    }

    private static func word(for value: some BinaryFloatingPoint & CustomStringConvertible)
        -> String
    {
        let text = value.isNaN ? "nan" : value.description
        return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
    }

    /// The reverse of `word(for:)`, for all spellings that `.proto` text allows.
    func bits(ofWord word: String) -> UInt64? {
        if self == .bool {
            if ["true", "True", "t", "1"].contains(word) { return 1 }
            return ["false", "False", "f", "0"].contains(word) ? 0 : nil
        }
        let integer = Self.integer(word)
        guard self == .float || self == .double else { return integer.flatMap(bits(ofInteger:)) }
        if let integer, integer != 0 { return bits(ofReal: String(integer)) }
        return bits(ofReal: word)
            ?? (word.hasSuffix("f") ? bits(ofReal: String(word.dropLast())) : nil)
    }

    /// Reads a decimal, octal or hexadecimal integer.
    static func integer(_ word: String) -> Int128? {
        let isNegative = word.hasPrefix("-")
        var digits = word.dropFirst(isNegative ? 1 : 0)
        var radix = digits.hasPrefix("0") ? 8 : 10
        if digits.hasPrefix("0x") || digits.hasPrefix("0X") {
            (radix, digits) = (16, digits.dropFirst(2))
        }
        guard digits.first?.isHexDigit == true, let size = UInt64(digits, radix: radix) else {
            return nil
        }
        return isNegative ? -Int128(size) : Int128(size)
    }
}
