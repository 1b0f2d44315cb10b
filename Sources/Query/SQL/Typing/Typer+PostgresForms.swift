/// The forms that come from PostgreSQL: `::`, `->` with a key, and subqueries.
extension Typer {
    static func coercion(_ target: Coercion, of value: TypedExpression, at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        let result = target.resultType(for: value.type)
        if let source = value.type, source != .string, result != .string, source != result {
            let flags: Set<SQLType> = [.boolean, .int, .bigint]
            let isTime = source == .bigint && result.isTemporal
            if !isTime, !flags.isSuperset(of: [source, result]) {
                _ = try source.conversion(to: result, at: place)
            }
        }
        var node = try Expression(.coercion(target), [value.expression], at: place)
        if target == .numeric { node = try Expression(.cast(result), [node], at: place) }
        let typed = TypedExpression(expression: node, type: result)
        return value.expression.literal == nil ? try typed.orNull() : typed
    }

    /// `->` or `->>` on a struct, a map or an array; nil for another call.
    static func part(_ name: String, _ operands: [TypedExpression], at place: TextPlace)
        throws(SQLError) -> TypedExpression?
    {
        guard name == "->" || name == "->>", let type = operands[0].type, type.isNested else {
            return nil
        }
        var key = operands[operands.count - 1]
        if case .array = type { key = operands[1] }
        let part: TypedExpression
        if case .structure = type, let text = key.expression.literal?.string {
            part = try member(Name(text), of: operands[0], at: place)
        } else {
            if case .integer(let index)? = key.expression.literal, index >= 0 {
                key.expression = Expression(literal: .integer(index &+ 1), at: place)
            }
            part = try element(key, of: operands[0], at: place)
        }
        return name == "->" ? part : try coercion(.type(.string), of: part, at: place)
    }

    /// A part that is declared as a string is compared with digits in quotes as text; nil for another call.
    static func textComparison(_ name: String, _ operands: [TypedExpression], at place: TextPlace)
        throws(SQLError) -> TypedExpression?
    {
        guard name == "a comparison of JSON", operands.allSatisfy({ $0.type == .string }),
            let sign = operands[2].expression.literal?.string.flatMap(Expression.Comparison.init)
        else { return nil }
        let sides = operands.prefix(2).map(\.expression)
        let hasPart = sides.contains {
            if case .member = $0.kind { true } else { $0.kind == .element }
        }
        let hasNumber = sides.contains {
            $0.kind == .typedCall(Expression.jsonLiteral, .string)
                && $0.operands[0].literal?.string.flatMap(Double.init) != nil
        }
        guard hasPart, hasNumber else { return nil }
        return try TypedExpression(.comparison(sign), sides, .boolean, at: place)
    }

    /// Beside a string, `||` takes the text of a number, a boolean or a time.
    static func joinable(_ operands: [TypedExpression]) throws(SQLError) -> [TypedExpression] {
        guard operands.contains(where: { $0.type == .string }) else { return operands }
        return try operands.map { operand throws(SQLError) in
            guard let type = operand.type, type != .string,
                type.hasPlainText || type.isTemporal || type == .interval
            else { return operand }
            return try coercion(.type(.string), of: operand, at: operand.place)
        }
    }

    func subquery(
        _ node: Expression, _ query: Subquery, _ use: Subquery.Use, _ operands: [TypedExpression]
    )
        throws(SQLError) -> TypedExpression
    {
        guard let type = subqueries[query]?.first?.type else {
            throw .unsupported("a subquery here", at: node.place)
        }
        let value = TypedExpression(expression: node, type: type)
        let sought = try operands.map { operand throws(SQLError) in
            try Self.comparand(operand, with: value, needsOrder: false)
        }
        return try TypedExpression(
            node.kind, sought, use == .value ? type : .boolean, at: node.place)
    }
}
