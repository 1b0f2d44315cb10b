internal import ApusJSONText
internal import ApusPrimitives

/// Small functions of text, numbers and JSON, with PostgreSQL's names and meanings.
extension Function {
    static let everyday: [String: Function] = [
        "SUBSTR": Function(2...3, .of(.string, .bigint, gives: .string), substr),
        "LEFT": end { $1 < 0 ? $0.dropLast(-$1) : $0.prefix($1) },
        "RIGHT": end { $1 < 0 ? $0.dropFirst(-$1) : $0.suffix($1) },
        "STRPOS": Function(2...2, .of(.string, gives: .int), position),
        "STARTS_WITH": Function(2...2, .of(.string, gives: .boolean)) { values throws(Failure) in
            .boolean(try values[0].text().utf8.starts(with: values[1].text().utf8))
        },
        "SPLIT_PART": Function(3...3, .of(.string, .string, .bigint, gives: .string), splitPart),
        "STRING_TO_ARRAY": Function(2...2, .of(.string, gives: .array(.string)), takesNulls: true) {
            values throws(Failure) in
            if values[0].isNull { return .null }
            if values[1].isNull { return try split([values[0], ""]) }
            return values[0] == ""
                ? .array([]) : values[1] == "" ? .array([values[0]]) : try split(values)
        },
        "REPEAT": Function(2...2, .of(.string, .bigint, gives: .string)) { values throws(Failure) in
            let text = try values[0].text()
            let count = min(max(try values[1].whole(), 0), SQLValue.longestText + 1)
            try SQLValue.requireRoom(forText: text.utf8.count * count)
            return .string(repeated(text, count))
        },
        "TRANSLATE": Function(3...3, .of(.string, gives: .string), translate),
        "OCTET_LENGTH": Function(1...1, .of(.string, gives: .int)) { values throws(Failure) in
            .integer(Int64(try values[0].text().utf8.count))
        },
        "WIDTH_BUCKET": Function(4...4, .of(.double, gives: .int), bucket),
        "ARRAY_TO_STRING": Function(2...2, .ofArray { ([.array($0), .string], .string) }) {
            values throws(Failure) in
            let texts = try values[0].mapParts(Coercion.type(.string).apply).elements()
            return try joined(texts[...], separator: values[1].text())
        },
        "LTRIM": trimming(start: true, end: false), "RTRIM": trimming(start: false, end: true),
        "BTRIM": trimming(start: true, end: true),
        "REVERSE": Function(1...1, .of(.string, gives: .string)) { values throws(Failure) in
            string(try values[0].text().unicodeScalars.reversed())
        },
        "POWER": power, "POW": power, "LOG": logarithm, "LOG10": logarithm,
        "MOD": Function(2...2, ofNumbers { $0 }) { values throws(Failure) in
            try Expression.Arithmetic.remainder.apply(values[0], values[1])
        }.fitted,
        "DIV": Function(2...2, ofNumbers { _ in .bigint }) { values throws(Failure) in
            let rest = try Expression.Arithmetic.remainder.apply(values[0], values[1])
            let multiple = try Expression.Arithmetic.subtract.apply(values[0], rest)
            return try SQLType.bigint.fit(
                Expression.Arithmetic.divide.apply(multiple, values[1]).nearestWhole)
        },
        "TRUNC": Function(1...2, .ofNumber { type, _ in type }, truncate).fitted,
        "->": Function(2...3, ofJSON) { values throws(Failure) in try part(values) }.whenTyped {
            values, _, usual throws(Failure) in
            // The part of a declared string is JSON text again.
            let part = try usual(values)
            return part.isNull ? .null : try .text(part.json)
        },
        "->>": Function(2...3, ofJSON) { values throws(Failure) in
            try Coercion.type(.string).apply(part(values))
        },
    ]

    // MARK: Text

    /// Positions before the first count towards the length.
    static func substr(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let start = Int128(try values[1].whole())
        let rest = try values[0].text().unicodeScalars.dropFirst(Int(max(start - 1, 0)))
        guard values.count == 3 else { return string(rest) }
        let length = Int128(try values[2].whole())
        guard length >= 0 else { throw .expected("a length that is not negative", values[2]) }
        return string(rest.prefix(Int(max(length + min(start - 1, 0), 0))))
    }

    private static func end(
        _ cut: @escaping @Sendable (String.UnicodeScalarView, Int) -> Substring.UnicodeScalarView
    ) -> Function {
        Function(2...2, .of(.string, .bigint, gives: .string)) { values throws(Failure) in
            string(cut(try values[0].text().unicodeScalars, max(try values[1].whole(), -.max)))
        }
    }

    /// A negative number counts from the end. A part that does not exist is empty.
    private static func splitPart(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        guard try values[2].whole() != 0 else { throw Failure("the parts count from 1") }
        let parts = values[1] == "" ? .array([.string(try values[0].text())]) : try split(values)
        let part = try parts.element(values[2])
        return part.isNull ? "" : part
    }

