internal import ApusConnectData
internal import ApusPrimitives

extension ConnectDatum {
    /// Converts as Java does. An integer that is too wide loses its high bits, and a text must fit.
    func cast(to kind: ConnectSchema.Kind) throws -> ConnectValue {
        let result: ConnectValue? =
            switch value {
            case .null: ConnectValue.null
            case .array, .map, .structure: nil
            case .bytes where kind == .string: .string(decimal.map(Self.scientificText) ?? javaText)
            case _ where kind == .string: .string(javaText)
            case .boolean(let flag): Self.cast(integer: flag ? 1 : 0, to: kind)
            case .integer(let number): Self.cast(integer: number, to: kind)
            case .float(let number): Self.cast(double: Double(number), to: kind)
            case .double(let number): Self.cast(double: number, to: kind)
            case .string(let text): Self.cast(text: text, to: kind)
            case .bytes: decimal.flatMap { Self.cast(decimal: $0, to: kind) }
            }
        guard let result else {
            throw ConnectError(
                .record, "the value is \(value.kind) that cannot become \(kind.rawValue)")
        }
        return result
    }

    private static func cast(integer number: Int64, to kind: ConnectSchema.Kind) -> ConnectValue {
        switch kind {
        case .int8: .integer(Int64(Int8(truncatingIfNeeded: number)))
        case .int16: .integer(Int64(Int16(truncatingIfNeeded: number)))
        case .int32: .integer(Int64(Int32(truncatingIfNeeded: number)))
        case .float: .float(Float(number))
        case .double: .double(Double(number))
        case .boolean: .boolean(number != 0)
        default: .integer(number)
        }
    }

    private static func cast(double number: Double, to kind: ConnectSchema.Kind) -> ConnectValue {
        if kind == .float { return .float(Float(number)) }
        if kind == .double { return .double(number) }
        let long =
            number.isNaN
            ? 0 : Int64(exactly: number.rounded(.towardZero)) ?? (number < 0 ? .min : .max)
        // Java saturates at 32 bits on its way to the narrower types.
        return cast(integer: kind == .int64 ? long : Int64(Int32(clamping: long)), to: kind)
    }

    private static func cast(decimal: ConnectDecimal, to kind: ConnectSchema.Kind) -> ConnectValue?
    {
        if kind == .float || kind == .double { return cast(text: decimal.description, to: kind) }
        let text = decimal.description.utf8
        let digits = text.drop { $0 == UInt8(ascii: "-") }.prefix { $0 != UInt8(ascii: ".") }
        let low = digits.reduce(Int64(0)) { $0 &* 10 &+ Int64($1 - 0x30) }
        return cast(integer: text.first == UInt8(ascii: "-") ? 0 &- low : low, to: kind)
    }

    private static func cast(text: String, to kind: ConnectSchema.Kind) -> ConnectValue? {
        if kind == .boolean { return .boolean(text.lowercased() == "true") }
        if let range = kind.range {
            return Int64(text).flatMap { range.contains($0) ? .integer($0) : nil }
        }
        let number = ConfigurationText.trim(text)
        // Swift would also take such words as "nan" and "inf".
        guard
            ["NaN", "Infinity", "-Infinity"].contains(number)
                || number.utf8.allSatisfy("0123456789+-.eE".utf8.contains)
        else { return nil }
        return kind == .float
            ? Float(number).map(ConnectValue.float) : Double(number).map(ConnectValue.double)
    }

    /// Java's `BigDecimal.toString`, which has an exponent if the scale is negative or the number is very small.
    private static func scientificText(of decimal: ConnectDecimal) -> String {
        let unscaled = ConnectDecimal(unscaled: decimal.unscaled, scale: 0)?.description ?? "0"
        let digits = unscaled.drop { $0 == "-" }
        let exponent = digits.count - 1 - decimal.scale
        if decimal.scale >= 0, exponent >= -6 { return decimal.description }
        let first = unscaled.dropLast(digits.count - 1)
        let fraction = digits.count > 1 ? ".\(digits.dropFirst())" : ""
        return "\(first)\(fraction)E\(exponent < 0 ? "" : "+")\(exponent)"
    }
}
