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
            return SQLError(
                "\(name) is allowed only in SELECT, HAVING and ORDER BY, and not within another aggregate",
                at: place)
        }
        if name == "EXPLODE" {
            return SQLError(
                "EXPLODE is allowed only in the SELECT of a query without aggregates", at: place)
        }
        let names =
            Function.all.keys.sorted() + Aggregate.allCases.map(\.rawValue) + ["EXPLODE"]
        let hint =
            [
                "NOW": "; use UNIX_TIMESTAMP()", "SUBSTR": "; use SUBSTRING",
                "DATE_TRUNC": "; use WINDOW TUMBLING, or FORMAT_TIMESTAMP",
                "ARRAY_AGG": "; use COLLECT_LIST", "STRING_AGG": "; use ARRAY_JOIN of COLLECT_LIST",
                "POWER": "; multiply, or use EXP and LN",
            ][name] ?? name.hint(among: names)
        return SQLError("there is no function \(name)\(hint)", at: place, .unsupported)
    }
}
