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
    var watch: SurpriseWatch?

    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    func compile(_ expression: Expression, asCondition: Bool = false) throws(SQLError) -> Evaluate {
        if let found = try lookUp(expression) { return found }
        if let watched = try watchedCondition(expression, asCondition: asCondition) {
            return watched
        }
        try Self.requireKnown(expression)
        let operands = watching(try compileOperands(of: expression), of: expression)
        let evaluate =
            if let watched = watchedDivision(expression, operands) { watched } else {
                try combine(expression, operands)
            }
        return expression.kind.isCharged ? work.charging(evaluate) : evaluate
    }

    func compileOperands(of expression: Expression) throws(SQLError) -> [Evaluate] {
        let inner = forOperands(of: expression)
        var operands: [Evaluate] = []
        for (index, operand) in try withTimesAsNumbers(expression).enumerated() {
            operands.append(
                try inner.compile(operand, asCondition: expression.hasCondition(at: index)))
        }
        guard let cost = expression.readingCost else {
            return withDatesAsTimes(operands, of: expression)
        }
        return withDatesAsTimes(operands.map { work.reading($0, cost: cost) }, of: expression)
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

    private func combine(_ expression: Expression, _ operands: [Evaluate]) throws(SQLError)
        -> Evaluate
    {
        switch expression.kind {
        case .literal(let value): return { _ in value }
        case .column, .declared:
            throw SQLError("a column is not allowed here", at: expression.place)
        case .and: return Self.decidedBy(false, operands)
        case .or: return Self.decidedBy(true, operands)
        case .negate: return Self.unary(operands) { value throws(Failure) in try value.negated() }
        case .not:
            return Self.unary(operands) { value throws(Failure) in
                value.isNull ? .null : .boolean(try !value.isTrue())
            }
        case .isNull: return Self.unary(operands) { .boolean($0.isNull) }
        case .cast(let type): return Self.unary(operands, type.cast)
        case .coercion(let target): return try Self.coercion(target, expression, operands)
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
            return Self.binary(operands) { left, right throws(Failure) in
                .boolean(left.isNull || right.isNull ? left != right : try left.compare(right) != 0)
            }
        case .arithmetic(let arithmetic): return Self.binary(operands, arithmetic.apply)
        case .comparison(let comparison):
            let (left, right) = (operands[0], operands[1])
            return { row throws(Failure) in .boolean(try comparison.holds(left(row), right(row))) }
        case .between: return Self.between(operands)
        case .isIn: return Self.isIn(operands)
        case .like: return try like(expression, operands)
        case .choice(let hasSubject): return Self.choice(operands, hasSubject: hasSubject)
        case .concatenate:
            return Self.all(operands) { values throws(Failure) in
                try Function.joined(values[...], separator: "")
            }
        case .array: return Self.all(operands) { .array($0) }
        case .map: return Self.all(operands, Self.map)
        case .structure(let names): return Self.structure(names, operands)
        case .call(let name), .typedCall(let name, _): return try call(name, expression, operands)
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
        { [partFailed] row throws(Failure) in
            do throws(Failure) { return try evaluate(row) } catch {
                if error.endsQuery { throw error }
                try partFailed(error, place)
                return .null
            }
        }
    }

    // MARK: Operators

    /// AND and OR, which stop at the first operand that decides. Null counts as false.
    private static func decidedBy(_ decisive: Bool, _ operands: [Evaluate]) -> Evaluate {
        { row throws(Failure) in
            for operand in operands where try operand(row).isTrue() == decisive {
                return .boolean(decisive)
            }
            return .boolean(!decisive)
        }
    }

    private static func between(_ operands: [Evaluate]) -> Evaluate {
        { row throws(Failure) in
            let value = try operands[0](row)
            guard try Expression.Comparison.atLeast.holds(value, operands[1](row)) else {
                return false
            }
            return .boolean(try Expression.Comparison.atMost.holds(value, operands[2](row)))
        }
    }

    private static func isIn(_ operands: [Evaluate]) -> Evaluate {
        { row throws(Failure) in
            let value = try operands[0](row)
            for other in operands.dropFirst()
            where try Expression.Comparison.equal.holds(value, other(row)) {
                return true
            }
            return false
        }
    }

    /// A literal is read once, so a mistake in it is an error.
    private static func coercion(
        _ target: Coercion, _ expression: Expression, _ operands: [Evaluate]
    )
        throws(SQLError) -> Evaluate
    {
        guard let literal = expression.operands[0].literal else {
            return unary(operands, target.apply)
        }
        do throws(Failure) {
            return { [value = try target.apply(literal)] _ in value }
        } catch {
            throw SQLError(error.reason, at: expression.place)
        }
    }

    /// `list[0]` is null, as in ksqlDB. It is reported, because it can never be anything else.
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
        let patterns = LastResult { [work] text throws(Failure) in
            try work.take(steps: 32 * text.utf8.count)
            return try LikePattern(text, escape: escape?.first)
        }
        let check = backslashCheck(ofLike: expression)
        return Self.binary(operands) { [work] value, pattern throws(Failure) in
            if value.isNull || pattern.isNull { return .null }
            let text = try value.text()
            try work.search(value, for: pattern)
            let matches = try patterns.value(for: pattern).matches(text)
            check?(text, matches)
            return .boolean(matches)
        }
    }

    private static func choice(_ operands: [Evaluate], hasSubject: Bool) -> Evaluate {
        { row throws(Failure) in
            let subject = hasSubject ? try operands[0](row) : .null
            for index in stride(from: hasSubject ? 1 : 0, to: operands.count - 1, by: 2) {
                let condition = try operands[index](row)
                let holds =
                    hasSubject
                    ? try Expression.Comparison.equal.holds(subject, condition)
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

    /// Whether it treats null as false in the operand at this index.
    func hasCondition(at index: Int) -> Bool {
        switch kind {
        case .and, .or: true
        case .choice(hasSubject: false): index.isMultiple(of: 2) && index < operands.count - 1
        case .call("COALESCE"), .call("IFNULL"):
            index == 0 && operands.dropFirst().first?.literal == false
        default: false
        }
    }
}
