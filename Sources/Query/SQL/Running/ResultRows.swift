internal import ApusPrimitives

/// The last stages of a query: its columns, DISTINCT, DISTINCT ON, ORDER BY and LIMIT.
struct ResultRows {
    private let evaluation: Evaluation
    private let outputs: [Plan.Output]
    private let names: [String]
    private var seen: Set<SQLValue> = []
    private var unsorted: [(keys: [SQLValue], row: SQLRow)] = []
    /// For each key of DISTINCT ON, where the first of its rows so far is in `unsorted`.
    private var firstRows: [[SQLValue]: Int] = [:]
    /// The keys of the last row within the limit, once so many have come.
    private var cutoff: [SQLValue]?
    private let rules: Rules
    private var sortedTypes: KeyTypes
    private var distinctTypes: KeyTypes
    private let directions: [Statistic.Direction]
    /// How many more rows the limit allows, with those that are still to be skipped.
    private var room: Int
    private var rowsToSkip: Int
    private var ready: [SQLRow] = []
    private(set) var readyWeight = 0
    /// False while the row is that of a declared record without a value.
    var hasValue = true

    init(_ evaluation: Evaluation) {
        self.evaluation = evaluation
        rules = evaluation.plan.rules
        sortedTypes = KeyTypes(rules)
        distinctTypes = KeyTypes(rules)
        directions = evaluation.plan.orderings.map {
            Statistic.Direction(
                isDescending: $0.written.isDescending, putsNullsFirst: $0.written.putsNullsFirst)
        }
        outputs = evaluation.plan.outputs
        names = evaluation.plan.columnNames
        rowsToSkip = evaluation.plan.limit == 0 ? 0 : evaluation.plan.offset
        room = evaluation.plan.limit + min(rowsToSkip, .max - evaluation.plan.limit)
    }

    var isComplete: Bool { room == 0 || evaluation.isAbandoned }

    /// Whether a row is certain to be cut by LIMIT, if this is its first key of ORDER BY.
    func isBeyondLimit(_ key: SQLValue) -> Bool {
        guard let last = cutoff?.first, key.family == last.family else { return false }
        return directions[0].order(key, last, by: rules) > 0
    }

    mutating func add(_ source: Row) throws(SQLError) {
        if isComplete { return }
        evaluation.beginRow()
        evaluation.plan.resultWork.beginRow()
        let keys = try evaluation.plan.orderings.map { ordering throws(SQLError) in
            try evaluation.value(ordering.key, source)
        }
        if let mismatch = sortedTypes.add(keys) {
            try evaluation.noteSortedApart(
                mismatch, at: evaluation.plan.orderings[mismatch.index].key.place)
        }
        if let cutoff, !precedes(keys, cutoff) { return }
        let rival = firstRows.isEmpty ? nil : firstRows[distinctKey(in: keys)]
        if let rival, !precedes(keys, unsorted[rival].keys) { return }
        var row = try project(source)
        if evaluation.plan.isDistinct {
            let hasFixedColumns = names.count == outputs.count
            if hasFixedColumns {
                try evaluation.refuse(distinctTypes.add(row.values)) { [evaluation] _ in
                    evaluation.plan.place
                }
            }
            let whole = row.key(byPosition: hasFixedColumns, rules)
            guard seen.insert(whole).inserted else { return }
            try evaluation.hold(whole.weight + 48, for: "DISTINCT")
        }
        if evaluation.plan.showsInnerValues {
            row = SQLRow(columns: row.columns, values: row.values.map(\.shown))
        }
        let weight = row.weight(sharingNames: names.count == outputs.count)
        guard !keys.isEmpty else {
            guard rowsToSkip == 0 else {
                rowsToSkip -= 1
                room -= 1
                return
            }
            try evaluation.hold(weight, for: "the rows of one record")
            (room, readyWeight) = (room - 1, readyWeight + weight)
            return ready.append(row)
        }
        if let rival {
            try evaluation.hold(-self.weight(of: unsorted[rival]), for: "")
            unsorted[rival] = (keys, row)
            return try evaluation.hold(self.weight(of: (keys, row)), for: "DISTINCT ON")
        }
        unsorted.append((keys, row))
        if evaluation.plan.distinctKeyCount > 0 {
            firstRows[distinctKey(in: keys)] = unsorted.count - 1
            try evaluation.hold(self.weight(of: (keys, row)), for: "DISTINCT ON")
        } else {
            try evaluation.hold(weight + keys.weight, for: "ORDER BY without a lower LIMIT")
        }
        guard unsorted.count / 2 >= max(room, 32) else { return }
        try sortAndCut()
        if firstRows.isEmpty { return }
        firstRows.removeAll(keepingCapacity: true)
        for (index, entry) in unsorted.enumerated() {
            firstRows[distinctKey(in: entry.keys)] = index
        }
    }

