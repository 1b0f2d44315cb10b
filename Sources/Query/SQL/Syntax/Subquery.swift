internal import ApusPrimitives

/// A query within another: in parentheses, or named by WITH. All mentions of a name share one of these.
final class Subquery: Sendable, Hashable {
    /// What an expression asks of it.
    enum Use { case value, membership, existence }

    /// A statement has at most so many. Each of them reads its sources at most once.
    static let most = 32

    let select: Select

    /// Whether WITH has named it.
    let isNamed: Bool

    init(_ select: Select, isNamed: Bool = false) {
        self.select = select
        self.isNamed = isNamed
    }

    /// How many columns of the queries around it `Correlation` has found in it.
    var outerColumnCount: Int {
        guard let function = select.source?.function, function.isOuterRow else { return 0 }
        return function.columns.count
    }

    var isCorrelated: Bool { outerColumnCount > 0 }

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
        all += sources.flatMap(\.arguments)
        return all + [filter, having].compactMap(\.self)
    }

    /// Each mention of a subquery in its own clauses. The use is nil for a source.
    var mentionedSubqueries: [(query: Subquery, use: Subquery.Use?)] {
        var found: [(query: Subquery, use: Subquery.Use?)] = []
        for case let query? in sources.map(\.query) { found.append((query, nil)) }
        for branch in sources.flatMap(\.branches) { found.append((branch.query, nil)) }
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
        (sources + allSubqueries.flatMap(\.select.sources)).filter(\.isStored)
    }

    /// Throws if it has what only a query that ends can have.
    func requireNothingFinite() throws(SQLError) {
        func refusal(_ feature: String, at place: TextPlace) -> SQLError {
            .unsupported("in a streaming query, \(feature)", at: place)
        }
        if let (query, _) = mentionedSubqueries.first {
            throw refusal("a subquery or WITH", at: query.select.place)
        }
        for source in sources {
            if let call = source.function?.calls.first {
                throw refusal(call.name, at: source.place)
            }
        }
        for join in joins {
            let features: KeyValuePairs = [
                "a list of sources or a CROSS JOIN": join.isCross,
                join.isLeft ? "FULL JOIN" : "RIGHT JOIN": join.isRight,
                "USING": !join.sharedColumns.isEmpty,
            ]
            guard let feature = features.first(where: \.value)?.key else { continue }
            throw .unsupported(
                "in a streaming query, \(feature)", at: join.source.place,
                "use JOIN or LEFT JOIN with ON")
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
