internal import ApusJSONText
internal import ApusPrimitives

/// What functions need from outside.
struct Surroundings {
    var rules: Rules
    /// Whether each result must have exactly its declared type.
    var storesResults = false
    /// For time zones.
    let files: any FileSystem
    /// Milliseconds since 1970.
    let now: () -> Int64
    /// For a function that finds out only while it runs how much work it does.
    var work = WorkBudget()
    var subqueries: [Subquery: SubqueryResult] = [:]
    /// Whether the call is that of a function's variant for declared columns.
    var isTyped = false
}

/// A function of single values. The files beside this one have those of numbers, text and time.
struct Function: Sendable {
    typealias Body = ([SQLValue]) throws(Failure) -> SQLValue

    let arity: ClosedRange<Int>
    let signature: Signature
    /// Whether the body sees null arguments. Otherwise one makes the result null.
    var takesNulls = false
    /// Makes the body for one call. It gets the arguments that are literals, and throws if those are wrong.
    let prepare: @Sendable ([SQLValue?], Surroundings) throws(Failure) -> Body
    /// Makes the body for declared columns, if that differs. It gets the result's type and the usual body.
    private(set) var variant: (@Sendable (SQLType, @escaping Body) -> Body)?

    init(
        _ arity: ClosedRange<Int>, _ signature: Signature,
        prepare: @escaping @Sendable ([SQLValue?], Surroundings) throws(Failure) -> Body
    ) { (self.arity, self.signature, self.prepare) = (arity, signature, prepare) }

    init(
        _ arity: ClosedRange<Int>, _ signature: Signature, takesNulls: Bool = false,
        _ body: @escaping @Sendable ([SQLValue]) throws(Failure) -> SQLValue
    ) {
        self.init(arity, signature, prepare: { _, _ in body })
        self.takesNulls = takesNulls
    }

    /// A function whose result depends on the statement's rules.
    static func ruled(
        _ arity: ClosedRange<Int>, _ signature: Signature, takesNulls: Bool = false,
        _ body: @escaping @Sendable ([SQLValue], Rules) throws(Failure) -> SQLValue
    ) -> Function {
        var function = Function(arity, signature) { _, surroundings in
            { [rules = surroundings.rules] values throws(Failure) in try body(values, rules) }
        }
        function.takesNulls = takesNulls
        return function
    }

    /// Adds a variant around the one that it has.
    func whenTyped(
        _ body:
            @escaping @Sendable ([SQLValue], _ result: SQLType, _ usual: Body) throws(Failure) ->
            SQLValue
    ) -> Function {
        var function = self
        function.variant = { [variant] type, usual in
            let inner = variant?(type, usual) ?? usual
            return { values throws(Failure) in try body(values, type, inner) }
        }
        return function
    }

    /// By their names.
    static let all = [
        numeric, text, time, calendar, everyday, regular, json, arrays, zoned, templates,
    ].reduce(general) {
        $0.merging($1) { first, _ in first }
    }

    private static let general: [String: Function] = [
        "AS_VALUE": Function(1...1, .alike) { $0[0] },
        "COALESCE": firstValue(1...Int.max), "IFNULL": firstValue(1...2),
        "NULLIF": ruled(2...2, .alike, takesNulls: true, nullIfEqual),
        "GREATEST": extreme(.greater), "LEAST": extreme(.less),
        "CARDINALITY": arrayLength,
        "ARRAY_CONTAINS": Function(2...2, search, takesNulls: true) { values throws(Failure) in
            .boolean(
                values[0].isNull
                    ? false
                    : try values[0].elements().contains { (try? $0.compare(values[1])) == 0 })
        },
        "ARRAY_JOIN": Function(1...2, joining, takesNulls: true) { values throws(Failure) in
            if values[0].isNull { return .null }
            let separator = values.count == 1 ? "," : values[1].isNull ? "" : try values[1].text()
            return try joined(
                values[0].elements().map { .string($0.javaText) }[...], separator: separator)
        },
        "SLICE": Function(
            3...3, .ofArray { ([.array($0), .int], .array($0)) }, takesNulls: true, slice),
        "MAP_KEYS": entries({ _ in .string }, part: { .string($0.name) }),
        "MAP_VALUES": entries({ $0 }, part: { $0.value }),
        "TO_JSON_STRING": Function(
            1...1, Signature { ([$0[0] ?? .string], .string) }, takesNulls: true
        ) { values throws(Failure) in
            try .text(values[0].json)
        }.whenTyped { values, _, _ throws(Failure) in try .text(values[0].javaJSON) },
        "EXTRACTJSONFIELD": extracting,
    ]