    private func distinctKey(in keys: [SQLValue]) -> [SQLValue] {
        keys.prefix(evaluation.plan.distinctKeyCount).map(rules.key)
    }

    /// With DISTINCT ON, the keys are held a second time in a table that is partly empty.
    private func weight(of entry: (keys: [SQLValue], row: SQLRow)) -> Int {
        entry.row.weight(sharingNames: names.count == outputs.count)
            + entry.keys.weight * (evaluation.plan.distinctKeyCount > 0 ? 2 : 1)
    }

    private func project(_ source: Row) throws(SQLError) -> SQLRow {
        var (columns, values) = ([String](), [SQLValue]())
        values.reserveCapacity(outputs.count)
        let hasFixedColumns = names.count == outputs.count
        for output in outputs {
            switch output {
            case .column(let name, let clause):
                if !hasFixedColumns { columns.append(name) }
                let isNull = !hasValue && evaluation.plan.needsValue[values.count]
                values.append(isNull ? .null : try evaluation.value(clause, source))
            case .all(let slot, let prefix, let repeated):
                guard case .object(let members) = source[slot] else { continue }
                let earlier = columns.exactSet
                for member in members {
                    let name =
                        repeated?.contains(member.name.exact) ?? true
                        ? prefix + member.name : member.name
                    // A column that the query names takes the member's place.
                    if earlier.contains(name) || names.contains(exactly: name) { continue }
                    columns.append(name)
                    values.append(member.value)
                }
            }
        }
        return SQLRow(columns: hasFixedColumns ? names : columns, values: values)
    }

    private func precedes(_ left: [SQLValue], _ right: [SQLValue]) -> Bool {
        for index in left.indices {
            let order = directions[index].order(left[index], right[index], by: rules)
            if order != 0 { return order < 0 }
        }
        return false
    }

    /// Rows with equal keys keep their order.
    private mutating func sortAndCut() throws(SQLError) {
        var sorted = exchange(&unsorted, with: [])
        sorted.sort { precedes($0.keys, $1.keys) }
        unsorted = consume sorted
        guard unsorted.count > room else { return }
        for entry in unsorted[room...] { try evaluation.hold(-weight(of: entry), for: "") }
        unsorted.removeLast(unsorted.count - room)
        cutoff = unsorted.last?.keys
    }

    /// Call it once, after the last row.
    mutating func finish() throws(SQLError) {
        try sortAndCut()
        ready += unsorted.dropFirst(rowsToSkip).map(\.row)
        unsorted = []
    }

    mutating func takeReady() throws(SQLError) -> [SQLRow] {
        try evaluation.hold(-exchange(&readyWeight, with: 0), for: "")
        return exchange(&ready, with: [])
    }
}

extension SQLRow {
    /// What DISTINCT and set operations compare. The members of `*` match by their names.
    func key(byPosition: Bool, _ rules: Rules) -> SQLValue {
        let keys = values.map(rules.key)
        return byPosition
            ? .array(keys) : .object(zip(columns, keys).filter { !$1.isNull }.map(SQLMember.init))
    }

    /// About how many bytes it takes in memory.
    package func weight(sharingNames: Bool = false) -> Int {
        32 + values.weight + (sharingNames ? 0 : columns.map(SQLValue.string).weight)
    }
}
