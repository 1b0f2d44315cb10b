internal import ApusJSONText
internal import ApusPrimitives

/// What functions need from outside.
struct Surroundings {
    /// For time zones.
    let files: any FileSystem
    /// Milliseconds since 1970.
    let now: () -> Int64
}

/// A function of single values. `TextFunctions.swift` and `TimeFunctions.swift` have more.
struct Function: Sendable {
    typealias Body = ([SQLValue]) throws(Failure) -> SQLValue

    let arity: ClosedRange<Int>
    /// Whether the body sees null arguments. Otherwise one makes the result null.
    var takesNulls = false
    /// Makes the body for one call. It gets the arguments that are literals, and throws if those are wrong.
    let prepare: @Sendable ([SQLValue?], Surroundings) throws(Failure) -> Body

    init(
        _ arity: ClosedRange<Int>,
        prepare: @escaping @Sendable ([SQLValue?], Surroundings) throws(Failure) -> Body
    ) { (self.arity, self.prepare) = (arity, prepare) }

    init(
        _ arity: ClosedRange<Int>, takesNulls: Bool = false,
        _ body: @escaping @Sendable ([SQLValue]) throws(Failure) -> SQLValue
    ) { (self.arity, self.takesNulls, prepare) = (arity, takesNulls, { _, _ in body }) }

    /// By their names.
    static let all = general.merging(text) { $1 }.merging(time) { $1 }

    private static let general: [String: Function] = [
        "AS_VALUE": Function(1...1) { $0[0] },
        "NULLIF": Function(2...2, takesNulls: true) { values throws(Failure) in
            try Expression.Comparison.equal.holds(values[0], values[1]) ? .null : values[0]
        },
        "GREATEST": extreme(.greater), "LEAST": extreme(.less),
        "ABS": Function(1...1) { values throws(Failure) in
            try values[0].number().sign == .minus ? try values[0].negated() : values[0]
        },
        "ROUND": Function(1...2, round), "FLOOR": whole(.down), "CEIL": whole(.up),
        "ARRAY_LENGTH": Function(1...1) { values throws(Failure) in
            .integer(Int64(try values[0].elements().count))
        },
        "ARRAY_CONTAINS": Function(2...2, takesNulls: true) { values throws(Failure) in
            .boolean(
                values[0].isNull
                    ? false
                    : try values[0].elements().contains { (try? $0.compare(values[1])) == 0 })
        },
        "TO_JSON_STRING": Function(1...1, takesNulls: true) { values throws(Failure) in
            try .text(values[0].json)
        },
        "EXTRACTJSONFIELD": Function(2...2, prepare: extraction),
    ]

    /// Leaves nulls out.
    private static func extreme(_ beats: Expression.Comparison) -> Function {
        Function(1...Int.max, takesNulls: true) { values throws(Failure) in
            var best = SQLValue.null
            for value in values where try beats.holds(value, best) || best.isNull { best = value }
            return best
        }
    }

    private static func whole(_ rule: SQLDecimal.Rounding) -> Function {
        Function(1...1) { values throws(Failure) in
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

    /// Halves go upwards, also negative ones. A double is rounded as it is written.
    private static func round(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let places = values.count == 1 ? 0 : min(max(try values[1].whole(), -99), 99)
        if case .decimal(let number) = values[0] {
            return try decimal(number.rounded(to: min(places, number.scale), .halvesUp))
        }
        let double = try values[0].number()
        guard let written = values[0].exact ?? SQLDecimal(double.description) else {
            // It is not finite, has no fraction, or is tiny.
            return abs(double) < 1 && places < 20 ? (values.count == 1 ? 0 : 0.0) : values[0]
        }
        guard let rounded = written.rounded(to: min(places, written.scale), .halvesUp) else {
            throw .overflow
        }
        if values.count == 2, case .double = values[0] { return .double(rounded.double) }
        guard let integer = rounded.integer else { throw .overflow }
        return .integer(integer)
    }

    /// Takes a path such as `$.items[0].name`, and gives text.
    private static func extraction(_ literals: [SQLValue?], _: Surroundings) throws(Failure) -> Body
    {
        let paths = LastResult<[String]> { text throws(Failure) in
            guard text.hasPrefix("$"), !text.contains(".."), !text.contains(where: "*?'\"".contains)
            else {
                throw Failure("a path has $, names and indexes only, as in '$.a.b[0]'")
            }
            return text.dropFirst().split(whereSeparator: ".[]".contains).map(String.init)
        }
        if let path = literals[1], !path.isNull { _ = try paths.value(for: path) }
        return { values throws(Failure) in
            let text = values[0].string ?? values[0].json
            guard var found = try? JSONValue(parsing: text, limits: JSONLimits(isLenient: true))
            else {
                throw .expected("JSON", values[0])
            }
            for step in try paths.value(for: values[1]) {
                let element = Int(step).flatMap {
                    $0 < 0 ? nil : found.elements?.dropFirst($0).first
                }
                found = element ?? found[step] ?? .null
            }
            return found.isNull ? .null : .string(found.text ?? found.compact)
        }
    }
}
