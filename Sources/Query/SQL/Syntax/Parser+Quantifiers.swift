internal import ApusPrimitives

/// Comparisons with several values at once: ANY, ALL, and rows in parentheses.
extension Parser {
    var isAtQuantifier: Bool {
        ["ANY", "SOME", "ALL"].contains(next.keyword) && peek(1).keyword == "("
    }

    /// `ANY (…)` or `ALL (…)` after an operator.
    ///
    /// - Parameter isNegated: whether the caller puts NOT around the result. `NOT LIKE ANY` is `NOT (LIKE ALL)`.
    mutating func quantified(_ left: Expression, _ sign: String, isNegated: Bool = false)
        throws(SQLError) -> Expression
    {
        let place = next.place
        let needsAll = (advance().keyword == "ALL") != isNegated
        let isQuery = isAtSubquery
        if isQuery, sign == (needsAll ? "<>" : "=") {
            let found = try membership(left, isNegated: needsAll, at: place)
            return needsAll ? try Expression(.not, [found], at: place) : found
        }
        let list: Expression
        if isQuery {
            list = try subquery(columns: 1, as: .value) { columns throws(SQLError) in
                try Expression(.statistic(Statistic(measure: .array)), columns, at: place)
            }
        } else {
            try expect("(")
            list = try expression().asArray(readsNumbers: !sign.hasSuffix("LIKE"))
            try expect(")")
        }
        let constants = [.string(sign), .boolean(needsAll), SQLValue.boolean(isQuery)]
        return try Expression(
            .call("ANY or ALL"),
            [left, list] + constants.map { Expression(literal: $0, at: place) },
            at: place)
    }

    /// The subquery after IN.
    mutating func membership(_ left: Expression, isNegated: Bool, at place: TextPlace)
        throws(SQLError) -> Expression
    {
        guard left.form == .row else {
            return try Expression(.subquery(subquery(), .membership), [left], at: place)
        }
        if isNegated {
            throw .unsupported("a row before NOT IN (query)", at: place, "use NOT EXISTS")
        }
        let rows = try subquery(columns: left.operands.count, as: .membership) {
            columns throws(SQLError) in try Expression(row: columns, at: place)
        }
        // Structs with nulls can be equal, but rows with nulls cannot.
        let known = try left.operands.map { part throws(SQLError) in
            try Expression(.not, [Expression(.isNull, [part], at: place)], at: place)
        }
        return try Expression(
            rows.kind, [left.onlyIf(Expression(.and, known, at: place))], at: place)
    }

    /// Reads a subquery, and puts another around it that selects one expression of its columns.
    private mutating func subquery(
        columns count: Int, as use: Subquery.Use,
        _ item: ([Expression]) throws(SQLError) -> Expression
    ) throws(SQLError) -> Expression {
        let place = next.place
        subqueryCount += 1
        var inner = try subquery().select
        var columns: [Expression] = []
        for index in inner.items.indices {
            guard case .expression(let value, let alias) = inner.items[index] else { break }
            let name = alias ?? Name("compared_\(index + 1)")
            inner.items[index] = .expression(value, alias: name)
            columns.append(try Expression(.column(qualifier: nil, name: name), at: place))
        }
        guard columns.count == count, inner.items.count == count else {
            throw SQLError("this subquery must name \(count.counted("column"))", at: place)
        }
        var outer = Select(place: place)
        outer.items = [.expression(try item(columns), alias: nil)]
        outer.source = Select.Source(
            topic: Name("subquery_\(subqueryCount)"), place: place, query: Subquery(inner))
        return try Expression(.subquery(Subquery(outer), use), at: place)
    }

    /// `BETWEEN SYMMETRIC` takes its bounds in either order. A column may have that name too.
    var isAtSymmetric: Bool {
        guard next.keyword == "SYMMETRIC" else { return false }
        let follower = peek(1)
        return follower.kind != .symbol && !Self.reserved.contains(follower.keyword)
            || ["(", "?"].contains(follower.keyword)
    }

    /// Call it for a form that repeats its operands, with which a short statement could make a huge tree.
    mutating func countRepetition(_ comparison: Expression) throws(SQLError) {
        repeatedBulk += comparison.bulk
        guard repeatedBulk > 300_000 else { return }
        throw SQLError("the statement's comparisons are too large", at: comparison.place)
    }

    /// A comparison, IN with a list, or IS DISTINCT FROM. Rows are compared part by part, and JSON as JSON.
    static func comparing(_ kind: Expression.Kind, _ operands: [Expression], at place: TextPlace)
        throws(SQLError) -> Expression
    {
        let hasRow = operands.contains { $0.form == .row }
        let hasJSON =
            operands.contains { $0.kind == .call(Expression.jsonLiteral) }
            || operands.contains { $0.kind == .call("->") }
                && operands.contains(where: \.isJSONText)
        guard hasRow || hasJSON else { return try Expression(kind, operands, at: place) }
        guard operands.count * operands[0].bulk <= 100_000 else {
            throw SQLError("this comparison is too large", at: place)
        }
        if kind == .isIn {
            let choices = try operands.dropFirst().map { other throws(SQLError) in
                try comparing(.comparison(.equal), [operands[0], other], at: place)
            }
            return try Expression(.or, choices, at: place)
        }
        guard case .comparison(let comparison) = kind else {
            if hasRow {
                throw .unsupported("this comparison of rows", at: place, "use = < > or IN")
            }
            return try Expression(kind, operands, at: place)
        }
        if hasRow { return try comparing(rows: operands[0], comparison, operands[1], at: place) }
        let sides = try operands.map { side throws(SQLError) in
            side.isJSONText ? try side.asJSON() : side
        }
        let sign = Expression(literal: .string(comparison.rawValue), at: place)
        return try Expression(.call("a comparison of JSON"), sides + [sign], at: place)
    }

    private static func comparing(
        rows left: Expression, _ comparison: Expression.Comparison, _ right: Expression,
        at place: TextPlace
    ) throws(SQLError) -> Expression {
        guard left.form == right.form, left.operands.count == right.operands.count,
            left.size + right.size <= 10_000
        else { throw SQLError("a row can be compared only with a row of its length", at: place) }
        func part(_ index: Int, _ sign: Expression.Comparison) throws(SQLError) -> Expression {
            try Expression(
                .comparison(sign), [left.operands[index], right.operands[index]], at: place)
        }
        let indices = left.operands.indices
        if comparison == .equal || comparison == .unequal {
            let parts = try indices.map { index throws(SQLError) in try part(index, comparison) }
            return try Expression(comparison == .equal ? .and : .or, parts, at: place)
        }
        let strict: Expression.Comparison =
            [.less, .atMost].contains(comparison) ? .less : .greater
        var result = try part(indices.upperBound - 1, comparison)
        for index in indices.dropLast().reversed() {
            let tie = try Expression(.and, [part(index, .equal), result], at: place)
            result = try Expression(.or, [part(index, strict), tie], at: place)
        }
        return result
    }
}

extension Expression {
    /// `(a, b)`, which is a struct with PostgreSQL's names for the members.
    init(row parts: [Expression], at place: TextPlace) throws(SQLError) {
        let names = parts.indices.map { Name("f\($0 + 1)", isQuoted: true) }
        try self.init(.structure(names), parts, at: place)
        form = .row
    }

    /// Its nodes, with long text as several, because each copy of a pattern or of JSON is parsed by itself.
    fileprivate var bulk: Int {
        operands.reduce(1 + (literal?.string?.utf8.count ?? 0) / 8) { $0 + $1.bulk }
    }
}
