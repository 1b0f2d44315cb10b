internal import ApusPrimitives

/// Turns an expression into a tree of closures.
///
/// It knows operators and functions. What a column or an aggregate means depends on the clause, so `lookUp` is asked
/// about each node first.
struct Compiler {
    let surroundings: Surroundings
    /// Returns nil for a node that it leaves to the compiler.
    let lookUp: (Expression) throws(SQLError) -> Evaluate?
    /// Whether an expression is a record's or a window's time, which may be compared with a date in quotes.
    let isRecordTime: (Expression) -> Bool
    let innerMember: (Name, TextPlace) -> InnerMember
    /// Is told when a part of a typed expression fails and becomes null. If it throws, the whole fails.
    var partFailed: (Failure, TextPlace) throws(Failure) -> Void = { _, _ in }
    var work = WorkBudget()

    var rules: Rules { surroundings.rules }

    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    func compile(_ expression: Expression, asCondition: Bool = false) throws(SQLError) -> Evaluate {
        if let found = try lookUp(expression) { return found }
        try Self.requireKnown(expression)
        let operands = try compileOperands(of: expression, isCondition: asCondition)
        let evaluate = try combine(expression, operands, asCondition: asCondition)
        return expression.kind.isCharged ? work.charging(evaluate) : evaluate
    }

    private func compileOperands(of expression: Expression, isCondition: Bool) throws(SQLError)
        -> [Evaluate]
    {
        var operands: [Evaluate] = []
        for (index, operand) in try withTimesAsNumbers(expression).enumerated() {
            let asCondition = expression.hasCondition(at: index, isCondition: isCondition)
            operands.append(try compile(operand, asCondition: asCondition))
        }
        if let cost = expression.readingCost {
            operands = operands.map { work.reading($0, cost: cost) }
        }
        return withDatesAsTimes(checkingUnits(operands, of: expression), of: expression)
    }

    /// Beside a record's time, a computed date stands for its midnight.
    private func withDatesAsTimes(_ operands: [Evaluate], of expression: Expression) -> [Evaluate] {
        guard expression.isLogic, expression.operands.contains(where: isRecordTime) else {
            return operands
        }
        var changed = operands
        for index in operands.indices where expression.operands[index].isComputed {
            changed[index] = Self.unary([operands[index]]) { value throws(Failure) in
                if case .date = value { try SQLType.timestamp.cast(value) } else { value }
            }
        }
        return changed
    }

    private func withTimesAsNumbers(_ expression: Expression) throws(SQLError) -> [Expression] {
        switch expression.kind {
        case .comparison, .between, .isIn:
            guard expression.operands.contains(where: isRecordTime) else {
                return expression.operands
            }
            return try expression.operands.map { operand throws(SQLError) in
                try Self.milliseconds(in: operand).map {
                    Expression(literal: .integer($0), at: operand.place)
                }
                    ?? operand
            }
        default: return expression.operands
        }
    }

    /// The time in a literal such as `'2024-05-01'` or `TIMESTAMP '2024-05-01'`; nil for another expression.
    static func milliseconds(in expression: Expression) throws(SQLError) -> Int64? {
        let isTyped = expression.kind == .cast(.timestamp) || expression.kind == .cast(.date)
        guard let value = (isTyped ? expression.operands[0] : expression).literal,
            value.double == nil, !value.isNull
        else { return nil }
        do throws(Failure) {
            return try (expression.kind == .cast(.date) ? SQLType.date.cast(value) : value)
                .instant()
        } catch {
            throw SQLError(error.reason, at: expression.place)
        }
    }

