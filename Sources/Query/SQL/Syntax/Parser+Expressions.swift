internal import ApusPrimitives

/// The functions are small, because each level of an expression keeps several of them on the stack.
extension Parser {
    /// How tightly an operator binds.
    enum Strength: Comparable { case or, and, not, comparison, concatenation, sum, product, sign }

    /// Unoptimised, each level takes 12 KiB of stack, and a Mac's tasks have 512 KiB.
    private static let mostNesting = 32
    private static let strengths: [String: Strength] = [
        "OR": .or, "AND": .and, "=": .comparison, "==": .comparison, "<>": .comparison,
        "!=": .comparison, "<": .comparison, "<=": .comparison, ">": .comparison, ">=": .comparison,
        "IS": .comparison, "NOT": .comparison, "IN": .comparison, "BETWEEN": .comparison,
        "LIKE": .comparison, "ILIKE": .comparison, "||": .concatenation, "+": .sum, "-": .sum,
        "*": .product, "/": .product, "%": .product,
    ]

    /// Reads operators that bind more tightly than `floor`, or all of them.
    mutating func expression(above floor: Strength? = nil) throws(SQLError) -> Expression {
        guard depth < Self.mostNesting else {
            throw SQLError(
                "parentheses, calls and operators may lie at most \(Self.mostNesting) deep",
                at: next.place)
        }
        depth += 1
        defer { depth -= 1 }
        var left = try operand()
        while let strength = Self.strengths[next.keyword], floor.map({ strength > $0 }) ?? true {
            left = strength == .comparison ? try predicate(left) : try operation(left, strength)
        }
        return left
    }

    private mutating func operation(_ left: Expression, _ strength: Strength) throws(SQLError)
        -> Expression
    {
        let sign = advance()
        var operands = [left, try expression(above: strength)]
        if let arithmetic = Expression.Arithmetic(rawValue: sign.keyword) {
            return try Expression(.arithmetic(arithmetic), operands, at: sign.place)
        }
        // One node, so that a long list of conditions is not deep.
        while take(sign.keyword) { operands.append(try expression(above: strength)) }
        let kind: Expression.Kind = strength == .or ? .or : strength == .and ? .and : .concatenate
        return try Expression(kind, operands, at: sign.place)
    }

    private mutating func predicate(_ left: Expression) throws(SQLError) -> Expression {
        let place = next.place
        let isTest = take("IS")
        let isNegated = take("NOT")
        let (kind, others) = isTest ? try test() : try comparison(isNegated: isNegated)
        let result = try Expression(kind, [left] + others, at: place)
        return isNegated ? try Expression(.not, [result], at: place) : result
    }

    private mutating func test() throws(SQLError) -> (Expression.Kind, [Expression]) {
        if take("NULL") { return (.isNull, []) }
        if take("DISTINCT", "FROM") { return (.isDistinct, [try expression(above: .comparison)]) }
        throw expected("NULL or DISTINCT FROM", among: ["NULL"])
    }

    private mutating func comparison(isNegated: Bool) throws(SQLError) -> (
        Expression.Kind, [Expression]
    ) {
        if take("IN") {
            try expect("(")
            return (.isIn, try operands(until: ")", mayBeEmpty: false))
        }
        let sign = next
        let symbol = ["!=": "<>", "==": "="][sign.keyword] ?? sign.keyword
        let comparison = isNegated ? nil : Expression.Comparison(rawValue: symbol)
        guard comparison != nil || symbol == "BETWEEN" || symbol == "LIKE" else {
            throw symbol == "ILIKE"
                ? .unsupported("ILIKE", at: sign.place, "use LCASE(…) LIKE")
                : expected("IN, BETWEEN or LIKE")
        }
        advance()
        var operands = [try expression(above: .comparison)]
        if let comparison { return (.comparison(comparison), operands) }
        if symbol == "BETWEEN" { try expect("AND") }
        if symbol == "BETWEEN" || take("ESCAPE") {
            operands.append(try expression(above: .comparison))
        }
        return (symbol == "LIKE" ? .like : .between, operands)
    }

    private mutating func operands(until end: String, mayBeEmpty: Bool = true) throws(SQLError)
        -> [Expression]
    {
        if mayBeEmpty, take(end) { return [] }
        var operands: [Expression] = []
        repeat { operands.append(try expression()) } while take(",")
        try expect(end)
        return operands
    }

    // MARK: Operands

    private mutating func operand() throws(SQLError) -> Expression {
        let place = next.place
        if take("NOT") { return try Expression(.not, [try expression(above: .not)], at: place) }
        if take("+") { return try expression(above: .sign) }
        if take("-") {
            if next.kind == .number { return try number(sign: "-", at: place) }
            return try Expression(.negate, [try expression(above: .sign)], at: place)
        }
        var value = try primary()
        while ["->", ".", "[", "::"].contains(next.keyword) { value = try part(of: value) }
        return value
    }

    private mutating func part(of whole: Expression) throws(SQLError) -> Expression {
        let sign = advance()
        if sign.keyword == "::" { throw .unsupported("::", at: sign.place, "use CAST(… AS type)") }
        if sign.keyword == "[" {
            let index = try expression()
            try expect("]")
            return try Expression(.element, [whole, index], at: sign.place)
        }
        if sign.keyword == "->", next.keyword == "*" {
            throw .unsupported("->*", at: sign.place, "name each member")
        }
        if sign.keyword == "->", next.keyword == ">" || next.kind == .string {
            throw SQLError(
                "a member is written a->b, with one > and no single quotes", at: sign.place)
        }
        let name = try name("the name of a member", mayBeReserved: true)
        if sign.keyword == ".", let qualifier = whole.bareName {
            return try Expression(.column(qualifier: qualifier, name: name), at: whole.place)
        }
        return try Expression(.member(name), [whole], at: sign.place)
    }

