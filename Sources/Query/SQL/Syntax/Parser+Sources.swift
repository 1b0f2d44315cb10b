internal import ApusPrimitives

/// FROM: its sources and their joins.
extension Parser {
    mutating func sources(of select: inout Select) throws(SQLError) {
        select.source = try source()
        var hasComma = false
        while true {
            let place = next.place
            guard select.joins.count < 1000 else {
                throw SQLError("a clause may list at most 1000 items", at: place)
            }
            if take(",") {
                hasComma = true
                select.joins.append(Select.Join(crossing: try source()))
                continue
            }
            guard let join = try join(after: select.joins.last?.source ?? select.source) else {
                return
            }
            // A comma binds less tightly than JOIN, which shows only in these joins.
            if join.isRight, hasComma {
                throw .unsupported(
                    "a RIGHT or FULL JOIN after a comma", at: place, "put the join first")
            }
            select.joins.append(join)
        }
    }

    private mutating func source() throws(SQLError) -> Select.Source {
        let precedesCall = peek(1).kind == .word && peek(2).keyword == "("
        let isLateral =
            (peek(1).keyword == "(" || precedesCall && !Self.reserved.contains(peek(1).keyword))
            && take("LATERAL")
        let isTable = take("TABLE", "(")
        if !isTable, isAtName, peek(1).keyword == "(" { return try rowFunction() }
        var source = isTable ? try topic() : try topicOrQuery()
        if isTable { try expect(")") }
        source.isTable = isTable
        source.isLateral = isLateral
        source.alias = try alias()
        if isTable { source.isTopic = true }
        guard source.alias != nil, next.keyword == "(" else { return source }
        guard let query = source.query else {
            throw .unsupported(
                "a list of names for the columns of a stored source", at: next.place,
                "use AS in a subquery")
        }
        var select = query.select
        if query.isNamed {
            try countSubquery()
            select = Select(everythingOf: source)
        }
        select.columnNames = try columnNames()
        source.query = Subquery(select)
        return source
    }

    /// Names in parentheses, if they come next.
    mutating func columnNames() throws(SQLError) -> [Name] {
        guard take("(") else { return [] }
        let names = try list { parser throws(SQLError) in try parser.name() }
        try expect(")")
        return names
    }

    private mutating func topicOrQuery() throws(SQLError) -> Select.Source {
        guard next.keyword == "(" else {
            var source = try topic()
            if !source.isTopic { source.query = namedQuery(source.topic) }
            return source
        }
        let place = next.place
        let query = try subquery()
        return Select.Source(topic: Name("subquery_\(subqueryCount)"), place: place, query: query)
    }

    private mutating func rowFunction() throws(SQLError) -> Select.Source {
        let token = advance()
        guard let kind = RowFunction.kind(named: token.keyword) else {
            throw .unsupported(
                "\(token.shown) in FROM", at: token.place,
                "there are UNNEST, GENERATE_SERIES, JSONB_ARRAY_ELEMENTS, JSONB_EACH, "
                    + "JSONB_OBJECT_KEYS and REGEXP_SPLIT_TO_TABLE")
        }
        var source = Select.Source(topic: Name(token.keyword.lowercased()), place: token.place)
        source.function = RowFunction(calls: [], columns: [])
        try source.addCall(token.keyword, kind, enclosedExpressions())
        let hasOrdinality = take("WITH", "ORDINALITY")
        source.alias = try alias()
        let given = source.alias == nil ? [] : try columnNames()
        let count = source.function?.calls.count ?? 1
        var columns: [Name] =
            switch kind {
            case .entries: [Name("key"), Name("value")]
            case .elements: [Name("value")]
            case _ where count > 1: (1...count).map { Name("unnest_\($0)") }
            default: [source.alias ?? source.topic]
            }
        if columns.count == 1, given.isEmpty { source.function?.wholeName = source.alias }
        if hasOrdinality { columns.append(Name("ordinality")) }
        guard given.count <= columns.count else {
            throw SQLError(
                "\(token.keyword) has \(columns.count.counted("column")), and is given \(given.count) names",
                at: token.place)
        }
        source.function?.columns = given + columns.dropFirst(given.count)
        source.function?.hasOrdinality = hasOrdinality
        return source
    }

    private mutating func enclosedExpressions() throws(SQLError) -> [Expression] {
        try expect("(")
        let all = try list { parser throws(SQLError) in try parser.expression() }
        try expect(")")
        return all
    }

    /// `VALUES (…), …` as a query.
    mutating func values() throws(SQLError) -> Select {
        let place = advance().place
        let rows = try list { parser throws(SQLError) in try parser.enclosedExpressions() }
        let width = rows[0].count
        if let other = rows.first(where: { $0.count != width }) {
            throw SQLError("the rows of VALUES must have the same length", at: other[0].place)
        }
        var source = Select.Source(topic: Name("values"), place: place)
        source.arguments = Array(rows.joined())
        let call = RowFunction.Call(
            kind: .values(width: width), name: "VALUES", arguments: source.arguments.indices)
        source.function = RowFunction(
            calls: [call], columns: (1...width).map { Name("column\($0)") })
        var select = Select(everythingOf: source)
        try ending(of: &select)
        return select
    }

    private mutating func join(after previous: Select.Source?) throws(SQLError) -> Select.Join? {
        if take("CROSS") {
            try expect("JOIN")
            return Select.Join(crossing: try source())
        }
        let side = ["LEFT", "RIGHT", "FULL"].contains(next.keyword) ? advance().keyword : nil
        if side != nil { _ = take("OUTER") }
        guard side != nil || take("INNER") || next.keyword == "JOIN" else { return nil }
        try expect("JOIN")
        var join = Select.Join(crossing: try source())
        join.isCross = false
        join.isLeft = side == "LEFT" || side == "FULL"
        join.isRight = side == "RIGHT" || side == "FULL"
        if take("WITHIN") {
            if next.keyword == "(" { throw .unsupported("WITHIN with two spans", at: next.place) }
            join.within = try span()
            if take("GRACE", "PERIOD") { join.grace = try span() }
        }
        if take("USING") {
            guard next.keyword == "(" else { throw expected("(") }
            join.sharedColumns = try columnNames()
            return join
        }
        if next.keyword != "ON", previous?.alias?.declared == "NATURAL" {
            throw .unsupported("NATURAL JOIN", at: join.source.place, "use JOIN … USING")
        }
        try expect("ON")
        join.condition = try expression()
        return join
    }
}