    private func combine(_ expression: Expression, _ operands: [Evaluate], asCondition: Bool)
        throws(SQLError) -> Evaluate
    {
        switch expression.kind {
        case .literal(let value): return { _ in value }
        case .column, .declared:
            throw SQLError("a column is not allowed here", at: expression.place)
        case .and, .or, .comparison, .between, .isIn:
            return logic(expression.kind, operands, asCondition: asCondition)
        case .negate: return Self.unary(operands) { value throws(Failure) in try value.negated() }
        case .not:
            return Self.unary(operands) { value throws(Failure) in
                value.isNull ? .null : .boolean(try !value.isTrue())
            }
        case .isNull: return Self.unary(operands) { .boolean($0.isNull) }
        case .cast(let type): return cast(to: type, expression, operands)
        case .coercion(let target): return try coercion(target, expression, operands)
        case .over: throw .misplacedWindowCall(at: expression.place)
        case .statistic(let statistic):
            throw .misplacedAggregate(statistic.title, at: expression.place)
        case .subquery(let query, _):
            guard let result = surroundings.subqueries[query] else {
                throw .unsupported("a subquery here", at: expression.place)
            }
            return result.evaluator(operands, work)
        case .member(let name):
            return Self.unary(operands, innerMember(name, expression.place).value)
        case .element: return element(expression, operands)
        case .isDistinct:
            return Self.binary(operands) { [rules] left, right throws(Failure) in
                .boolean(try rules.holds(left, .unequal, right) ?? (left.isNull != right.isNull))
            }
        case .arithmetic(let sign):
            return Self.binary(operands) { [rules] left, right throws(Failure) in
                try rules.apply(sign, left, right)
            }
        case .like: return try like(expression, operands)
        case .choice(let hasSubject): return choice(operands, hasSubject: hasSubject)
        case .concatenate where rules.isStrict: return try call("||", expression, operands)
        case .concatenate:
            return Self.all(operands) { values throws(Failure) in
                try Function.joined(values[...], separator: "")
            }
        case .array: return Self.all(operands) { .array($0) }
        case .map: return Self.all(operands, Self.map)
        case .structure(let names): return Self.structure(names, operands)
        case .call(let name), .typedCall(let name, _): return try call(name, expression, operands)
        case .typedArithmetic(_, .string) where rules.isStrict:
            return Self.binary(operands, Expression.Arithmetic.add.apply)
        case .typedArithmetic(let arithmetic, let type):
            return Self.binary(operands) { left, right throws(Failure) in
                try arithmetic.apply(left, right, as: type)
            }
        case .convert(let source, let target):
            let convert = try source.conversion(to: target, at: expression.place)
            return orNull(Self.unary(operands, convert), at: expression.place)
        case .orNull: return orNull(operands[0], at: expression.place)
        }
    }

    // MARK: Shapes

    private static func unary(
        _ operands: [Evaluate], _ body: @escaping (SQLValue) throws(Failure) -> SQLValue
    ) -> Evaluate {
        let operand = operands[0]
        return { row throws(Failure) in try body(operand(row)) }
    }

    private static func binary(
        _ operands: [Evaluate], _ body: @escaping (SQLValue, SQLValue) throws(Failure) -> SQLValue
    ) -> Evaluate {
        let (left, right) = (operands[0], operands[1])
        return { row throws(Failure) in try body(left(row), right(row)) }
    }

    static func all(_ operands: [Evaluate], _ body: @escaping Function.Body) -> Evaluate {
        { row throws(Failure) in
            var (values, bytes) = ([SQLValue](), 0)
            values.reserveCapacity(operands.count)
            for operand in operands {
                values.append(try operand(row))
                if operands.count > 1 { bytes += values[values.count - 1].weight }
                if bytes > 2 * SQLValue.longestText {
                    throw Failure("the operands have more than 32 MiB")
                }
            }
            return try body(values)
        }
    }

    private func orNull(_ evaluate: @escaping Evaluate, at place: TextPlace) -> Evaluate {
        if rules.isStrict { return evaluate }
        return { [partFailed] row throws(Failure) in
            do throws(Failure) { return try evaluate(row) } catch {
                if error.endsQuery { throw error }
                try partFailed(error, place)
                return .null
            }
        }
    }

    // MARK: Operators

    private func cast(to type: SQLType, _ node: Expression, _ operands: [Evaluate]) -> Evaluate {
        guard type == .timestamp || rules.isStrict && type.isCastAsCoercion else {
            return Self.unary(operands, type.cast)
        }
        return Self.unary(operands, conversion(.type(type), of: node.operands[0]))
    }

