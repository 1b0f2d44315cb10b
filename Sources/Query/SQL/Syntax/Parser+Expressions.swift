internal import ApusPrimitives

/// The functions are small, because each level of an expression keeps several of them on the stack.
extension Parser {
    /// How tightly an operator binds.
    enum Strength: Comparable {
        case or, and, not, comparison, concatenation, sum, product, power, zone, sign
    }

    /// Unoptimised, each level takes 12 KiB of stack, and a Mac's tasks have 512 KiB.
    private static let mostNesting = 32
    private static let strengths: [String: Strength] = [
        "OR": .or, "AND": .and, "=": .comparison, "==": .comparison, "<>": .comparison,
        "!=": .comparison, "<": .comparison, "<=": .comparison, ">": .comparison, ">=": .comparison,
        "IS": .comparison, "NOT": .comparison, "IN": .comparison, "BETWEEN": .comparison,
        "LIKE": .comparison, "ILIKE": .comparison, "||": .concatenation, "+": .sum, "-": .sum,
        "~": .comparison, "~*": .comparison, "!~": .comparison, "!~*": .comparison,
        "*": .product, "/": .product, "%": .product,
    ]

    /// Reads operators that bind more tightly than `floor`, or all of them.
    mutating func expression(above floor: Strength? = nil) throws(SQLError) -> Expression {
        try requireRoomToNest()
        depth += 1
        defer { depth -= 1 }
        var left = try operand()
        while let strength = self.strength(after: left), floor.map({ strength > $0 }) ?? true {
            left = try continuation(of: left, strength)
        }
        return left
    }

    private func strength(after left: Expression) -> Strength? {
        // A query without FROM can end with one of these words as an alias.
        if next.keyword == "ISNULL" || next.keyword == "NOTNULL", !left.readsColumn { return nil }
        return furtherOperator?.strength ?? Self.strengths[next.keyword]
    }

    private mutating func continuation(of left: Expression, _ strength: Strength) throws(SQLError)
        -> Expression
    {
        if furtherOperator != nil { return try furtherOperation(left) }
        return strength == .comparison ? try predicate(left) : try operation(left, strength)
    }

    func requireRoomToNest() throws(SQLError) {
        guard depth >= Self.mostNesting else { return }
        throw SQLError(
            "parentheses, calls and operators may lie at most \(Self.mostNesting) deep",
            at: next.place)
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
        let result =
            isTest ? try test(left, at: place) : try relation(left, isNegated: isNegated, at: place)
        return isNegated ? try Expression(.not, [result], at: place) : result
    }

    private mutating func test(_ left: Expression, at place: TextPlace) throws(SQLError)
        -> Expression
    {
        if take("NULL") { return try Self.comparing(.isNull, [left], at: place) }
        if take("DISTINCT", "FROM") {
            return try Expression(.isDistinct, [left, expression(above: .comparison)], at: place)
        }
        guard next.keyword == "TRUE" || next.keyword == "FALSE" else {
            throw expected("NULL, TRUE, FALSE or DISTINCT FROM", among: ["NULL"])
        }
        let condition = advance().keyword == "TRUE" ? left : try Expression(.not, [left], at: place)
        let results = [true, false].map { Expression(literal: .boolean($0), at: place) }
        return try Expression(.choice(hasSubject: false), [condition] + results, at: place)
    }

    private mutating func relation(_ left: Expression, isNegated: Bool, at place: TextPlace)
        throws(SQLError) -> Expression
    {
        if next.keyword == "SIMILAR" { return try similarity(left) }
        if take("ILIKE") {
            if isAtQuantifier { return try quantified(left, "ILIKE", isNegated: isNegated) }
            return try likeInAnyCase(left, at: place)
        }
        if !isNegated, next.keyword.contains("~") { return try match(left) }
        let result = try comparison(left, isNegated: isNegated, at: place)
        if left.form == .row || result.kind == .or { try countRepetition(result) }
        return result
    }

