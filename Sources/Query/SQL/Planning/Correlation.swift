internal import ApusPrimitives

/// Rewrites the subqueries that read columns of the queries around them.
///
/// Such a subquery gets a hidden first source, whose one row has those columns, and its own sources are joined to
/// that. So they are read once, and held by the keys that WHERE compares. The columns themselves become the last
/// operands of the subquery's node, or the arguments of its source.
///
/// To tell whose column a name without a qualifier is, it first notes in each source what is known about it.
struct Correlation {
    private static let outerRow = Name("the query around it", isQuoted: true)

    /// All mentions of a query of WITH must still share it afterwards.
    private var named: [Subquery: Subquery] = [:]

    private var known: KnownSources
    /// The names of subqueries that no source is known to have.
    private var unknownNames: [Name] = []

    static func resolve(_ select: Select, knowing known: KnownSources)
        throws(SQLError) -> Select
    {
        var correlation = Correlation(known: known)
        return try correlation.resolveSubqueries(of: select, within: [])
    }

    /// - Parameter outer: the sources around it, innermost first.
    private mutating func resolveSubqueries(of written: Select, within outer: [Select.Source])
        throws(SQLError) -> Select
    {
        var select = written
        let earlierCount = unknownNames.count
        for (index, var source) in written.sources.enumerated() {
            let found = known.facts(of: source)
            source.knownNames = found.names
            source.size = found.size
            select.setSource(source, at: index)
        }
        let own = select.sources
        try select.changeExpressions { expression, visible, _ throws(SQLError) in
            try resolve(expression, within: own.prefix(visible) + outer)
        }
        for (index, var source) in select.sources.enumerated() {
            guard let query = source.query else { continue }
            if query.isNamed || !source.branches.isEmpty {
                source.query = try independent(query, within: outer)
            } else {
                let beside = own.prefix(source.isLateral ? index : 0)
                (source.query, source.arguments) = try resolve(query, within: beside + outer)
            }
            for index in source.branches.indices {
                source.branches[index].query = try independent(
                    source.branches[index].query, within: outer)
            }
            select.setSource(source, at: index)
        }
        select.namesOfSubqueries = Array(unknownNames[earlierCount...])
        return select
    }

    private mutating func resolve(_ expression: Expression, within outer: [Select.Source])
        throws(SQLError) -> Expression
    {
        try expression.replacing { node throws(SQLError) in
            guard case .subquery(let written, let use) = node.kind else { return nil }
            var operands: [Expression] = []
            for operand in node.operands { operands.append(try resolve(operand, within: outer)) }
            let (query, columns) = try resolve(
                use == .existence ? written.withoutStar : written, within: outer)
            return try Expression(.subquery(query, use), operands + columns, at: node.place)
        }
    }

    private mutating func independent(_ written: Subquery, within outer: [Select.Source])
        throws(SQLError)
        -> Subquery
    {
        if let known = named[written] { return known }
        let (query, columns) = try resolve(written, within: outer)
        if let column = columns.first {
            throw .unsupported(
                "in WITH, UNION, EXCEPT or INTERSECT, a column of the query around it",
                at: column.place, "compare with it in a SELECT around them")
        }
        named[written] = query
        return query
    }

    /// Returns the columns that it reads of the queries around it, too.
    private mutating func resolve(_ query: Subquery, within outer: [Select.Source]) throws(SQLError)
        -> (Subquery, [Expression])
    {
        var select = try resolveSubqueries(of: query.select, within: outer)
        select.repeatedNames = known.repeatedNames(in: query.select)
        if outer.isEmpty { return (Subquery(select), []) }
        select.source?.outerName = outer.first?.name
        var presumed: [Name] = []
        let columns = try Self.takeOuterColumns(
            of: &select, within: outer, &presumed, &unknownNames)
        guard let first = columns.first else { return (Subquery(select), []) }
        let refused: KeyValuePairs = [
            "a RIGHT or FULL JOIN": select.joins.contains(where: \.isRight),
            "WINDOW": select.window != nil, "WITHIN": select.joins.contains { $0.within != nil },
        ]
        if let feature = refused.first(where: \.value)?.key {
            throw .unsupported(
                "\(feature) in a subquery that reads the query around it", at: first.place,
                "move it into WITH")
        }
        var row = Select.Source(topic: Self.outerRow, place: select.place)
        row.function = RowFunction(calls: [], columns: columns.map(Self.name), isHidden: true)
        row.function?.presumedNames = presumed
        if let source = select.source { select.joins.insert(Select.Join(crossing: source), at: 0) }
        select.source = row
        return (Subquery(select), columns)
    }

