/// ROLLUP, CUBE and GROUPING SETS, and the keys of DISTINCT ON. A set is a list of indexes into a query's `groups`.
extension Parser {
    /// Each row is added to one group of each set.
    private static let mostSets = 4096
    private static let mostTermsOfAllSets = 100_000

    /// Reads `ON (…)` after DISTINCT. Its keys become the last terms of ORDER BY.
    mutating func distinctKeys(of select: inout Select) throws(SQLError) {
        guard select.isDistinct, take("ON", "(") else { return }
        select.isDistinct = false
        let keys = try list { parser throws(SQLError) in try parser.expression() }
        try expect(")")
        select.orderings = keys.map {
            Select.Ordering(
                expression: $0, isDescending: false, putsNullsFirst: false, isDistinctKey: true)
        }
    }

    /// Reads the terms of ORDER BY. Beside keys of DISTINCT ON they choose the rows, so nulls sort as in PostgreSQL.
    mutating func orderings(before distinctKeys: [Select.Ordering]) throws(SQLError)
        -> [Select.Ordering]
    {
        let written = try list { parser throws(SQLError) in
            try parser.ordering(nullsAreLargest: !distinctKeys.isEmpty)
        }
        return written + distinctKeys
    }

    /// Reads the terms after GROUP BY if they have grouping sets. Returns whether they do.
    mutating func takeGroupingSets(of select: inout Select) throws(SQLError) -> Bool {
        guard hasGroupingSetsAhead else { return false }
        var sets: [[Int]] = [[]]
        _ = try list { parser throws(SQLError) in
            let place = parser.next.place
            sets = try Self.product(sets, parser.groupingElement(&select.groups), at: place)
        }
        select.groupingSets = sets
        return true
    }

    /// One expression, or several in one pair of parentheses.
    mutating func termsInParentheses() throws(SQLError) -> [Expression] {
        guard isAtListInParentheses else { return [try expression()] }
        advance()
        let terms = try list { parser throws(SQLError) in try parser.expression() }
        try expect(")")
        return terms
    }

    private var hasGroupingSetsAhead: Bool {
        var level = 0
        var ahead = 0
        while level >= 0, peek(ahead).kind != .end, peek(ahead).keyword != ";" {
            let word = peek(ahead).keyword
            if level == 0, word == "SELECT" || word == "BY" { return false }
            if level == 0, ahead == 0 || peek(ahead - 1).keyword == "," {
                switch (word, peek(ahead + 1).keyword) {
                case ("ROLLUP", "("), ("CUBE", "("), ("GROUPING", "SETS"), ("(", ")"): return true
                default: break
                }
            }
            level += Self.changeOfLevel(word)
            ahead += 1
        }
        return false
    }

    private var isAtListInParentheses: Bool {
        guard next.keyword == "(", !isAtSubquery else { return false }
        var level = 1
        var ahead = 1
        while level > 0, peek(ahead).kind != .end {
            if level == 1, peek(ahead).keyword == "," { return true }
            level += Self.changeOfLevel(peek(ahead).keyword)
            ahead += 1
        }
        return false
    }

    private static func changeOfLevel(_ symbol: String) -> Int {
        symbol == "(" || symbol == "[" ? 1 : symbol == ")" || symbol == "]" ? -1 : 0
    }

    private mutating func groupingElement(_ terms: inout [Expression]) throws(SQLError) -> [[Int]] {
        let place = next.place
        if take("(", ")") { return [[]] }
        var sets: [[Int]] = []
        if take("GROUPING", "SETS") {
            try requireRoomToNest()
            depth += 1
            defer { depth -= 1 }
            try expect("(")
            repeat {
                sets += try groupingElement(&terms)
                try Self.requireRoom(forSets: sets.count, terms: sets.termCount, at: place)
            } while take(",")
        } else if take("ROLLUP", "(") {
            let units = try list { parser throws(SQLError) in try parser.groupingUnit(&terms) }
            sets = (0...units.count).reversed().map { Array(units.prefix($0).joined()) }
        } else if take("CUBE", "(") {
            sets = [[]]
            repeat {
                sets = try Self.product(sets, [groupingUnit(&terms), []], at: place)
            } while take(",")
        } else {
            return [try groupingUnit(&terms)]
        }
        try expect(")")
        return sets
    }

    /// Reads terms that are in a set together or not at all, and returns their indexes.
    private mutating func groupingUnit(_ terms: inout [Expression]) throws(SQLError) -> [Int] {
        let first = terms.count
        terms += try termsInParentheses()
        guard terms.count <= 1000 else {
            throw SQLError("a clause may list at most 1000 items", at: next.place)
        }
        return Array(first..<terms.count)
    }

    private static func product(_ left: [[Int]], _ right: [[Int]], at place: TextPlace)
        throws(SQLError) -> [[Int]]
    {
        try requireRoom(
            forSets: left.count * right.count,
            terms: left.termCount * right.count + right.termCount * left.count, at: place)
        return left.flatMap { first in right.map { first + $0 } }
    }

    private static func requireRoom(forSets count: Int, terms: Int, at place: TextPlace)
        throws(SQLError)
    {
        guard count > mostSets || terms > mostTermsOfAllSets else { return }
        throw SQLError(
            "a query may have at most \(mostSets) grouping sets, with \(mostTermsOfAllSets) terms in all",
            at: place)
    }
}

extension [[Int]] {
    fileprivate var termCount: Int { reduce(0) { $0 + $1.count } }
}

extension Select {
    /// Throws if it has OVER, DISTINCT ON or grouping sets, which need the end of the input.
    func refuseAnalyticForms() throws(SQLError) {
        if let key = orderings.first(where: \.isDistinctKey) {
            throw .unsupported(
                "in a streaming query, DISTINCT ON", at: key.expression.place,
                "use GROUP BY with LATEST_BY_OFFSET")
        }
        if groupingSets != nil {
            throw .unsupported(
                "in a streaming query, GROUP BY with ROLLUP, CUBE or GROUPING SETS",
                at: groups.first?.place ?? place)
        }
        for expression in allExpressions {
            let found = expression.first { $0.windowCall != nil || $0.kind == .call("GROUPING") }
            guard let found else { continue }
            throw .unsupported(
                "in a streaming query, \(found.windowCall == nil ? "GROUPING" : "OVER")",
                at: found.place)
        }
    }
}
