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
    /// For each key of ORDER BY, the family of its first value that is not null, and how that is shown.
    private var firstKeys: [(family: Int, sample: String)?]
    /// How many more rows the limit allows, with those that are still to be skipped.
    private var room: Int
    private var rowsToSkip: Int
    private var surprises: SortSurprises
    private var ready: [SQLRow] = []
    private(set) var readyWeight = 0
    /// False while the row is that of a declared record without a value.
    var hasValue = true

    init(_ evaluation: Evaluation) {
        self.evaluation = evaluation
        firstKeys = evaluation.plan.orderings.map { _ in nil }
        surprises = SortSurprises(evaluation.plan)
        outputs = evaluation.plan.outputs
        names = evaluation.plan.columnNames
        rowsToSkip = evaluation.plan.limit == 0 ? 0 : evaluation.plan.offset
        room = evaluation.plan.limit + min(rowsToSkip, .max - evaluation.plan.limit)
    }

    var isComplete: Bool { room == 0 || evaluation.isAbandoned }

    mutating func add(_ source: Row) throws(SQLError) {
        if isComplete { return }
        evaluation.beginRow()
        evaluation.plan.resultWork.beginRow()
        let keys = try evaluation.plan.orderings.map { ordering throws(SQLError) in
            try evaluation.value(ordering.key, source)
        }
        surprises.count(keys)
        if let cutoff { surprises.check(cutoff, against: keys) }
        noteMixedTypes(in: keys)
        if let cutoff, !Self.precedes(keys, cutoff, evaluation.plan) { return }
        let rival = firstRows.isEmpty ? nil : firstRows[distinctKey(in: keys)]
        if let rival, !Self.precedes(keys, unsorted[rival].keys, evaluation.plan) { return }
        var row = try project(source)
        if evaluation.plan.isDistinct {
            let whole: SQLValue =
                names.count == outputs.count
                ? .array(row.values)
                : .object(zip(row.columns, row.values).filter { !$1.isNull }.map(SQLMember.init))
            guard seen.insert(whole).inserted else { return }
            try evaluation.hold(whole.weight + 48, for: "DISTINCT")
        }
        if evaluation.plan.showsIntervals {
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
        Array(keys.prefix(evaluation.plan.distinctKeyCount))
    }

    /// With DISTINCT ON, the keys are held a second time in a table that is partly empty.
    private func weight(of entry: (keys: [SQLValue], row: SQLRow)) -> Int {
        entry.row.weight(sharingNames: names.count == outputs.count)
            + entry.keys.weight * (evaluation.plan.distinctKeyCount > 0 ? 2 : 1)
    }

    private mutating func noteMixedTypes(in keys: [SQLValue]) {
        for (index, key) in keys.enumerated() where !key.isNull {
            if firstKeys[index] == nil { firstKeys[index] = (key.family, key.sample) }
            guard let first = firstKeys[index], first.family != key.family else { continue }
            let place = evaluation.plan.orderings[index].key.place
            evaluation.troubles.note(.mismatch(place)) {
                "\(place): ORDER BY sorts \($0.counted("row")) apart, because \(key.sample) has another "
                    + "type than \(first.sample); use CAST"
            }
        }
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
            case .all(let slot, let prefix):
                guard case .object(let members) = source[slot] else { continue }
                let earlier = columns.exactSet
                for member in members {
                    let name = prefix + member.name
                    // A column that the query names takes the member's place.
                    if earlier.contains(name) || names.contains(exactly: name) { continue }
                    columns.append(name)
                    values.append(member.value)
                }
            }
        }
        return SQLRow(columns: hasFixedColumns ? names : columns, values: values)
    }

    private static func precedes(_ left: [SQLValue], _ right: [SQLValue], _ plan: Plan) -> Bool {
        for index in left.indices {
            guard case let order = left[index].order(right[index]), order != 0 else { continue }
            let written = plan.orderings[index].written
            let hasNull = left[index].isNull || right[index].isNull
            return (order < 0) != (hasNull ? written.putsNullsFirst : written.isDescending)
        }
        return false
    }

    /// Rows with equal keys keep their order.
    private mutating func sortAndCut() throws(SQLError) {
        let plan = evaluation.plan
        unsorted.sort { Self.precedes($0.keys, $1.keys, plan) }
        surprises.checkCut(unsorted.lazy.map(\.keys), keeping: room)
        guard unsorted.count > room else { return }
        for entry in unsorted[room...] { try evaluation.hold(-weight(of: entry), for: "") }
        unsorted.removeLast(unsorted.count - room)
        cutoff = unsorted.last?.keys
    }

    /// Call it once, after the last row.
    mutating func finish() throws(SQLError) {
        try sortAndCut()
        surprises.finish(unsorted.lazy.map(\.keys))
        if names.contains(where: { Name($0).index(in: ["ISNULL", "NOTNULL"]) != nil }) {
            evaluation.plan.partFailures.noteSurprise(.testAsAlias, .null, evaluation.plan.place)
        }
        ready += unsorted.dropFirst(rowsToSkip).map(\.row)
        unsorted = []
    }

    mutating func takeReady() throws(SQLError) -> [SQLRow] {
        try evaluation.hold(-exchange(&readyWeight, with: 0), for: "")
        return exchange(&ready, with: [])
    }
}

extension SQLRow {
    /// About how many bytes it takes in memory.
    package func weight(sharingNames: Bool = false) -> Int {
        32 + values.weight + (sharingNames ? 0 : columns.map(SQLValue.string).weight)
    }
}
