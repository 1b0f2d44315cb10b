extension Function {
    static let numeric: [String: Function] = [
        "ABS": Function(1...1, .ofNumber { type, _ in type }) { values throws(Failure) in
            try values[0].number().sign == .minus ? try values[0].negated() : values[0]
        }.fitted,
        "ROUND": ruled(1...2, rounding, round).fitted, "FLOOR": whole(.down).fitted,
        "CEIL": whole(.up).fitted, "CEILING": whole(.up).fitted,
        "SIGN": Function(1...1, .ofNumber { _, _ in .int }) { values throws(Failure) in
            let number = try values[0].number()
            return .integer(number > 0 ? 1 : number < 0 ? -1 : 0)
        },
        "SQRT": real { $0.squareRoot() }, "EXP": real(Series.exponential),
        "LN": real(Series.logarithm),
        "GEO_DISTANCE": Function(
            4...5, .of(.double, .double, .double, .double, .string, gives: .double),
            takesNulls: true, distance),
    ]

    var fitted: Function {
        whenTyped { values, type, usual throws(Failure) in try type.fit(usual(values)) }
    }

    private static let rounding = Signature.ofNumber { type, count in
        guard case .decimal(let precision, let scale) = type else {
            return count == 1 ? .bigint : .double
        }
        return withCarry(count == 1 ? .decimal(precision: precision - scale, scale: 0) : type)
    }

    /// Rounding 9.9 needs another digit.
    private static func withCarry(_ type: SQLType) -> SQLType {
        guard case .decimal(let precision, let scale) = type else { return type }
        return .capped(whole: precision - scale + 1, scale: scale)
    }

    private static func real(_ body: @escaping @Sendable (Double) -> Double) -> Function {
        ruled(1...1, .of(.double, gives: .double)) { values, rules throws(Failure) in
            let argument = try values[0].number()
            let result = body(argument)
            if rules.isStrict, argument.isFinite, !result.isFinite {
                throw Failure("the function has no finite result for \(values[0].sample)")
            }
            return .double(result)
        }
    }

    private static func whole(_ rule: SQLDecimal.Rounding) -> Function {
        Function(1...1, .ofNumber { type, _ in withCarry(type) }) { values throws(Failure) in
            switch values[0] {
            case .integer: return values[0]
            case .decimal(let number):
                return try decimal(number.rounded(to: 0, rule)?.rounded(to: number.scale, rule))
            default: return .double(try values[0].number().rounded(rule == .up ? .up : .down))
            }
        }
    }

    private static func decimal(_ number: SQLDecimal?) throws(Failure) -> SQLValue {
        guard let number else { throw .overflow }
        return .decimal(number)
    }

    /// In ksqlDB's dialect halves go upwards, also negative ones. In PostgreSQL's they go away from zero, and those of
    /// a typed double go to the even number. A double is rounded as it is written.
    private static func round(_ values: [SQLValue], _ rules: Rules) throws(Failure) -> SQLValue {
        let places = values.count == 1 ? 0 : min(max(try values[1].whole(), -99), 99)
        let rule: SQLDecimal.Rounding = rules.isStrict ? .nearest : .halvesUp
        if case .decimal(let number) = values[0] {
            return try decimal(number.rounded(to: min(places, number.scale), rule))
        }
        var double = try values[0].number()
        if rules.isStrict, !rules.isUntyped, values.count == 1 { double.round(.toNearestOrEven) }
        // Arithmetic on doubles can just miss a half that decimals would hit. Fifteen digits hide that error.
        let hidesError = rules.isStrict && abs(double) < 1e9 && places <= 5
        let short = hidesError ? SQLDecimal(double, digits: 15) : nil
        guard let written = values[0].exact ?? short ?? SQLDecimal(double.description) else {
            // It is not finite, has no fraction, or is tiny.
            return abs(double) < 1 && places < 20 ? (values.count == 1 ? 0 : 0.0) : values[0]
        }
        guard let rounded = written.rounded(to: min(places, written.scale), rule) else {
            throw .overflow
        }
        if values.count == 2, case .double = values[0] { return .double(rounded.double) }
        guard let integer = rounded.integer else { throw .overflow }
        return .integer(integer)
    }

    /// Along a great circle, by the haversine formula.
    private static func distance(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        if values.prefix(4).contains(where: \.isNull) { return .null }
        let degrees = try (0..<4).map { index throws(Failure) in
            let (number, most) = (try values[index].number(), index.isMultiple(of: 2) ? 90 : 180)
            guard abs(number) <= Double(most) else {
                throw .expected("an angle from -\(most) to \(most)", values[index])
            }
            return number
        }
        let unit = values.count == 4 || values[4].isNull ? "" : try values[4].text()
        let radius: Double
        switch unit.trimmed.lowercased() {
        case "", "km", "kilometer", "kilometers", "kilometre", "kilometres": radius = 6371
        case "mi", "mile", "miles": radius = 3959
        default: throw .expected("'km' or 'miles'", values[4])
        }
        func radians(_ degrees: Double) -> Double { degrees / 180 * .pi }
        let north = Series.sine(radians(degrees[2] - degrees[0]) / 2)
        let east = Series.sine(radians(degrees[3] - degrees[1]) / 2)
        let across =
            east * east * Series.cosine(radians(degrees[0])) * Series.cosine(radians(degrees[2]))
        return .double(2 * radius * Series.arcsine(min(north * north + across, 1).squareRoot()))
    }
}
