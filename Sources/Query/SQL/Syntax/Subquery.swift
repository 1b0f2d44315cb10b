internal import ApusPrimitives

/// A query within another: in parentheses, or named by WITH. All mentions of a name share one of these.
final class Subquery: Sendable, Hashable {
    /// What an expression asks of it.
    enum Use { case value, membership, existence }

    /// A statement has at most so many. Each of them runs at most once.
    static let most = 32

    let select: Select

    init(_ select: Select) { self.select = select }

    static func == (left: Subquery, right: Subquery) -> Bool { left === right }

    func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

extension Expression {
    var isSubquery: Bool { if case .subquery = kind { true } else { false } }
}

extension Select {
    /// The expressions of all its clauses.
    var allExpressions: [Expression] {
        var all = joins.map(\.condition) + groups + partitioning + orderings.map(\.expression)
        for case .expression(let expression, _) in items { all.append(expression) }
        return all + [filter, having].compactMap(\.self)
    }

    /// Each mention of a subquery in its own clauses. The use is nil for a source.
    var mentionedSubqueries: [(query: Subquery, use: Subquery.Use?)] {
        var found: [(query: Subquery, use: Subquery.Use?)] = []
        for case let query? in sources.map(\.query) { found.append((query, nil)) }
        for expression in allExpressions {
            _ = expression.first { node in
                if case .subquery(let query, let use) = node.kind { found.append((query, use)) }
                return false
            }
        }
        return found
    }

    /// The subqueries that it needs, at any depth. Each comes once, after those that it needs itself.
    var allSubqueries: [Subquery] {
        var ordered: [Subquery] = []
        func visit(_ select: Select) {
            for (query, _) in select.mentionedSubqueries where !ordered.contains(query) {
                visit(query.select)
                ordered.append(query)
            }
        }
        visit(self)
        return ordered
    }

    /// The topics, streams and tables that it reads, also through subqueries. Rights are checked against these.
    var storedSources: [Source] {
        (sources + allSubqueries.flatMap(\.select.sources)).filter { $0.query == nil }
    }

    /// Throws if a subquery names a source of a query around it. On a topic, that name would pass for a member.
    func refuseCorrelation() throws(SQLError) {
        func names(_ select: Select) -> [String] {
            select.sources.map { ($0.alias ?? $0.topic).text.text }
        }
        var around: [Subquery: [String]] = [:]
        for query in [nil] + allSubqueries.reversed() {
            let select = query?.select ?? self
            let own = names(select)
            let outer = query.flatMap { around[$0] } ?? []
            for (inner, use) in select.mentionedSubqueries {
                // A subquery in FROM cannot see the sources beside it.
                around[inner] = use == nil ? outer : outer + own
            }
            for expression in outer.isEmpty ? [] : select.allExpressions {
                let column = expression.first { node in
                    guard case .column(let qualifier?, _) = node.kind else { return false }
                    return qualifier.index(in: own) == nil
                        && outer.contains(where: qualifier.resembles)
                }
                guard let column else { continue }
                throw .unsupported(
                    "a subquery that reads a column of the query around it", at: column.place,
                    "use JOIN or IN")
            }
        }
    }

    /// Throws if it has what only a query that ends can have.
    func requireNothingFinite() throws(SQLError) {
        func refusal(_ feature: String, at place: TextPlace) -> SQLError {
            .unsupported("in a streaming query, \(feature)", at: place)
        }
        if let (query, _) = mentionedSubqueries.first {
            throw refusal("a subquery or WITH", at: query.select.place)
        }
        if offset > 0 { throw refusal("OFFSET", at: place) }
        try refuseAnalyticForms()
        for expression in allExpressions {
            guard let node = expression.first(where: { $0.statistic != nil }),
                let statistic = node.statistic
            else { continue }
            throw refusal(statistic.title, at: node.place)
        }
    }
}