    /// - Parameters:
    ///   - presumed: gets the names that are taken for outer ones, although its own sources might have them.
    ///   - unknown: gets those that are taken for its own, although only outer sources might have them.
    private static func takeOuterColumns(
        of select: inout Select, within outer: [Select.Source], _ presumed: inout [Name],
        _ unknown: inout [Name]
    )
        throws(SQLError) -> [Expression]
    {
        let sources = select.sources
        let own = sources.map(\.name)
        var aliases: [String] = []
        for case .expression(_, let alias?) in select.items { aliases.append(alias.text.text) }
        func isOuter(_ node: Expression, _ visible: Int, _ knowsAliases: Bool) -> Bool {
            guard case .column(let qualifier, let name) = node.kind else { return false }
            if let qualifier {
                if qualifier.index(in: own.prefix(visible)) != nil { return false }
                if outer.contains(where: { qualifier.resembles($0.name) }) { return true }
            }
            let first = qualifier ?? name
            if first.mayMeanPresent || knowsAliases && first.index(in: aliases) != nil {
                return false
            }
            let seen = sources.prefix(visible)
            if seen.contains(where: { $0.function?.index(of: first) != nil }) { return false }
            if seen.allSatisfy({ $0.function != nil }) { return true }
            if seen.contains(where: { $0.isKnownToHave(first) }) { return false }
            let isOfFunction =
                outer.contains { $0.function?.index(of: first) != nil }
                && seen.allSatisfy { $0.query?.isCorrelated != true }
            if !isOfFunction {
                // Every topic has ROWTIME and the like, and a source that nobody has looked at may have any name.
                guard Columns.isMember(first),
                    seen.allSatisfy({ $0.function != nil || $0.knownNames?.isEmpty == false })
                else { return false }
                guard outer.contains(where: { $0.isKnownToHave(first) }) else {
                    if !unknown.contains(first) { unknown.append(first) }
                    return false
                }
            }
            if !presumed.contains(first) { presumed.append(first) }
            return true
        }
        for case (let index, .expression(let item, nil)) in select.items.enumerated() {
            guard isOuter(item, sources.count, false), case .column(_, let name) = item.kind else {
                continue
            }
            select.items[index] = .expression(item, alias: name)
        }
        var columns: [Expression] = []
        try select.changeExpressions { expression, visible, knowsAliases throws(SQLError) in
            try expression.replacing { node throws(SQLError) in
                if Aggregate(of: node) != nil,
                    node.first(where: { isOuter($0, visible, false) }) != nil,
                    node.first(where: { $0.columnName != nil && !isOuter($0, visible, false) })
                        == nil
                {
                    // In PostgreSQL it would be an aggregate of the outer query.
                    throw .unsupported(
                        "an aggregate that reads only the query around it", at: node.place,
                        "compute it there, or if the column is the subquery's own, qualify it")
                }
                guard isOuter(node, visible, knowsAliases) else { return nil }
                if !columns.contains(where: { $0.kind == node.kind }) { columns.append(node) }
                guard columns.count <= 100 else {
                    throw SQLError(
                        "a subquery may read at most 100 columns of the query around it",
                        at: node.place)
                }
                return try Expression(
                    .column(qualifier: outerRow, name: name(of: node)), at: node.place)
            }
        }
        return columns
    }

    /// No column of the subquery's own sources is likely to have this name.
    private static func name(of column: Expression) -> Name {
        guard case .column(let qualifier, let name) = column.kind else { return outerRow }
        let parts = [qualifier, name].compactMap(\.self).map {
            $0.isQuoted ? $0.text.text.inBackticks : $0.text.text
        }
        return Name("the outer " + parts.joined(separator: "."), isQuoted: true)
    }
}

extension Select {
    /// Replaces each expression. `change` is told how many sources it sees, and whether it sees the items' aliases.
    fileprivate mutating func changeExpressions(
        _ change: (Expression, Int, Bool) throws(SQLError) -> Expression
    ) throws(SQLError) {
        let count = sources.count
        for (index, var source) in sources.enumerated() {
            for place in source.arguments.indices {
                source.arguments[place] = try change(source.arguments[place], index, false)
            }
            setSource(source, at: index)
        }
        for index in joins.indices {
            joins[index].condition = try change(joins[index].condition, index + 2, false)
        }
        for case (let index, .expression(let item, let alias)) in items.enumerated() {
            items[index] = .expression(try change(item, count, false), alias: alias)
        }
        if let written = filter { filter = try change(written, count, false) }
        for index in groups.indices { groups[index] = try change(groups[index], count, true) }
        if let written = having { having = try change(written, count, true) }
        for index in orderings.indices {
            orderings[index].expression = try change(orderings[index].expression, count, true)
        }
    }
}

extension Subquery {
    /// For EXISTS, which reads no column of its rows.
    fileprivate var withoutStar: Subquery {
        guard select.items.count == 1, case .all(nil, let place) = select.items[0],
            select.source != nil, !select.isDistinct, !select.isGrouped, select.orderings.isEmpty
        else { return self }
        var narrow = select
        narrow.items = [.expression(Expression(literal: true, at: place), alias: nil)]
        return Subquery(narrow)
    }
}