    /// The second argument has the characters to drop, and is a space by default.
    private static func trimming(start: Bool, end: Bool) -> Function {
        Function(1...2, .of(.string, gives: .string)) { values throws(Failure) in
            let dropped = Set(try (values.dropFirst().first ?? " ").text().unicodeScalars)
            var rest = try values[0].text().unicodeScalars.drop { start && dropped.contains($0) }
            while end, let last = rest.last, dropped.contains(last) { rest = rest.dropLast() }
            return string(rest)
        }
    }

    /// A character without a counterpart is dropped.
    private static func translate(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let places = Dictionary(zip(try values[1].text().unicodeScalars, 0...)) { first, _ in first
        }
        let counterparts = Array(try values[2].text().unicodeScalars)
        let scalars = try values[0].text().unicodeScalars.compactMap { scalar -> Unicode.Scalar? in
            guard let place = places[scalar] else { return scalar }
            return place < counterparts.count ? counterparts[place] : nil
        }
        return try .text(String(String.UnicodeScalarView(scalars)))
    }

    // MARK: Numbers

    /// The arguments are a number, two bounds, and how many buckets lie between those.
    private static func bucket(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let count = try values[3].whole()
        guard count > 0, count < Int32.max, values[1] != values[2] else {
            throw Failure("WIDTH_BUCKET takes two different bounds and a positive count")
        }
        // Decimals put a number that is written on a boundary into the upper bucket.
        let exact = try values.map(Coercion.numeric.apply)
        let distance = try Expression.Arithmetic.subtract.apply(exact[0], exact[1])
        let width = try Expression.Arithmetic.subtract.apply(exact[2], exact[1])
        let scaled = try Expression.Arithmetic.multiply.apply(distance, exact[3])
        let rest = try Expression.Arithmetic.remainder.apply(scaled, width)
        let share = try scaled.number() / width.number()
        let index = rest == 0 ? share.rounded() : share.rounded(.down)
        return .integer(Int64(min(max(index + 1, 0), Double(count + 1))))
    }

    private static let power = Function(2...2, .of(.double, gives: .double)) {
        values throws(Failure) in
        let (base, exponent) = try (values[0].number(), values[1].number())
        guard base >= 0 || exponent == exponent.rounded(), base != 0 || exponent >= 0 else {
            throw Failure("this power is not a real number")
        }
        let magnitude = Series.power(abs(base), exponent)
        guard magnitude.isFinite else { throw .overflow }
        let isOdd = exponent.truncatingRemainder(dividingBy: 2) != 0
        return .double(base < 0 && isOdd ? -magnitude : magnitude)
    }

    /// With two arguments, the first is the base.
    private static let logarithm = Function(1...2, .of(.double, gives: .double)) {
        values throws(Failure) in
        let base = values.count == 2 ? try values[0].number() : 10
        let number = try values[values.count - 1].number()
        guard [base, number].allSatisfy({ $0 > 0 && $0.isFinite }), base != 1 else {
            throw Failure("this logarithm is not a real number")
        }
        return .double(Series.logarithm(number, base: base))
    }

    private static func ofNumbers(_ result: @escaping @Sendable (SQLType) -> SQLType) -> Signature {
        Signature { types throws(Failure) in
            let type = try Signature.common(types)
            guard type.isNumber else { throw Failure("numbers") }
            return ([type], result(type))
        }
    }

    /// A double is cut as it is written.
    private static func truncate(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let places = values.count == 1 ? 0 : min(max(try values[1].whole(), -99), 99)
        let double = try values[0].number()
        guard let written = values[0].exact ?? SQLDecimal(double.description) else {
            return abs(double) < 1 && places < 20 ? 0.0 : values[0]
        }
        guard let cut = written.rounded(to: min(places, written.scale), .towardZero) else {
            throw .overflow
        }
        switch values[0] {
        case .integer: return try SQLType.bigint.fit(.decimal(cut))
        case .decimal: return .decimal(cut)
        default: return .double(cut.double)
        }
    }

    // MARK: JSON

    /// Declared structs, maps and arrays do not come here, because `Typer` finds their parts.
    private static let ofJSON = Signature { types in
        ([.string, types[1] ?? .string, .string], .string)
    }

    /// Names match exactly, and arrays count from 0. A string is read as JSON. What is not there is null.
    /// A step of a path can have both an index and a name.
    private static func part(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        var whole = values[0]
        if let text = whole.string {
            whole =
                (try? JSONValue(parsing: text, limits: JSONLimits())).map { SQLValue($0) } ?? .null
        }
        switch (whole, values[1]) {
        case (.object, .string): return try whole.element(values[1])
        case (.object, _) where values.count == 3: return try whole.element(values[2])
        case (.array, .integer(let index)):
            return try whole.element(.integer(index < 0 ? index : index &+ 1))
        default: return .null
        }
    }
}
