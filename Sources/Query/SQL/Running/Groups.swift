internal import ApusPrimitives
internal import CApusJSONMembers

/// The groups of a query, in the order in which they first had a row.
///
/// Invariant: the accumulators of group `i` begin at `i * calls.count`. With windows, a key ends with its window's start.
struct Groups {
    private let grouping: Plan.Grouping
    private let evaluation: Evaluation
    private var table: KeyTable
    /// Whether a row with a null in its key has a group.
    private let groupsNulls: Bool
    /// By group, the keys that the table cannot give back.
    private var keptKeys: [Int: [SQLValue]] = [:]
    private var accumulators: [Accumulator] = []
    /// Kept from row to row, so that a row of a known group allocates nothing.
    private var key: [SQLValue] = []
    private var arguments: [SQLValue] = []
    /// The groups that the last row went into.
    private(set) var changed: [Int] = []

    init(_ grouping: Plan.Grouping, _ evaluation: Evaluation, groupsNulls: Bool = false)
        throws(SQLError)
    {
        (self.grouping, self.evaluation) = (grouping, evaluation)
        table = KeyTable(evaluation.plan.rules)
        self.groupsNulls = groupsNulls || evaluation.plan.rules.isStrict
        // Without keys there is one group, even if no row comes.
        if grouping.keys.isEmpty, grouping.window == nil { _ = try index(of: []) }
    }

    var count: Int { table.count }

    mutating func add(_ row: Row, from origin: RecordOrigin) throws(SQLError) {
        changed.removeAll(keepingCapacity: true)
        guard try evaluation.fill(&key, with: grouping.keys, row, takesNulls: groupsNulls) else {
            return evaluation.troubles.note(.nullKeys) {
                "\($0.counted("row")) with a null in GROUP BY went into no group; COALESCE gives them one"
            }
        }
        arguments.removeAll(keepingCapacity: true)
        for call in grouping.calls { arguments.append(try evaluation.value(call.argument, row)) }
        guard let (window, slot) = grouping.window else { return try addToGroup(from: origin) }
        // Windows begin at multiples of their advance, from 1970 on. A record without a time counts as from then.
        let time = min(max(row[slot].integer ?? 0, 0), 1 << 62)
        guard let advance = window.advance else {
            preconditionFailure("sessions need a stream job")
        }
        let first = max(time - window.size + advance, 0) / advance * advance
        for start in stride(from: first, through: time, by: Int(advance)) {
            key.append(.integer(start))
            try addToGroup(from: origin)
            key.removeLast()
        }
    }

    private mutating func index(of key: [SQLValue]) throws(SQLError) -> Int {
        if let known = table.number(of: key) { return known }
        guard !table.isFull else {
            throw SQLError(
                "a query may have at most \(count) groups", at: evaluation.plan.place, .memoryLimit)
        }
        var weight = key.weight
        if !key.allSatisfy({ GroupKeys.keeps($0, evaluation.plan.rules) }) {
            keptKeys[count] = key
            weight += 32
        }
        // Arrays and tables are partly empty, and are there twice while they grow.
        try evaluation.hold(
            weight + 96 + 2 * grouping.calls.count * MemoryLayout<Accumulator>.stride,
            for: "its groups")
        try evaluation.refuse(table.add(key)) { [grouping] in grouping.keys[$0].place }
        accumulators += repeatElement(Accumulator(), count: grouping.calls.count)
        return count - 1
    }

    private mutating func addToGroup(from origin: RecordOrigin) throws(SQLError) {
        let group = try index(of: key)
        changed.append(group)
        for call in arguments.indices {
            try add(arguments[call], to: call, of: group, from: origin)
        }
    }

    private mutating func add(
        _ value: SQLValue, to call: Int, of group: Int, from origin: RecordOrigin
    )
        throws(SQLError)
    {
        let growth: Int
        do throws(Failure) {
            growth = try accumulators[group * grouping.calls.count + call]
                .add(value, to: grouping.calls[call].aggregate, from: origin)
        } catch {
            return try evaluation.note(error, at: grouping.calls[call].argument.place)
        }
        if growth != 0 { try evaluation.hold(growth, for: "its aggregates") }
    }

    /// Adds a batch's selected rows from `next` on, up to the first that needs something else.
    mutating func add(_ batch: ColumnBatch, from next: inout Int) throws(SQLError) {
        guard let columns = batch.program.grouping else { return }
        let selected = batch.selected
        let keys = batch.keys
        let built = batch.built
        let places = batch.places
        let arguments = columns.arguments.map(batch.column)
        let aggregates = grouping.calls.map(\.aggregate.aggregate)
        var index = next
        defer { next = index }
        while index < selected.count, case let entry = selected[index], entry.need == .grouping {
            index += 1
            let row = Int(entry.row)
            let group: Int
            if let known = table.number(of: entry.key, in: keys, hash: entry.hash) {
                group = known
            } else {
                evaluation.current = (0, places[row].origin)
                group = try self.index(
                    of: columns.keys.compactMap { built.value(of: batch.column($0)[row]) })
            }
            for call in arguments.indices {
                let cell = arguments[call][row]
                if accumulators[group &* arguments.count &+ call].add(cell, to: aggregates[call]) {
                    continue
                }
                evaluation.current = (0, places[row].origin)
                try add(
                    built.value(of: cell) ?? .null, to: call, of: group, from: places[row].origin)
            }
        }
    }

    /// A group's keys, its window's bounds and its results; nil if it does not satisfy HAVING.
    func row(of group: Int) throws(SQLError) -> Row? {
        var row = keptKeys[group] ?? table.key(group)
        if let size = grouping.window?.shape.size {
            row.append(.integer((row.last?.integer ?? 0) + size))
        } else {
            row += [.null, .null]
        }
        for (index, call) in grouping.calls.enumerated() {
            row.append(
                accumulators[group * grouping.calls.count + index].result(of: call.aggregate))
        }
        guard let having = grouping.having else { return row }
        return try evaluation.holds(having, row) ? row : nil
    }
}
