internal import ApusPrimitives

extension Select {
    /// Each join recurses once.
    private static let mostJoins = 16

    func requireFewJoins() throws(SQLError) {
        guard let excess = joins.dropFirst(Self.mostJoins).first else { return }
        throw SQLError("a query may have at most \(Self.mostJoins) joins", at: excess.source.place)
    }
}

extension Select.Join {
    /// Whether its source reads the sources before it.
    fileprivate var isLateral: Bool {
        source.arguments.contains(where: \.readsColumn) || source.query?.isCorrelated == true
    }
}

/// Orders the joins, and gives each part of ON and WHERE to the first stage that has its columns.
///
/// A streaming query, and one with a right or full join, stays as it was written.
extension Planner {
    /// One of the conditions that must all hold.
    private struct Condition {
        let expression: Expression
        let sources: Set<Int>
        /// For an equality, the sources of each side.
        let sides: [Set<Int>]
        /// Its names mean columns of so many of the first sources.
        let visibleCount: Int
    }

    /// A query whose order of rows shows keeps that of its first source, unless it would have to hold more rows than this.
    private static let mostHeldForOrder: Int64 = 10_000

    var keepsRightRows: Bool { select.joins.contains(where: \.isRight) }

    /// Returns what is left of WHERE.
    func planJoins() throws(SQLError) -> Expression? {
        if select.joins.isEmpty { return select.filter }
        try select.requireFewJoins()
        let mayMove = !isStreaming && !keepsRightRows
        // Those of ON, by source, unless they may go anywhere.
        var own: [[Condition]] = [[]]
        var free: [Condition] = []
        for join in select.joins {
            let conditions = try conditions(of: join, source: own.count)
            if mayMove, !join.isLeft { free += conditions }
            own.append(mayMove && !join.isLeft ? [] : conditions)
        }
        var rest = mayMove ? [] : select.filter.map { [$0] } ?? []
        for part in mayMove ? conjuncts(of: select.filter) : [] {
            // A correlated subquery is costly, so it gets only the rows that all else has left.
            if part.hasCorrelatedSubquery {
                rest.append(part)
            } else {
                free.append(condition(part, visibleCount: columns.names.count))
            }
        }
        let order = mayMove ? order(by: free) : Array(own.indices)
        plan.streamedSource = order[0]
        try filter(order[0], by: take(from: &free) { $0.sources.isSubset(of: [order[0]]) })
        for place in order.indices.dropFirst() {
            let source = order[place]
            plan.joins.append(
                try planJoin(source, after: Set(order[..<place]), own[source], &free))
        }
        columns.visibleCount = columns.names.count
        return rest.count > 1 ? try Expression(.and, rest, at: rest[0].place) : rest.first
    }

    // MARK: Conditions

    private func condition(_ expression: Expression, visibleCount: Int) -> Condition {
        columns.visibleCount = visibleCount
        let sides = expression.kind == .comparison(.equal) ? expression.operands : []
        return Condition(
            expression: expression, sources: columns.sources(of: expression),
            sides: sides.map(columns.sources), visibleCount: visibleCount)
    }

    private func conditions(of join: Select.Join, source: Int) throws(SQLError) -> [Condition] {
        columns.visibleCount = source + 1
        if let later = join.condition.first(where: { columns.target(of: $0)?.source ?? 0 > source })
        {
            throw SQLError(
                "in ON, write each column with this source or an earlier one, as in \(columns.names[source]).id",
                at: later.place)
        }
        if join.isLateral, join.isRight {
            throw SQLError(
                "the source of a RIGHT or FULL JOIN cannot read the sources before it",
                at: join.source.place)
        }
        return conjuncts(of: join.condition, visibleCount: source + 1).map {
            condition($0, visibleCount: source + 1)
        }
    }

    /// Its conjuncts. Before an OR come those that all its branches have, which may be the equality of a join.
    private func conjuncts(of whole: Expression?, visibleCount: Int? = nil) -> [Expression] {
        columns.visibleCount = visibleCount ?? columns.names.count
        return (whole?.conjuncts ?? []).filter { $0.literal != true }.flatMap {
            part -> [Expression] in
            guard part.kind == .or, part.size <= 1000 else { return [part] }
            let branches = part.operands.map(\.conjuncts)
            let common = branches[0].filter { candidate in
                branches.allSatisfy { branch in
                    branch.contains { columns.areSame($0, candidate, ignoringCase: false) }
                }
            }
            return common + [part]
        }
    }

    private func take(from conditions: inout [Condition], where isTaken: (Condition) -> Bool)
        -> [Condition]
    {
        defer { conditions.removeAll(where: isTaken) }
        return conditions.filter(isTaken)
    }

    private func compile(_ conditions: [Condition], for use: Field.Use = .row) throws(SQLError)
        -> [Clause]
    {
        columns.use = use
        defer { columns.use = .row }
        return try conditions.map { condition throws(SQLError) in
            columns.visibleCount = condition.visibleCount
            return try ofRows(condition: condition.expression)
        }
    }

