extension Typer {
    // MARK: Arithmetic

    static func negation(_ value: TypedExpression, at place: TextPlace) throws(SQLError)
        -> TypedExpression
    {
        guard let type = value.type, type.isNumber || type == .interval else {
            throw SQLError("- takes a number, and has \(value.typeName); use CAST", at: place)
        }
        guard type == .int else {
            return try TypedExpression(.negate, [value.expression], type, at: place)
        }
        // The least INT has no opposite, which a subtraction notices.
        let zero = TypedExpression(expression: Expression(literal: 0, at: place), type: .int)
        return try arithmetic(.subtract, zero, value, at: place)
    }

    static func arithmetic(
        _ sign: Expression.Arithmetic, _ left: TypedExpression, _ right: TypedExpression,
        at place: TextPlace
    ) throws(SQLError) -> TypedExpression {
        if sign == .subtract, Set([left.type, right.type]) == [.date, .string] {
            // Text in quotes is a date here. That of a column may have a time.
            let isQuoted = (left.type == .string ? left : right).expression.literal != nil
            let type: SQLType = isQuoted ? .date : .timestamp
            return try TypedExpression(
                .arithmetic(sign), [left.converted(to: type), right.converted(to: type)],
                isQuoted ? .bigint : .interval, at: place)
        }
        if let first = left.type, let second = right.type,
            let type = sign.typeForTimes(first, second)
        {
            return try TypedExpression(
                .arithmetic(sign), [left.expression, right.expression], type, at: place)
        }
        guard let first = left.type, let second = right.type, var type = first.common(with: second),
            type.isNumber || type == .string && sign == .add
        else {
            let hasTimestamp = left.type == .timestamp || right.type == .timestamp
            throw SQLError(
                "\(sign.rawValue) takes two numbers\(sign == .add ? " or two strings" : ""), and has "
                    + "\(left.typeName) and \(right.typeName); use \(hasTimestamp ? "INTERVAL or UNIX_TIMESTAMP" : "CAST")",
                at: place)
        }
        if case .decimal = type, let first = first.digits, let second = second.digits {
            let (whole, scale) = digits(of: sign, first, second)
            // Everyday numbers would overflow with fewer than ten digits before the point.
            if sign == .multiply, scale + min(whole - 1, 10) > SQLDecimal.mostDigits {
                throw .unsupported(
                    "a product with \(scale) places", at: place,
                    "a DECIMAL has 38 digits in all, so cast a factor to fewer places")
            }
            type = .capped(whole: whole, scale: scale)
        }
        let conforms = type == .bigint || type == .double
        return try TypedExpression(
            conforms ? .arithmetic(sign) : .typedArithmetic(sign, type),
            [left.expression, right.expression], type, at: place)
    }

    /// As in PostgreSQL: only a quotient of integers is truncated, and any other has at least 16 digits.
    static func quotient(_ left: TypedExpression, _ right: TypedExpression, at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        let usual = try arithmetic(.divide, left, right, at: place)
        if case .decimal(let precision, let scale)? = usual.type {
            if scale >= 16 { return usual }
            if precision - scale + 16 <= SQLDecimal.mostDigits {
                let type = SQLType.capped(whole: precision - scale, scale: 16)
                return try TypedExpression(
                    .typedArithmetic(.divide, type), usual.expression.operands, type, at: place)
            }
        } else if usual.type != .bigint || !left.isNumeric && !right.isNumeric {
            return usual
        }
        return try TypedExpression(
            .arithmetic(.divide), [left.converted(to: .double), right.expression], .double,
            at: place)
    }

    private static func digits(
        of sign: Expression.Arithmetic, _ left: (whole: Int, scale: Int),
        _ right: (whole: Int, scale: Int)
    ) -> (whole: Int, scale: Int) {
        switch sign {
        case .add, .subtract:
            return (max(left.whole, right.whole) + 1, max(left.scale, right.scale))
        case .multiply: return (left.whole + right.whole + 1, left.scale + right.scale)
        case .remainder: return (min(left.whole, right.whole), max(left.scale, right.scale))
        case .divide:
            let whole = left.whole + right.scale
            let wanted = left.scale + right.whole + right.scale + 1
            return (whole, max(6, left.scale, min(wanted, SQLDecimal.mostDigits - whole)))
        }
    }

    // MARK: Comparisons

    /// The first operand is compared with each of the others. Numbers of different types need no cast.
    func compared(_ operands: [TypedExpression], by kind: Expression.Kind) throws(SQLError)
        -> [Expression]
    {
        var operands = operands
        if kind != .isDistinct, operands.contains(where: { isRecordTime($0.expression) }) {
            for index in operands.indices
            where try Compiler.milliseconds(in: operands[index].expression) != nil
                || operands[index].type == .timestamp
                || operands[index].type == .date && operands[index].expression.isComputed
            {
                operands[index].type = .bigint
            }
        }
        if kind == .isIn { return try Self.listed(operands, of: "IN") }
        if case .comparison = kind,
            let null = operands.first(where: { $0.type == nil && !$0.expression.isParameter })
        {
            throw SQLError(
                "a comparison with NULL is never true; use IS NULL or IS NOT NULL", at: null.place)
        }
        let needsOrder = ![.comparison(.equal), .comparison(.unequal), .isDistinct].contains(kind)
        let others = try operands.dropFirst().map { other throws(SQLError) in
            try Self.comparand(other, with: operands[0], needsOrder: needsOrder)
        }
        if kind == .between { return [operands[0].expression] + others }
        return [try Self.comparand(operands[0], with: operands[1], needsOrder: needsOrder)] + others
    }

    /// One side of a comparison. A time in quotes is read once, here.
    static func comparand(_ value: TypedExpression, with other: TypedExpression, needsOrder: Bool)
        throws(SQLError) -> Expression
    {
        guard let type = value.type, let otherType = other.type else { return value.expression }
        guard let common = type.common(with: otherType), common != .bytes || type == otherType
        else {
            throw SQLError(
                "\(otherType) cannot be compared with \(type)\(value.advice(toGet: otherType))",
                at: value.place)
        }
        guard common.isOrdered || !needsOrder else {
            throw SQLError("\(type) has no order; use = or <>", at: value.place)
        }
        return common.isNested || type == .string && value.expression.literal != nil
            ? try value.converted(to: common) : value.expression
    }

    /// A value, and those that it is compared with.
    static func listed(_ operands: [TypedExpression], of keyword: String) throws(SQLError)
        -> [Expression]
    {
        if operands.allSatisfy({ $0.type == nil }) { return operands.map(\.expression) }
        let type = try commonType(of: operands, "the operands of \(keyword)", at: operands[0].place)
        return try operands.map { operand throws(SQLError) in
            type.isNumber && operand.type != .string
                ? operand.expression : try operand.converted(to: type)
        }
    }
}

extension Expression {
    /// Whether PostgreSQL would give it the type NUMERIC, if it is a BIGINT here.
    func isNumeric(with operands: [TypedExpression]) -> Bool {
        switch kind {
        case .call("ROUND"): true
        case .cast, .coercion, .call("DIV"): false
        default: operands.contains(where: \.isNumeric)
        }
    }
}
