internal import ApusPrimitives

extension Parser {
    private static let units: [String: Int64] = [
        "MILLISECOND": 1, "SECOND": 1000, "MINUTE": 60_000, "HOUR": 3_600_000,
        "DAY": millisecondsInDay,
    ]
    /// Each record is added to so many hopping windows at most.
    private static let mostOverlap: Int64 = 1000

    /// The query of a CREATE or an INSERT.
    mutating func select() throws(SQLError) -> Select {
        let select = try clauses()
        try select.requireNothingFinite()
        return select
    }

    /// From SELECT on.
    mutating func clauses() throws(SQLError) -> Select {
        var select = Select(place: advance().place)
        select.isDistinct = take("DISTINCT")
        if select.isDistinct, next.keyword == "ON", peek(1).keyword == "(" {
            throw .unsupported("DISTINCT ON", at: next.place, "use GROUP BY with LATEST_BY_OFFSET")
        }
        select.items = try list { parser throws(SQLError) in try parser.item() }
        if take("FROM") {
            select.source = try source()
            while let join = try join() { select.joins.append(join) }
        }
        if next.keyword == "WINDOW" { select.window = try window() }
        if take("WHERE") { select.filter = try expression() }
        if take("GROUP") {
            try expect("BY")
            select.groups = try terms()
        }
        if take("PARTITION", "BY") { select.partitioning = try terms() }
        if take("HAVING") { select.having = try expression() }
        if take("ORDER") {
            try expect("BY")
            select.orderings = try list { parser throws(SQLError) in try parser.ordering() }
        }
        if next.keyword == "EMIT" {
            select.emitPlace = advance().place
            select.emitsFinal = take("FINAL")
            if !select.emitsFinal { try expect("CHANGES") }
        }
        let earlyOffset = try offset()
        if !take("LIMIT", "ALL"), take("LIMIT") {
            select.limit = Int(try wholeNumber("a number of rows"))
        }
        select.offset = if let earlyOffset { earlyOffset } else { try offset() ?? 0 }
        return select
    }

    private mutating func offset() throws(SQLError) -> Int? {
        guard take("OFFSET") else { return nil }
        defer { _ = take("ROWS") || take("ROW") }
        return Int(try wholeNumber("a number of rows"))
    }

    /// Expressions, which may all be in one pair of parentheses.
    private mutating func terms() throws(SQLError) -> [Expression] {
        var trial = self
        // The trial takes no subquery. Each level of them would otherwise be read twice as often.
        trial.subqueryCount = Subquery.most
        if trial.take("("),
            let all = try? trial.list({ parser throws(SQLError) in try parser.expression() }),
            all.count > 1, trial.take(")")
        {
            trial.subqueryCount = subqueryCount
            self = trial
            return all
        }
        return try list { parser throws(SQLError) in try parser.expression() }
    }

    private mutating func item() throws(SQLError) -> Select.Item {
        let place = next.place
        if take("*") { return .all(source: nil, place) }
        if isAtName, peek(1).keyword == ".", peek(2).keyword == "*" {
            let source = try name()
            _ = take(".", "*")
            return .all(source: source, place)
        }
        return .expression(try expression(), alias: try alias())
    }

    private mutating func alias() throws(SQLError) -> Name? {
        if take("AS") { return try name(mayBeReserved: next.keyword != "FROM") }
        return try bareAlias()
    }

    private mutating func source() throws(SQLError) -> Select.Source {
        let isTable = take("TABLE", "(")
        var source = isTable ? try topic() : try topicOrQuery()
        if isTable { try expect(")") }
        (source.isTable, source.alias) = (isTable, try alias())
        if isTable { source.isTopic = true }
        if next.keyword == "," {
            throw .unsupported("a list of topics", at: next.place, "use JOIN … ON")
        }
        return source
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

    private mutating func join() throws(SQLError) -> Select.Join? {
        if ["RIGHT", "FULL", "CROSS"].contains(next.keyword) {
            throw .unsupported("\(next.keyword) JOIN", at: next.place, "use JOIN or LEFT JOIN")
        }
        let isLeft = take("LEFT", "OUTER") || take("LEFT")
        guard isLeft || take("INNER") || next.keyword == "JOIN" else { return nil }
        try expect("JOIN")
        let source = try source()
        var (within, grace): (Int64?, Int64?) = (nil, nil)
        if take("WITHIN") {
            if next.keyword == "(" { throw .unsupported("WITHIN with two spans", at: next.place) }
            within = try span()
            if take("GRACE", "PERIOD") { grace = try span() }
        }
        if next.keyword == "USING" { throw .unsupported("USING", at: next.place, "use ON") }
        try expect("ON")
        return Select.Join(
            source: source, isLeft: isLeft, within: within, grace: grace,
            condition: try expression())
    }

    private mutating func window() throws(SQLError) -> Select.Window {
        let place = advance().place
        if take("SESSION") {
            try expect("(")
            return try rest(of: Select.Window(size: span(), advance: nil, place: place))
        }
        let hops = take("HOPPING")
        guard hops || take("TUMBLING") else {
            throw expected(
                "TUMBLING, HOPPING or SESSION", among: ["TUMBLING", "HOPPING", "SESSION"])
        }
        try expect("(")
        try expect("SIZE")
        let size = try span()
        var advance = size
        if hops {
            for keyword in [",", "ADVANCE", "BY"] { try expect(keyword) }
            advance = try span()
        }
        guard advance > 0, advance <= size, size <= advance * Self.mostOverlap else {
            throw SQLError(
                "a window's size must be above zero, and from 1 to \(Self.mostOverlap) times "
                    + "its advance", at: place)
        }
        return try rest(of: Select.Window(size: size, advance: advance, place: place))
    }

    private mutating func rest(of window: Select.Window) throws(SQLError) -> Select.Window {
        var window = window
        while take(",") {
            if take("RETENTION") {
                window.retention = try span()
            } else if take("GRACE", "PERIOD") {
                window.grace = try span()
            } else {
                throw expected("RETENTION or GRACE PERIOD")
            }
        }
        try expect(")")
        return window
    }

    /// In milliseconds.
    private mutating func span() throws(SQLError) -> Int64 {
        let place = next.place
        let count = try wholeNumber("a span such as 5 MINUTES")
        guard let unit = Self.units[next.keyword] ?? Self.units[String(next.keyword.dropLast())],
            Self.units[next.keyword] != nil || next.keyword.hasSuffix("S")
        else {
            throw expected(
                "MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS", among: Self.units.keys.sorted())
        }
        advance()
        guard count <= 365_000 * millisecondsInDay / unit else {
            throw SQLError("a span may be at most a thousand years", at: place)
        }
        return count * unit
    }

    /// - Parameter nullsAreLargest: whether DESC puts them first, as it does within an aggregate.
    mutating func ordering(nullsAreLargest: Bool = false) throws(SQLError) -> Select.Ordering {
        let expression = try expression()
        let isDescending = !take("ASC") && take("DESC")
        let movesNulls = isDescending && !nullsAreLargest && next.keyword != "NULLS"
        let putsNullsFirst =
            !take("NULLS", "LAST") && (take("NULLS", "FIRST") || nullsAreLargest && isDescending)
        return Select.Ordering(
            expression: expression, movesNulls: movesNulls, isDescending: isDescending,
            putsNullsFirst: putsNullsFirst)
    }
}
