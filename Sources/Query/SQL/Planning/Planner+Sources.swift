internal import ApusPrimitives

extension Planner {
    /// Call it last, when all columns are known.
    func planSources() throws(SQLError) {
        var arguments: [[Clause]] = []
        for (index, source) in select.sources.enumerated() {
            columns.visibleCount = index
            arguments.append(try source.arguments.map(ofRows(_:)))
        }
        columns.visibleCount = columns.names.count
        try planAbsences()
        for (index, (source, fields)) in zip(select.sources, columns.fields).enumerated() {
            let coder =
                declared.isEmpty || !source.isStored
                ? nil : try SourceCoder(declared[index], at: source.place, rules: plan.rules)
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
                    result: source.query.flatMap { surroundings.subqueries[$0] },
                    filters: sourceFilters[index] ?? []))
        }
        if select.source?.isTable == true, !keepsRightRows, let table = declared.first {
            plan.keyFilters = try (select.filter?.conjuncts ?? []).filter {
                Self.readsOnlyKeys($0, of: table)
            }.map(ofRows(_:))
        }
        (plan.slotCount, plan.mentions) = (columns.slotCount, columns.mentions)
        plan.innerMembers = columns.innerMembers
        plan.absences = columns.absences
        let isProjection = plan.filter == nil && plan.grouping == nil && plan.joins.isEmpty
        plan.dropsTombstones =
            !isProjection && columns.fields.first?.contains { $0.kind == .value } == false
    }

    /// Names have been given to sources by what was known of them. The reading has to confirm that for topics.
    private func planAbsences() throws(SQLError) {
        for (index, source) in select.sources.enumerated() where source.function == nil {
            let outerNames = select.source?.function?.presumedNames ?? []
            guard declared.isEmpty else {
                let own = declared[index].columns.map(\.name)
                if let name = outerNames.first(where: { $0.index(amongDeclared: own) != nil }) {
                    throw .presumedWrongly(name, in: source)
                }
                continue
            }
            for name in outerNames + select.namesOfSubqueries.filter({ !source.isKnownToHave($0) })
            {
                try columns.presumeAbsent(name, in: index)
            }
        }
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