    private static let arrayLength = Function(1...1, .ofArray { ([.array($0)], .int) }) {
        values throws(Failure) in
        .integer(Int64(try values[0].elements().count))
    }

    private static let search = Signature { types throws(Failure) in
        let element = try Signature.common([Signature.element(of: types[0]), types[1]])
        return ([.array(element), element], .boolean)
    }

    private static let joining = Signature.ofArray { element throws(Failure) in
        guard element.hasPlainText else {
            throw Failure("an array of strings, numbers or booleans")
        }
        return ([.array(element), .string], .string)
    }

    private static func nullIfEqual(_ values: [SQLValue], _ rules: Rules) throws(Failure)
        -> SQLValue
    {
        try rules.holds(values[0], .equal, values[1]) == true ? .null : values[0]
    }

    private static func firstValue(_ arity: ClosedRange<Int>) -> Function {
        Function(arity, .alike, takesNulls: true) { $0.first { !$0.isNull } ?? .null }
    }

    /// Both ends are included, and a null one is the array's own.
    private static func slice(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        if values[0].isNull { return .null }
        let elements = try values[0].elements()
        let first = values[1].isNull ? 1 : try values[1].whole()
        let last = values[2].isNull ? elements.count : try values[2].whole()
        guard first >= 1, last <= elements.count, first - 1 <= last else { return .null }
        return .array(Array(elements[(first - 1)..<last]))
    }

    /// An array with one part of each entry of a map.
    private static func entries(
        _ type: @escaping @Sendable (SQLType) -> SQLType,
        part: @escaping @Sendable (SQLMember) -> SQLValue
    ) -> Function {
        let signature = Signature { types throws(Failure) in
            guard case .map(let value)? = types[0] else { throw Failure("a map") }
            return ([.map(value)], .array(type(value)))
        }
        return Function(1...1, signature) { values throws(Failure) in
            guard case .object(let members) = values[0] else { throw .expected("a map", values[0]) }
            return .array(members.map(part))
        }
    }

    /// Leaves nulls out.
    private static func extreme(_ beats: Expression.Comparison) -> Function {
        let signature = Signature { types throws(Failure) in
            let type = try Signature.common(types)
            guard type.isOrdered else { throw Failure("values that have an order") }
            return ([type], type)
        }
        @Sendable func best(_ values: [SQLValue], _ rules: Rules) throws(Failure) -> SQLValue {
            var best = SQLValue.null
            for value in values where try rules.holds(value, beats, best) ?? best.isNull {
                best = value
            }
            return best
        }
        return ruled(1...Int.max, signature, takesNulls: true, best)
    }

    /// Takes a path such as `$.items[0].name`, and gives text. For declared columns, so does JSON's null.
    private static var extracting: Function {
        var function = Function(2...2, .of(.string, gives: .string)) {
            literals, _ throws(Failure) in
            if let path = literals[1], !path.isNull { _ = try steps(ofPath: path.text()) }
            return extraction(isTyped: false)
        }
        function.variant = { _, _ in extraction(isTyped: true) }
        return function
    }

    private static func steps(ofPath text: String) throws(Failure) -> [String] {
        guard text.hasPrefix("$"), !text.contains(".."), !text.contains(where: "*?'\"".contains)
        else {
            throw Failure("a path has $, names and indexes only, as in '$.a.b[0]'")
        }
        return text.dropFirst().split(whereSeparator: ".[]".contains).map(String.init)
    }

    /// Drops what follows a JSON object or array, which ksqlDB does not read.
    private static func firstContainer(in text: String) -> String {
        var (depth, isQuoted, isEscaped) = (0, false, false)
        for (index, byte) in text.utf8.enumerated() {
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"": isQuoted.toggle()
            case _ where isQuoted: break
            case "{", "[": depth += 1
            case "}", "]":
                depth -= 1
                if depth == 0 {
                    return String(decoding: text.utf8.prefix(index + 1), as: UTF8.self)
                }
            default: break
            }
        }
        return text
    }

    private static func extraction(isTyped: Bool) -> Body {
        let paths = LastResult(steps)
        return { values throws(Failure) in
            let text =
                isTyped
                ? firstContainer(in: try values[0].text()) : values[0].string ?? values[0].json
            guard var found = try? JSONValue(parsing: text, limits: JSONLimits(isLenient: true))
            else {
                throw .expected("JSON", values[0])
            }
            for step in try paths.value(for: values[1]) {
                let element = Int(step).flatMap {
                    $0 < 0 ? nil : found.elements?.dropFirst($0).first
                }
                guard let inner = element ?? found[step] else { return .null }
                found = inner
            }
            return found.isNull && !isTyped ? .null : .string(found.text ?? found.compact)
        }
    }
}
