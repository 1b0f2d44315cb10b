/// What `::` does. It differs from CAST where PostgreSQL does: it rounds, and it reads and writes other text.
extension Coercion {
    /// The type of its result for a declared type.
    func resultType(for source: SQLType?) -> SQLType {
        switch self {
        case .type(let type): type
        case .instant: .timestamp
        case .smallInteger: .int
        case .text: .string
        case .interval: .interval
        case .numeric:
            source?.digits.map { .capped(whole: $0.whole, scale: $0.scale) }
                ?? .decimal(precision: 31, scale: 12)
        }
    }

    func apply(_ value: SQLValue) throws(Failure) -> SQLValue {
        if value.isNull { return .null }
        switch self {
        case .type(.string): return try .text(value.plainText)
        case .text(let length):
            return try .text(String(value.plainText.unicodeScalars.prefix(length)))
        case .type(.boolean): return try SQLType.boolean.cast(Self.truth(value) ?? value)
        case .type(let type) where type == .int || type == .bigint:
            return try type.cast(value.nearestWhole)
        case .instant, .type(.timestamp): return try value.exactTimestamp()
        case .type(let type): return try type.cast(value)
        case .smallInteger:
            let whole = try SQLType.int.cast(value.nearestWhole)
            guard whole.integer.flatMap(Int16.init(exactly:)) != nil else { throw .overflow }
            return whole
        case .numeric:
            guard let number = value.exact ?? Self.decimal(value) else {
                throw Failure("\(value.sample) cannot be cast to NUMERIC")
            }
            return .decimal(number)
        case .interval:
            return Interval(value) == nil ? try Interval(parsing: value.text()).value : value
        }
    }

    private static func truth(_ value: SQLValue) -> SQLValue? {
        if case .integer(let number) = value { return .boolean(number != 0) }
        guard let text = value.string?.trimmed.lowercased() else { return nil }
        if text == "1" || text == "on" { return true }
        return text == "0" || text == "off" ? false : text.truth.map(SQLValue.boolean)
    }

    /// A double keeps 15 digits, which hides the error of its binary form.
    private static func decimal(_ value: SQLValue) -> SQLDecimal? {
        if let text = value.string { return SQLDecimal(text.trimmed) }
        guard let double = value.double,
            var number = SQLDecimal(double, digits: 15) ?? SQLDecimal(double.description)
        else { return nil }
        while number.unscaled % 10 == 0,
            let shorter = SQLDecimal(unscaled: number.unscaled / 10, scale: number.scale - 1)
        { number = shorter }
        return number
    }
}

extension SQLValue {
    /// Halves of a double go to the even number, and those of a decimal away from zero. A boolean is 0 or 1.
    var nearestWhole: SQLValue {
        switch self {
        case .double(let number): .double(number.rounded(.toNearestOrEven))
        case .decimal(let number): number.rounded(to: 0, .nearest).map(SQLValue.decimal) ?? self
        case .boolean(let flag): flag ? 1 : 0
        default: self
        }
    }
}