    /// A literal is read once, so a mistake in it is an error.
    private func coercion(_ target: Coercion, _ expression: Expression, _ operands: [Evaluate])
        throws(SQLError) -> Evaluate
    {
        guard let literal = expression.operands[0].literal else {
            return Self.unary(operands, conversion(target, of: expression.operands[0]))
        }
        do throws(Failure) {
            return { [value = try target.apply(literal)] _ in value }
        } catch {
            throw SQLError(error.reason, at: expression.place)
        }
    }

    /// A number of JSON is a double here. In PostgreSQL it is a NUMERIC, whose halves go away from zero.
    private func conversion(_ target: Coercion, of operand: Expression) -> SQLType.Conversion {
        guard rules.isUntyped, [.type(.int), .type(.bigint), .smallInteger].contains(target),
            operand.readsColumn,
            ![.cast(.double), .coercion(.type(.double))].contains(operand.kind)
        else { return target.apply }
        return { value throws(Failure) in
            guard case .double(let number) = value else { return try target.apply(value) }
            return try target.apply(.double(number.rounded()))
        }
    }

    /// `list[0]` is null. It is reported, because it can never be anything else.
    private func element(_ expression: Expression, _ operands: [Evaluate]) -> Evaluate {
        let (isZero, place) = (expression.operands[1].literal == 0, expression.place)
        return Self.binary(operands) { [partFailed] whole, index throws(Failure) in
            if isZero, case .array = whole {
                try? partFailed(Failure("arrays count from 1"), place)
            }
            return try whole.element(index)
        }
    }

    private func like(_ expression: Expression, _ operands: [Evaluate]) throws(SQLError)
        -> Evaluate
    {
        let written = expression.operands.dropFirst(2).first
        let escape = written?.literal?.string?.unicodeScalars
        if let written, escape?.count != 1 {
            throw SQLError("ESCAPE takes one character in quotes", at: written.place)
        }
        let sign: Unicode.Scalar? = escape?.first ?? (rules.isStrict ? "\\" : nil)
        let patterns = LastResult { [work] text throws(Failure) in
            try work.take(steps: 32 * text.utf8.count)
            return try LikePattern(text, escape: sign)
        }
        return Self.binary(operands) { [work] value, pattern throws(Failure) in
            if value.isNull || pattern.isNull { return .null }
            let text = try value.text()
            try work.search(value, for: pattern)
            return .boolean(try patterns.value(for: pattern).matches(text))
        }
    }

    private func choice(_ operands: [Evaluate], hasSubject: Bool) -> Evaluate {
        { [rules] row throws(Failure) in
            let subject = hasSubject ? try operands[0](row) : .null
            for index in stride(from: hasSubject ? 1 : 0, to: operands.count - 1, by: 2) {
                let condition = try operands[index](row)
                let holds =
                    hasSubject
                    ? try rules.holds(subject, .equal, condition) == true
                    : try condition.isTrue()
                if holds { return try operands[index + 1](row) }
            }
            return try operands[operands.count - 1](row)
        }
    }

    private static func map(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        var members: [SQLMember] = []
        for index in stride(from: 0, to: values.count, by: 2) {
            let name = try values[index].text()
            members.removeAll { $0.name.exact == name.exact }
            members.append(SQLMember(name, values[index + 1]))
        }
        return .object(members)
    }

    /// Of two members with one name, the later is kept.
    private static func structure(_ names: [Name], _ operands: [Evaluate]) -> Evaluate {
        let kept = Dictionary(zip(names.map(\.text), names.indices)) { $1 }.values.sorted()
        return all(operands) { values in
            .object(kept.map { SQLMember(names[$0].text.text, values[$0]) })
        }
    }
}

extension Expression {
    /// Whether it is neither a literal nor a column.
    var isComputed: Bool {
        switch kind {
        case .literal, .column, .declared: false
        default: true
        }
    }

    var readsColumn: Bool { first { $0.columnName != nil } != nil }
}

extension SQLType {
    /// Whether CAST and `::` differ for this type in ksqlDB's dialect. In PostgreSQL's, CAST does what `::` does.
    var isCastAsCoercion: Bool { [.int, .bigint, .boolean, .string].contains(self) }
}
