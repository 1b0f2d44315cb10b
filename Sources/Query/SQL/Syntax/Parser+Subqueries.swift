internal import ApusPrimitives

/// WITH, and queries in parentheses.
extension Parser {
    /// A subquery takes as much stack as so many levels of an expression.
    private static let levelsOfSubquery = 3

    /// Whether an opening parenthesis and a query come next.
    var isAtSubquery: Bool {
        guard next.keyword == "(" else { return false }
        if peek(1).keyword == "SELECT" { return true }
        if peek(1).keyword == "VALUES", peek(2).keyword == "(" { return true }
        if peek(1).keyword == "(", peek(2).keyword == "SELECT" { return isAtEnclosedOperand }
        // A column may be called `with`.
        let isNamed = [.word, .quotedName].contains(peek(2).kind)
        return peek(1).keyword == "WITH" && isNamed && !Self.reserved.contains(peek(2).keyword)
    }

    /// Whether `((SELECT …)` goes on with a set operation. Otherwise it begins an expression.
    private var isAtEnclosedOperand: Bool {
        var open = 1
        var ahead = 2
        while open > 0, peek(ahead).kind != .end {
            let keyword = peek(ahead).keyword
            open += keyword == "(" ? 1 : keyword == ")" ? -1 : 0
            ahead += 1
        }
        return Select.Branch.Operation(rawValue: peek(ahead).keyword) != nil
    }

    /// A SELECT, with the WITH before it if it has one.
    mutating func query() throws(SQLError) -> Select {
        let outerCount = namedQueries.count
        defer { namedQueries.removeLast(namedQueries.count - outerCount) }
        if take("WITH") {
            if next.keyword == "RECURSIVE", peek(1).keyword != "AS" {
                throw .unsupported(
                    "WITH RECURSIVE", at: next.place,
                    "use GENERATE_SERIES for a sequence, or one join for each level")
            }
            repeat { try namedQuery(after: outerCount) } while take(",")
        }
        let select = try combinedQuery()
        if select.emitPlace != nil { try select.requireNothingFinite() }
        return select
    }

    private mutating func namedQuery(after outerCount: Int) throws(SQLError) {
        let place = next.place
        let title = try name("the name of a query")
        if namedQueries[outerCount...].contains(where: {
            $0.name.declared.exact == title.declared.exact
        }) {
            throw SQLError("WITH has two queries called \(title.text); rename one", at: place)
        }
        let columns = try columnNames()
        try expect("AS")
        _ = take("MATERIALIZED") || take("NOT", "MATERIALIZED")
        var select = try enclosedQuery()
        select.columnNames = columns
        namedQueries.append((title, Subquery(select, isNamed: true)))
    }

    mutating func subquery() throws(SQLError) -> Subquery { Subquery(try enclosedQuery()) }

    mutating func countSubquery() throws(SQLError) {
        subqueryCount += 1
        guard subqueryCount <= Subquery.most else {
            throw SQLError(
                "a statement may have at most \(Subquery.most) subqueries", at: next.place)
        }
    }

    mutating func enclosedQuery() throws(SQLError) -> Select {
        try countSubquery()
        depth += Self.levelsOfSubquery
        defer { depth -= Self.levelsOfSubquery }
        try requireRoomToNest()
        try expect("(")
        let select = try query()
        if let place = select.emitPlace { throw .unsupported("EMIT in a subquery", at: place) }
        guard take(")") else { throw unexpectedAfterStatement(orElse: ")") }
        return select
    }

    /// The innermost query that WITH has given this name.
    func namedQuery(_ name: Name) -> Subquery? {
        namedQueries.last {
            name.resembles($0.name.text.text) || $0.name.resembles(name.text.text)
        }?.query
    }
}
