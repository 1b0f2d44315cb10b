internal import ApusPrimitives

extension Planner {
    /// Each join recurses once.
    private static let mostJoins = 16

    // MARK: Joins

    func planJoins() throws(SQLError) {
        for (index, join) in select.joins.enumerated() {
            guard index < Self.mostJoins else {
                throw SQLError(
                    "a query may have at most \(Self.mostJoins) joins", at: join.source.place)
            }
            plan.joins.append(try planJoin(join, source: index + 1))
        }
    }

    private func planJoin(_ join: Select.Join, source own: Int) throws(SQLError) -> Plan.Join {
        let unclear = join.condition.first { node in
            columns.target(of: node).map { $0.source ?? .max > own } ?? false
        }
        if let unclear {
            throw SQLError(
                "in ON, write each column with this source or an earlier one, as in \(columns.names[own]).id",
                at: unclear.place)
        }
        func reads(_ side: Expression, where matches: (Int) -> Bool) -> Bool {
            side.first { columns.target(of: $0)?.source.map(matches) ?? false } != nil
        }
        var (probes, keys, conditions) = ([Clause](), [Clause](), [Clause]())
        for condition in join.condition.conjuncts {
            let sides = condition.kind == .comparison(.equal) ? condition.operands : []
            if let key = sides.first(where: { side in
                reads(side) { $0 == own } && !reads(side) { $0 < own }
            }),
                let probe = sides.first(where: { side in
                    reads(side) { $0 < own } && !reads(side) { $0 == own }
                })
            {
                keys.append(try ofRows(key))
                probes.append(try ofRows(probe))
            } else {
                conditions.append(try ofRows(condition: condition))
            }
        }
        guard !keys.isEmpty else {
            throw .unsupported(
                "a join without an equality of its two sides", at: join.condition.place,
                "add one such as \(columns.names[0]).id = \(columns.names[own]).id")
        }
        if let span = join.within {
            plan.needsTimes.formUnion([0, own])
            conditions.append(try nearness(span, of: own, at: join.source.place))
        }
        return Plan.Join(isLeft: join.isLeft, probes: probes, keys: keys, conditions: conditions)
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
        // What is compiled from here on repeats parts of the filter, which reports their surprises itself.
        watchesSurprises = false
        for (index, (source, fields)) in zip(select.sources, columns.fields).enumerated() {
            let coder =
                declared.isEmpty || source.query != nil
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
            if plan.sources.isEmpty, !source.isTable {
                for condition in select.filter?.conjuncts ?? [] { try narrow(&scan, by: condition) }
            }
            if source.isTable, !plan.follows, let coder {
                scan.table = coder
                if index == 0 { scan.keys = coder.keys(allowedBy: select.filter?.conjuncts ?? []) }
            }
            if coder?.source.timeColumn != nil { scan.firstTime = nil }
            plan.sources.append(
                Plan.Source(written: source, fields: fields, scan: scan, coder: coder))
        }
        if select.source?.isTable == true, let table = declared.first {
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
