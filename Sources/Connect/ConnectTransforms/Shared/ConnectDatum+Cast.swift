internal import ApusConnectData
internal import ApusPrimitives

extension ConnectDatum {
    /// The same value in another type. It throws if that cannot hold the value.
    ///
    /// - Parameter rounds: whether digits may be lost. An integer then drops the fraction.
    func cast(to kind: ConnectSchema.Kind, rounds: Bool) throws -> ConnectValue {
        if let result = converted(to: kind, rounds: rounds) { return result }
        throw ConnectError(
            .record,
            converted(to: kind, rounds: true) == nil
                ? "the value is \(value.kind) that cannot become \(kind.rawValue)"
                : "the value would lose digits as \(kind.rawValue); choose another type, or set the transform's allow.rounding=true"
        )
    }

    private func converted(to kind: ConnectSchema.Kind, rounds: Bool) -> ConnectValue? {
        switch value {
        case .null: ConnectValue.null
        case .array, .map, .structure: nil
        case .bytes where kind == .string: .string(decimal.map(Self.scientificText) ?? javaText)
        case _ where kind == .string: .string(javaText)
        case .boolean(let flag): Self.cast(integer: flag ? 1 : 0, to: kind, rounds: rounds)
        case .integer(let number): Self.cast(integer: number, to: kind, rounds: rounds)
        case .float(let number): Self.cast(double: Double(number), to: kind, rounds: rounds)
        case .double(let number): Self.cast(double: number, to: kind, rounds: rounds)
        case .number(let digits): Self.cast(digits: digits, to: kind, rounds: rounds)
        case .string(let text): Self.cast(text: text, to: kind, rounds: rounds)
        case .bytes: decimal.flatMap { Self.cast(digits: $0.description, to: kind, rounds: rounds) }
        }
    }

    private static func cast(integer number: Int64, to kind: ConnectSchema.Kind, rounds: Bool)
        -> ConnectValue?
    {
        if kind == .boolean { return .boolean(number != 0) }
        guard let range = kind.range else {
            return cast(digits: "\(number)", to: kind, rounds: rounds)
        }
        return range.contains(number) ? .integer(number) : nil
    }

    private static func cast(double number: Double, to kind: ConnectSchema.Kind, rounds: Bool)
        -> ConnectValue?
    {
        if kind == .double { return .double(number) }
        if kind == .float, number.isNaN || Float(exactly: number) != nil {
            return .float(Float(number))
        }
        return cast(digits: "\(number)", to: kind, rounds: rounds)
    }

    private static func cast(digits: String, to kind: ConnectSchema.Kind, rounds: Bool)
        -> ConnectValue?
    {
        func real<Real: BinaryFloatingPoint & LosslessStringConvertible>(_: Real.Type) -> Real? {
            rounds ? Real(digits).flatMap { $0.isFinite ? $0 : nil } : Real(spelledExactly: digits)
        }
        if kind == .float { return real(Float.self).map(ConnectValue.float) }
        if kind == .double { return real(Double.self).map(ConnectValue.double) }
        guard let number = BigDecimal(digits.utf8),
            let whole = (rounds ? number.wholePart : number).int64
        else { return nil }
        return cast(integer: whole, to: kind, rounds: rounds)
    }

    private static func cast(text: String, to kind: ConnectSchema.Kind, rounds: Bool)
        -> ConnectValue?
    {
        if kind == .boolean { return ConfigurationText.boolean(text).map(ConnectValue.boolean) }
        if kind.range != nil {
            return Int64(text).flatMap { cast(integer: $0, to: kind, rounds: rounds) }
        }
        let number = ConfigurationText.trim(text)
        if ["NaN", "Infinity", "-Infinity"].contains(number) {
            return Double(number).flatMap { cast(double: $0, to: kind, rounds: rounds) }
        }
        // Swift would also take hexadecimal digits.
        guard number.utf8.allSatisfy("0123456789+-.eE".utf8.contains) else { return nil }
        return cast(digits: number, to: kind, rounds: rounds)
    }

    /// Java's `BigDecimal.toString`, which has an exponent if the scale is negative or the number is very small.
    private static func scientificText(of decimal: BigDecimal) -> String {
        let unscaled = BigDecimal(unscaled: decimal.unscaled, scale: 0)?.description ?? "0"
        let digits = unscaled.drop { $0 == "-" }
        let exponent = digits.count - 1 - decimal.scale
        if decimal.scale >= 0, exponent >= -6 { return decimal.description }
        let first = unscaled.dropLast(digits.count - 1)
        let fraction = digits.count > 1 ? ".\(digits.dropFirst())" : ""
        return "\(first)\(fraction)E\(exponent < 0 ? "" : "+")\(exponent)"
    }
}