    /// Looks for `x =>` and `(x, y) =>`.
    private func refuseLambda() throws(SQLError) {
        var last = next.keyword == "(" ? 2 : 0
        while (2..<8).contains(last), peek(last).keyword == "," { last += 2 }
        if peek(last + 1).keyword == "=>" { throw .unsupported("a lambda", at: next.place) }
    }

    private mutating func primary() throws(SQLError) -> Expression {
        try refuseLambda()
        if take("(") {
            let inner = try expression()
            try expect(")")
            return inner
        }
        if next.keyword == "CASE" { return try choice() }
        if next.keyword == "ARRAY", peek(1).keyword == "[" {
            let place = advance().place
            advance()
            return try Expression(.array, try operands(until: "]"), at: place)
        }
        guard next.kind == .word, isAtName, peek(1).keyword == "(" else { return try atom() }
        let function = advance()
        advance()
        switch function.keyword {
        case "CAST": return try cast(at: function.place)
        case "EXTRACT": throw .unsupported("EXTRACT", at: function.place, "use FORMAT_TIMESTAMP")
        case "STRUCT", "MAP": return try entries(of: function)
        default: return try call(function)
        }
    }

    private mutating func atom() throws(SQLError) -> Expression {
        let token = next
        if token.kind == .number { return try number(sign: "", at: token.place) }
        if peek(1).kind == .string, let type = Self.types[token.keyword] {
            advance()
            return try Expression(.cast(type), [try atom()], at: token.place)
        }
        if token.keyword == "INTERVAL", [.string, .number].contains(peek(1).kind) {
            throw .unsupported("INTERVAL", at: token.place, "times are numbers of milliseconds")
        }
        if isAtName {
            return try Expression(.column(qualifier: nil, name: name()), at: token.place)
        }
        let constants: [String: SQLValue] = ["NULL": .null, "TRUE": true, "FALSE": false]
        let value =
            token.kind == .string
            ? .string(token.text)
            : token.keyword == "?" ? parameters.popFirst() : constants[token.keyword]
        guard let value else { throw notAnExpression(token) }
        advance()
        return Expression(literal: value, at: token.place, isParameter: token.keyword == "?")
    }

    private func notAnExpression(_ token: Token) -> SQLError {
        if token.keyword == "SELECT" { return .unsupported("a subquery", at: token.place) }
        if token.keyword == "?" { return SQLError("this ? has no parameter", at: token.place) }
        guard token.kind == .word else { return expected("an expression") }
        let advice = peek(-1).keyword == "," ? "remove the comma, or " : ""
        return SQLError(
            "an expression is expected before \(token.text); \(advice)for a column of that name, write "
                + "`\(token.text)`", at: token.place)
    }

    /// A number with a point is a decimal, and one with an exponent is a double.
    private mutating func number(sign: String, at place: TextPlace) throws(SQLError) -> Expression {
        let text = sign + advance().text
        let value: SQLValue? =
            text.contains { $0 == "e" || $0 == "E" }
            ? Double(text).flatMap { $0.isFinite ? .double($0) : nil }
            : Int64(text).map(SQLValue.integer) ?? SQLDecimal(text).map(SQLValue.decimal)
        guard let value else { throw SQLError("this number is too large or too long", at: place) }
        return Expression(literal: value, at: place)
    }

    private mutating func choice() throws(SQLError) -> Expression {
        let place = advance().place
        var operands = next.keyword == "WHEN" ? [] : [try expression()]
        let hasSubject = !operands.isEmpty
        repeat {
            for keyword in ["WHEN", "THEN"] {
                try expect(keyword)
                operands.append(try expression())
            }
        } while next.keyword == "WHEN"
        operands.append(take("ELSE") ? try expression() : Expression(literal: .null, at: place))
        try expect("END")
        return try Expression(.choice(hasSubject: hasSubject), operands, at: place)
    }

    private mutating func cast(at place: TextPlace) throws(SQLError) -> Expression {
        let value = try expression()
        try expect("AS")
        let type = try type()
        try expect(")")
        return try Expression(.cast(type), [value], at: place)
    }

    /// The rest of `STRUCT(name := value, …)` or `MAP(key := value, …)`.
    private mutating func entries(of function: Token) throws(SQLError) -> Expression {
        var (operands, names) = ([Expression](), [Name]())
        let isMap = function.keyword == "MAP"
        while !take(")") {
            if !operands.isEmpty { try expect(",") }
            if isMap {
                operands.append(try expression())
            } else {
                names.append(try name(mayBeReserved: true))
            }
            try expect(":=")
            operands.append(try expression())
        }
        return try Expression(isMap ? .map : .structure(names), operands, at: function.place)
    }

    /// The rest of a call. `COUNT(*)` has no operand.
    private mutating func call(_ function: Token) throws(SQLError) -> Expression {
        var name = function.keyword.isEmpty ? function.text : function.keyword
        if take("DISTINCT") {
            guard name == "COUNT" else {
                throw .unsupported("\(name)(DISTINCT …)", at: function.place)
            }
            name = "COUNT_DISTINCT"
        }
        let operands = name == "COUNT" && take("*", ")") ? [] : try operands(until: ")")
        if next.keyword == "FILTER", peek(1).keyword == "(" {
            throw .unsupported(
                "FILTER", at: next.place, "put CASE WHEN … THEN … END inside the aggregate")
        }
        if next.keyword == "OVER" { throw .unsupported("OVER", at: next.place) }
        return try Expression(.call(name), operands, at: function.place)
    }
}
