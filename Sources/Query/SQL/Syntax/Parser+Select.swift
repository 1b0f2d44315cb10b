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
        try distinctKeys(of: &select)
        select.items = try list { parser throws(SQLError) in
            let item = try parser.item()
            if case .expression(_, _?) = item, parser.peek(-2).keyword != "AS",
                ["ISNULL", "NOTNULL"].contains(parser.peek(-1).keyword)
            {
                select.testAsAlias = parser.peek(-1).place
            }
            return item
        }
        if take("FROM") { try sources(of: &select) }
        if next.keyword == "WINDOW", !isAtNamedWindow { select.window = try window() }
        if take("WHERE") { select.filter = try expression() }
        if take("GROUP") {
            try expect("BY")
            if try !takeGroupingSets(of: &select) { select.groups = try terms() }
        }
        if take("PARTITION", "BY") { select.partitioning = try terms() }
        if take("HAVING") { select.having = try expression() }
        var windows = try namedWindows()
        try ending(of: &select)
        try windows.resolve(in: &select)
        try select.moveRowFunctionsToSource()
        return select
    }

    /// From ORDER BY on.
    mutating func ending(of select: inout Select) throws(SQLError) {
        if take("ORDER") {
            try expect("BY")
            select.orderings = try orderings(before: select.orderings)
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
        if select.limit == nil { select.limit = try fetchCount() }
        select.offset = if let earlyOffset { earlyOffset } else { try offset() ?? 0 }
    }

    /// `FETCH FIRST count ROWS ONLY`, if that comes next.
    private mutating func fetchCount() throws(SQLError) -> Int? {
        guard take("FETCH", "FIRST") || take("FETCH", "NEXT") else { return nil }
        let count =
            ["ROW", "ROWS"].contains(next.keyword) ? 1 : try wholeNumber("a number of rows")
        if !take("ROW") { try expect("ROWS") }
        if next.keyword == "WITH" {
            throw .unsupported("WITH TIES", at: next.place, "filter by RANK() in a subquery")
        }
        try expect("ONLY")
        return Int(count)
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

    mutating func alias() throws(SQLError) -> Name? {
        if take("AS") { return try name(mayBeReserved: next.keyword != "FROM") }
        return try bareAlias()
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
    mutating func span() throws(SQLError) -> Int64 {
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
        let isOpen = isDescending && next.keyword != "NULLS"
        let putsNullsFirst =
            !take("NULLS", "LAST") && (take("NULLS", "FIRST") || nullsAreLargest && isDescending)
        return Select.Ordering(
            expression: expression, leavesNullsOpen: isOpen, isDescending: isDescending,
            putsNullsFirst: putsNullsFirst)
    }
}
