internal import ApusPrimitives

extension Compiler {
    func call(_ name: String, _ expression: Expression, _ operands: [Evaluate])
        throws(SQLError) -> Evaluate
    {
        let function = try Self.function(name, expression)
        // These do not evaluate the arguments after the one that they return.
        if name == "COALESCE" || name == "IFNULL" {
            return { row throws(Failure) in
                for operand in operands {
                    if case let value = try operand(row), !value.isNull { return value }
                }
                return .null
            }
        }
        var body: Function.Body
        var surroundings = surroundings
        surroundings.work = work
        if case .typedCall = expression.kind { surroundings.isTyped = true }
        do throws(Failure) {
            body = try function.prepare(expression.operands.map(\.literal), surroundings)
        } catch {
            throw SQLError(error.reason, at: expression.place)
        }
        if case .typedCall(_, let type) = expression.kind, let variant = function.variant {
            body = variant(type, body)
        }
        if Function.searching.contains(name) {
            body = { [body, work] values throws(Failure) in
                try work.search(values[0], for: values[1])
                return try body(values)
            }
        }
        return Self.all(operands) { [body] values throws(Failure) in
            !function.takesNulls && values.contains(where: \.isNull) ? .null : try body(values)
        }
    }

    /// An unknown function is named before its arguments are looked at, because it may be meant as an aggregate.
    static func requireKnown(_ node: Expression) throws(SQLError) {
        if case .call(let name) = node.kind { _ = try function(name, node) }
    }

    /// The function that a call names, if it takes that many arguments.
    static func function(_ name: String, _ call: Expression) throws(SQLError) -> Function {
        guard let function = Function.all[name] else { throw unknown(name, at: call.place) }
        try require(function.arity, name, call)
        return function
    }

    static func require(_ arity: ClosedRange<Int>, _ name: String, _ call: Expression)
        throws(SQLError)
    {
        if arity.contains(call.operands.count) { return }
        let (least, most) = (arity.lowerBound, arity.upperBound)
        let wanted =
            most == .max
            ? "at least \(least.counted("argument"))"
            : (least == most ? "" : "\(least) to ") + most.counted("argument")
        throw SQLError("\(name) takes \(wanted), and has \(call.operands.count)", at: call.place)
    }

    private static func unknown(_ name: String, at place: TextPlace) -> SQLError {
        if Aggregate(rawValue: name) != nil {
            return .misplacedAggregate(name, at: place)
        }
        if name == "EXPLODE" {
            return SQLError(
                "EXPLODE is allowed only in the SELECT of a query without aggregates", at: place)
        }
        let statistics =
            Statistic.Measure.allCases.map(\.rawValue) + Statistic.Measure.synonyms.map(\.key)
        let names =
            (Function.all.keys.sorted() + Aggregate.allCases.map(\.rawValue) + statistics + [
                "EXPLODE"
            ])
            .filter { !$0.contains(" ") }
        let hint =
            [
                "STRFTIME": "; use FORMAT_TIMESTAMP",
                "UNNEST": "; use EXPLODE",
                "ANY": "; write it after a comparison",
                "DATE_DIFF": "; subtract the times",
                "REGEXP_MATCHES": "; use REGEXP_MATCH, or ~",
                "REGEXP_EXTRACT": "; use REGEXP_SUBSTR",
            ][name] ?? name.hint(among: names)
        return SQLError("there is no function \(name)\(hint)", at: place, .unsupported)
    }
}

extension SQLError {
    static func misplacedAggregate(_ name: String, at place: TextPlace) -> SQLError {
        SQLError(
            "\(name) is allowed only in SELECT, HAVING and ORDER BY, and not within another aggregate",
            at: place)
    }
}