    private func compile(side: Int, of equality: Condition, for use: Field.Use) throws(SQLError)
        -> Clause
    {
        columns.visibleCount = equality.visibleCount
        columns.use = use
        defer { columns.use = .row }
        return try ofRows(equality.expression.operands[side])
    }

    private func filter(_ source: Int, by conditions: [Condition]) throws(SQLError) {
        sourceFilters[source] = try compile(conditions, for: .filter)
    }

    // MARK: Joins

    private func order(by conditions: [Condition]) -> [Int] {
        let sources = select.sources.enumerated().map { index, source in
            let join = index == 0 ? nil : select.joins[index - 1]
            return JoinOrder.Source(
                size: source.size,
                isPinned: join.map {
                    $0.isLeft || $0.isLateral || !$0.sharedColumns.isEmpty || $0.within != nil
                } ?? false, isFiltered: conditions.contains { $0.sources == [index] })
        }
        let equalities = conditions.filter { $0.sides.count == 2 }.map {
            ($0.sides[0], $0.sides[1])
        }
        // Aggregates such as LATEST_BY_OFFSET and COLLECT_LIST follow the first source's records.
        let needsOrder = select.allExpressions.contains { $0.first(where: \.followsRecords) != nil }
        let showsOrder = !select.isGrouped && select.orderings.isEmpty
        return JoinOrder(sources: sources, equalities: equalities).order(
            mostHeld: needsOrder ? .max : showsOrder ? Self.mostHeldForOrder : 0)
    }

    /// - Parameters:
    ///   - own: what its ON says, unless that is in `free`.
    ///   - free: it takes the conditions that can be checked once its source is there.
    private func planJoin(
        _ source: Int, after earlier: Set<Int>, _ own: [Condition], _ free: inout [Condition]
    ) throws(SQLError) -> Plan.Join {
        let written = source == 0 ? nil : select.joins[source - 1]
        var join = Plan.Join(
            source: source, isLeft: written?.isLeft ?? false, isRight: written?.isRight ?? false,
            isLateral: written?.isLateral ?? false)
        let ready = take(from: &free) { $0.sources.isSubset(of: earlier.union([source])) }
        var conditions = join.isLeft ? own : own + ready
        if join.isLeft { join.filters = try compile(ready) }
        if let written { try planSharedColumns(of: written, in: &join) }
        if !join.isLateral, !join.isRight, !isStreaming {
            try filter(source, by: take(from: &conditions) { $0.sources == [source] })
        }
        for condition in conditions {
            guard !join.isLateral, let side = condition.sides.firstIndex(of: [source]),
                case let other = condition.sides[1 - side], !other.isEmpty,
                other.isSubset(of: earlier)
            else {
                join.conditions += try compile([condition])
                continue
            }
            join.keys.append(try compile(side: side, of: condition, for: .key))
            join.probes.append(try compile(side: 1 - side, of: condition, for: .row))
        }
        if let span = written?.within {
            plan.needsTimes.formUnion([0, source])
            join.conditions.append(try nearness(span, of: source, at: select.sources[source].place))
        }
        return join
    }

    /// Compiles the columns of USING. On the left, each is that of whichever source has it.
    private func planSharedColumns(of written: Select.Join, in join: inout Plan.Join)
        throws(SQLError)
    {
        let place = written.source.place
        // Without a qualifier, the name means the function's column, even where an outer join has made that null.
        let outer = written.isRight ? select.sources.prefix(join.source) : []
        for name in written.sharedColumns {
            if (outer + [written.source]).contains(where: { $0.function?.index(of: name) != nil }) {
                throw .unsupported("USING with this column of a function", at: place, "use ON")
            }
            guard !join.isLateral else {
                throw .unsupported("USING with a lateral source", at: place, "use ON")
            }
            let qualifier = Name(columns.names[join.source], isQuoted: true)
            columns.visibleCount = join.source + 1
            join.keys.append(
                try ofRows(Expression(.column(qualifier: qualifier, name: name), at: place)))
            columns.visibleCount = join.source
            join.probes.append(
                try ofRows(Expression(.column(qualifier: nil, name: name), at: place)))
        }
    }

    private func nearness(_ span: Int64, of source: Int, at place: TextPlace) throws(SQLError)
        -> Clause
    {
        let (left, right) = (
            try columns.slot(of: .time, in: 0, at: place),
            try columns.slot(of: .time, in: source, at: place)
        )
        return Clause(
            evaluate: {
                .boolean(
                    abs(Int128($0[left].integer ?? 0) - Int128($0[right].integer ?? 0)) <= span)
            },
            place: place)
    }
}

extension Expression {
    fileprivate var hasCorrelatedSubquery: Bool {
        first { if case .subquery(let query, _) = $0.kind { query.isCorrelated } else { false } }
            != nil
    }

    /// Whether it is a call whose result depends on the order of the records.
    fileprivate var followsRecords: Bool {
        if let statistic {
            return statistic.directions.isEmpty
                && [.array, .string, .object].contains(statistic.measure)
        }
        return windowCall != nil
            || [.latest, .earliest, .list, .set].contains(Aggregate(of: self))
    }
}
