internal import ApusPrimitives

extension Select {
    /// Each join recurses once.
    private static let mostJoins = 16

    func requireFewJoins() throws(SQLError) {
        guard let excess = joins.dropFirst(Self.mostJoins).first else { return }
        throw SQLError("a query may have at most \(Self.mostJoins) joins", at: excess.source.place)
    }
}

extension Planner {
    // MARK: Joins

    func planJoins() throws(SQLError) {
        try select.requireFewJoins()
        defer { columns.visibleCount = columns.names.count }
        for (index, join) in select.joins.enumerated() {
            columns.visibleCount = index + 2
            plan.joins.append(try planJoin(join, source: index + 1))
            for name in select.source?.function?.presumedNames ?? []
            where join.source.function == nil {
                if declared.isEmpty {
                    let slot = try columns.slot(
                        of: .member(name), in: index + 1, at: join.source.place)
                    plan.joins[index].presumed.append((name, slot))
                } else if name.index(amongDeclared: declared[index + 1].columns.map(\.name)) != nil
                {
                    throw .presumedWrongly(name, in: join.source)
                }
            }
        }
    }

    private var keepsRightRows: Bool { select.joins.contains(where: \.isRight) }

    private func planJoin(_ join: Select.Join, source own: Int) throws(SQLError) -> Plan.Join {
        let unclear = join.condition.first { node in
            columns.target(of: node).map { $0.source ?? .max > own } ?? false
        }
        if let unclear {
            throw SQLError(
                "in ON, write each column with this source or an earlier one, as in \(columns.names[own]).id",
                at: unclear.place)
        }
        let isLateral =
            join.source.arguments.contains { $0.first { $0.columnName != nil } != nil }
            || join.source.query?.isCorrelated == true
        if isLateral, join.isRight {
            throw SQLError(
                "the source of a RIGHT or FULL JOIN cannot read the sources before it",
                at: join.source.place)
        }
        var (probes, keys, conditions) = ([Clause](), [Clause](), [Clause]())
        for name in join.sharedColumns {
            let (probe, key) = try sides(sharing: name, in: join, source: own)
            guard !isLateral else {
                throw .unsupported("USING with a lateral source", at: probe.place, "use ON")
            }
            probes.append(probe)
            keys.append(key)
        }
        for condition in join.condition.conjuncts where condition.literal != true {
            if !isLateral, let (probe, key) = sides(of: condition, joining: own) {
                keys.append(try ofRows(key))
                probes.append(try ofRows(probe))
            } else {
                conditions.append(try ofRows(condition: condition))
            }
        }
        if keys.isEmpty, !isLateral, !join.isLeft, !keepsRightRows {
            // WHERE still checks its equalities, and reports their surprises. Its names may mean any source.
            columns.visibleCount = columns.names.count
            let watches = exchange(&watchesSurprises, with: false)
            defer { watchesSurprises = watches }
            for condition in select.filter?.conjuncts ?? [] {
                guard let (probe, key) = sides(of: condition, joining: own) else { continue }
                keys.append(try ofRows(key))
                probes.append(try ofRows(probe))
            }
        }
        if let span = join.within {
            plan.needsTimes.formUnion([0, own])
            conditions.append(try nearness(span, of: own, at: join.source.place))
        }
        return Plan.Join(
            isLeft: join.isLeft, probes: probes, keys: keys, conditions: conditions,
            isRight: join.isRight, isLateral: isLateral,
            guards: isLateral ? try guards(of: join.source, at: own) : [])
    }

    /// WHERE may be what keeps a series from being endless, or its step from being zero.
    private func guards(of source: Select.Source, at own: Int) throws(SQLError) -> [Clause] {
        guard !keepsRightRows,
            source.function?.calls.contains(where: { $0.kind == .series }) == true
        else { return [] }
        columns.visibleCount = columns.names.count
        func mustWait(_ node: Expression) -> Bool {
            switch node.kind {
            case .subquery: true
            // WHERE runs again afterwards, and must give the same answer.
            case .call, .typedCall: node.operands.isEmpty
            default: columns.target(of: node).map { $0.source ?? .max >= own } ?? false
            }
        }
        return try (select.filter?.conjuncts ?? []).filter { $0.first(where: mustWait) == nil }
            .map(ofRows(condition:))
    }

    /// nil unless it is an equality of which one side reads only this source, and the other only earlier ones.
    private func sides(of condition: Expression, joining own: Int) -> (
        probe: Expression, key: Expression
    )? {
        func reads(_ side: Expression, only matches: (Int) -> Bool) -> Bool {
            side.first { columns.target(of: $0) != nil } != nil
                && side.first {
                    columns.target(of: $0).map { !matches($0.source ?? .max) } ?? false
                }
                    == nil
        }
        let sides = condition.kind == .comparison(.equal) ? condition.operands : []
        guard let key = sides.first(where: { side in reads(side) { $0 == own } }),
            let probe = sides.first(where: { side in reads(side) { $0 < own } })
        else { return nil }
        return (probe, key)
    }