    /// Unlike LIKE, it has a backslash as its escape character by default.
    private mutating func likeInAnyCase(_ left: Expression, at place: TextPlace) throws(SQLError)
        -> Expression
    {
        var operands = try [left, expression(above: .comparison)].map { text throws(SQLError) in
            guard let written = text.literal?.string else {
                return try Expression(.call("LOWER"), [text], at: place)
            }
            return Expression(literal: .string(written.lowercased()), at: place)
        }
        let escape = take("ESCAPE") ? try expression(above: .comparison).literal?.string : "\\"
        operands.append(Expression(literal: .string(escape?.lowercased() ?? ""), at: place))
        return try Expression(.like, operands, at: place)
    }

    /// `~`, `~*`, `!~` or `!~*`, and the pattern.
    private mutating func match(_ left: Expression) throws(SQLError) -> Expression {
        let sign = advance()
        let flags = Expression(literal: sign.keyword.hasSuffix("*") ? "i" : "", at: sign.place)
        let call = try Expression(
            .call("REGEXP_LIKE"), [left, expression(above: .comparison), flags], at: sign.place)
        return sign.keyword.hasPrefix("!") ? try Expression(.not, [call], at: sign.place) : call
    }

    private mutating func comparison(_ left: Expression, isNegated: Bool, at place: TextPlace)
        throws(SQLError) -> Expression
    {
        if take("IN") {
            if isAtSubquery { return try membership(left, isNegated: isNegated, at: place) }
            try expect("(")
            return try Self.comparing(
                .isIn, [left] + operands(until: ")", mayBeEmpty: false), at: place)
        }
        let symbol = ["!=": "<>", "==": "="][next.keyword] ?? next.keyword
        let comparison = isNegated ? nil : Expression.Comparison(rawValue: symbol)
        guard comparison != nil || symbol == "BETWEEN" || symbol == "LIKE" else {
            throw expected("IN, BETWEEN, LIKE or ILIKE")
        }
        advance()
        if symbol != "BETWEEN", isAtQuantifier {
            return try quantified(left, symbol, isNegated: isNegated)
        }
        let isSymmetric = symbol == "BETWEEN" && isAtSymmetric && take("SYMMETRIC")
        var operands = [left, try expression(above: .comparison)]
        if let comparison {
            return try Self.comparing(.comparison(comparison), operands, at: place)
        }
        if symbol == "BETWEEN" { try expect("AND") }
        if symbol == "BETWEEN" || take("ESCAPE") {
            operands.append(try expression(above: .comparison))
        }
        let result = try Self.comparing(symbol == "LIKE" ? .like : .between, operands, at: place)
        return isSymmetric ? try Self.inEitherOrder(result) : result
    }