    /// Compiles a column of USING. On the left it is that of whichever source has it.
    private func sides(sharing name: Name, in join: Select.Join, source own: Int) throws(SQLError)
        -> (probe: Clause, key: Clause)
    {
        let place = join.source.place
        // Without a qualifier, the name means the function's column, even where an outer join has made that null.
        let outer = join.isRight ? select.sources.prefix(own) : []
        if (outer + [join.source]).contains(where: { $0.function?.index(of: name) != nil }) {
            throw .unsupported("USING with this column of a function", at: place, "use ON")
        }
        let qualifier = Name(columns.names[own], isQuoted: true)
        let key = try ofRows(Expression(.column(qualifier: qualifier, name: name), at: place))
        columns.visibleCount = own
        defer { columns.visibleCount = own + 1 }
        return (try ofRows(Expression(.column(qualifier: nil, name: name), at: place)), key)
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

    // MARK: Reads

    /// Call it last, when all columns are known.
    func planSources() throws(SQLError) {
        var arguments: [[Clause]] = []
        for (index, source) in select.sources.enumerated() {
            columns.visibleCount = index
            arguments.append(try source.arguments.map(ofRows(_:)))
        }
        columns.visibleCount = columns.names.count
        // What is compiled from here on repeats parts of the filter, which reports their surprises itself.
        watchesSurprises = false
        for (index, (source, fields)) in zip(select.sources, columns.fields).enumerated() {
            let coder =
                declared.isEmpty || !source.isStored
                ? nil : try SourceCoder(declared[index], at: source.place)
            var scan = SQLScan(
                topic: source.topic.text.text, follows: plan.follows, isDeclared: coder != nil)
            scan.needsKeys = coder == nil && fields.contains { $0.kind == .key || $0.kind == .all }
            scan.needsValues =
                coder == nil
                && fields.contains {
                    ![.key, .time, .partition, .offset].contains($0.kind)
                }
            scan.members = WantedMembers(fields)
            // A table needs the records that replace those within the bounds, too.
            if plan.sources.isEmpty, !source.isTable, !keepsRightRows {
                for condition in select.filter?.conjuncts ?? [] { try narrow(&scan, by: condition) }
            }
            if source.isTable, !plan.follows, let coder {
                scan.table = coder
                if index == 0, !keepsRightRows {
                    scan.keys = coder.keys(allowedBy: select.filter?.conjuncts ?? [])
                }
            }
            if coder?.source.timeColumn != nil { scan.firstTime = nil }
            plan.sources.append(
                Plan.Source(
                    written: source, fields: fields, scan: scan, coder: coder,
                    arguments: arguments[index],
                    result: source.query.flatMap { surroundings.subqueries[$0] }))
        }
        if select.source?.isTable == true, !keepsRightRows, let table = declared.first {
            plan.keyFilters = try (select.filter?.conjuncts ?? []).filter {
                Self.readsOnlyKeys($0, of: table)
            }.map(ofRows(_:))
        }
        (plan.slotCount, plan.mentions) = (columns.slotCount, columns.mentions)
        plan.innerMembers = columns.innerMembers
        let isProjection = plan.filter == nil && plan.grouping == nil && plan.joins.isEmpty
        plan.dropsTombstones =
            !isProjection && columns.fields.first?.contains { $0.kind == .value } == false
    }

    private static func readsOnlyKeys(_ condition: Expression, of table: DeclaredSource) -> Bool {
        let other = condition.first { node in
            guard case .declared(0, let index, _) = node.kind else { return node.columnName != nil }
            return index >= table.keyCount && !node.isStoredWindowBound
        }
        return other == nil
    }

    private func narrow(_ scan: inout SQLScan, by condition: Expression) throws(SQLError) {
        let operands = condition.operands
        switch condition.kind {
        case .comparison(let comparison):
            try narrow(&scan, operands[0], comparison, operands[1])
            try narrow(&scan, operands[1], comparison.mirrored, operands[0])
        case .between:
            try narrow(&scan, operands[0], .atLeast, operands[1])
            try narrow(&scan, operands[0], .atMost, operands[2])
        default: break
        }
    }

    private func narrow(
        _ scan: inout SQLScan, _ column: Expression, _ comparison: Expression.Comparison,
        _ bound: Expression
    ) throws(SQLError) {
        guard let (source, kind, inner) = columns.target(of: column), source == 0, inner == nil,
            [.time, .partition, .offset].contains(kind), comparison != .unequal,
            bound.first(where: {
                $0.isSubquery || $0.columnName != nil && $0.bareName?.mayMeanPresent != true
            }) == nil
        else { return }
        let written = kind == .time ? try Compiler.milliseconds(in: bound) : nil
        let isLower = comparison != .less && comparison != .atMost
        if isLower, kind != .partition { plan.hasStart = true }
        // A record may have a member such as `current_date`, which then takes the place of the present.
        if bound.readsColumn { return }
        let value = try? ofRows(bound).evaluate([])
        let time: Int64? =
            switch value {
            case .timestamp? where kind == .time, .date? where kind == .time: try? value?.instant()
            default: nil
            }
        guard let number = written ?? time ?? value?.integer else { return }
        let low = !isLower ? nil : comparison == .greater && number < .max ? number + 1 : number
        let high =
            comparison == .greater || comparison == .atLeast
            ? .max : comparison == .less && number > .min ? number - 1 : number
        switch kind {
        case .offset:
            scan.firstOffset = max(scan.firstOffset, low ?? 0)
            scan.lastOffset = min(scan.lastOffset, high)
        case .partition: scan.partitions = scan.partitions.clamped(to: (low ?? .min)...high)
        // Timestamps are in no order, so an upper bound says nothing about where to stop.
        default: if let low, low >= 0 { scan.firstTime = max(scan.firstTime ?? 0, low) }
        }
    }
}