    private static func inEitherOrder(_ between: Expression) throws(SQLError) -> Expression {
        let mirrored = try Expression(
            .between, [0, 2, 1].map { between.operands[$0] }, at: between.place)
        return try Expression(.or, [between, mirrored], at: between.place)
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
            if next.kind == .number, peek(1).keyword != "::" {
                return try number(sign: "-", at: place)
            }
            return try Expression(.negate, [try expression(above: .sign)], at: place)
        }
        var value = try primary()
        while ["->", "->>", ".", "[", "::"].contains(next.keyword) { value = try part(of: value) }
        return value
    }

    private mutating func part(of whole: Expression) throws(SQLError) -> Expression {
        let sign = advance()
        if sign.keyword == "::" {
            guard let target = try coercion() else { return try whole.asJSON() }
            return try Expression(.coercion(target), [whole.asOperand(of: target)], at: sign.place)
        }
        if sign.keyword == "[" {
            let index = try expression()
            if next.keyword == ":" { throw .unsupported("[from:to]", at: next.place, "use SLICE") }
            try expect("]")
            return try Expression(.element, [whole, index], at: sign.place)
        }
        if sign.keyword == "->", next.keyword == "*" {
            throw .unsupported("->*", at: sign.place, "name each member")
        }
        let isKey = [.string, .number].contains(next.kind) || ["-", "?"].contains(next.keyword)
        if sign.keyword == "->>" || sign.keyword == "->" && isKey {
            guard isKey else { throw expected("a name in single quotes, or an index,") }
            let isNegative = next.keyword == "-" && peek(1).kind == .number && take("-")
            let key = isNegative ? try number(sign: "-", at: sign.place) : try atom()
            return try Expression(.call(sign.keyword), [whole, key], at: sign.place)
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
        if isAtSubquery { return try subquery(as: .value) }
        if take("(") {
            let place = next.place
            let parts = try operands(until: ")", mayBeEmpty: false)
            return parts.count == 1 ? parts[0] : try Expression(row: parts, at: place)
        }
        if next.keyword == "CASE" { return try choice() }
        if next.keyword == "ARRAY", peek(1).keyword == "[" {
            let place = advance().place
            advance()
            return try Expression(.array, try operands(until: "]"), at: place)
        }
        let isFunction = isAtName || next.keyword == "LEFT" || next.keyword == "RIGHT"
        guard next.kind == .word, isFunction, peek(1).keyword == "(" else { return try atom() }
        let function = advance()
        if function.keyword == "EXISTS" { return try subquery(as: .existence) }
        if isAtSubquery, function.keyword == "ARRAY" {
            throw .unsupported("ARRAY of a subquery", at: function.place, "use IN or ARRAY_AGG")
        }
        advance()
        switch function.keyword {
        case "CAST": return try cast(at: function.place)
        case "EXTRACT": return try extraction(at: function.place)
        case "POSITION": return try position(at: function.place)
        case "STRUCT", "MAP": return try entries(of: function)
        case "MAKE_INTERVAL": return try intervalOfParts(at: function.place)
        case "OVERLAY": throw .unsupported("OVERLAY", at: function.place, "use LEFT and SUBSTR")
        default:
            if function.keyword == "TRIM", let call = try trimming(at: function.place) {
                return call
            }
            return try Self.resolved(call(function))
        }
    }

    /// Some names stand for another function if they have more arguments.
    private static func resolved(_ call: Expression) throws(SQLError) -> Expression {
        let name: String
        switch (call.kind, call.operands.count) {
        case (.call("DATE_TRUNC"), 3): name = "DATE_TRUNC in a zone"
        case (.call("TO_TIMESTAMP"), 2): name = "TO_TIMESTAMP with a pattern"
        case (.call("TRIM"), 2): name = "BTRIM"
        case (.call("ROW"), 1...): return try Expression(row: call.operands, at: call.place)
        default: return try call.resolvingJSONCall()
        }
        return try Expression(.call(name), call.operands, at: call.place)
    }

    private mutating func subquery(as use: Subquery.Use) throws(SQLError) -> Expression {
        let place = next.place
        return try Expression(.subquery(subquery(), use), at: place)
    }

    /// `INTERVAL '2 hours'`, `INTERVAL '2' HOUR` or `INTERVAL 2 HOURS`.
    private mutating func interval() throws(SQLError) -> Expression {
        let place = advance().place
        var text = advance().text
        if Double(text) != nil, next.kind == .word, Interval.isUnit(next.text) {
            text += " " + advance().text
        }
        return try Expression(
            .coercion(.interval), [Expression(literal: .string(text), at: place)], at: place)
    }

    private mutating func atom() throws(SQLError) -> Expression {
        let token = next
        if token.kind == .number { return try number(sign: "", at: token.place) }
        if peek(1).kind == .string, let type = Self.types[token.keyword] {
            advance()
            return try Expression(.cast(type), [try atom()], at: token.place)
        }
        if token.keyword == "INTERVAL", [.string, .number].contains(peek(1).kind) {
            return try interval()
        }
        if peek(1).kind == .string && take("TIMESTAMPTZ")
            || take("TIMESTAMP", "WITH", "TIME", "ZONE")
        {
            var instant = try Expression(.cast(.timestamp), [try atom()], at: token.place)
            instant.form = .instant
            return instant
        }
        if peek(1).kind == .string, take("JSONB") || take("JSON") { return try atom().asJSON() }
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
        if token.keyword == "SELECT" {
            return SQLError("a subquery needs its own parentheses", at: token.place)
        }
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
}
