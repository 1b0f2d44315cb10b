internal import ApusPrimitives

/// The groups of a query, in the order in which they first had a row.
///
/// Invariant: group `i` has the key `keys[i]`, and its accumulators begin at `i * calls.count`. With windows, a key
/// ends with its window's start.
struct Groups {
    private let grouping: Plan.Grouping
    private let evaluation: Evaluation
    private var indexes: [[SQLValue]: Int] = [:]
    private var keys: [[SQLValue]] = []
    private var accumulators: [Accumulator] = []
    /// Kept from row to row, so that a row of a known group allocates nothing.
    private var key: [SQLValue] = []
    private var arguments: [SQLValue] = []
    /// The groups that the last row went into.
    private(set) var changed: [Int] = []

    init(_ grouping: Plan.Grouping, _ evaluation: Evaluation) throws(SQLError) {
        (self.grouping, self.evaluation) = (grouping, evaluation)
        // Without keys there is one group, even if no row comes.
        if grouping.keys.isEmpty, grouping.window == nil { _ = try index(of: []) }
    }

    var count: Int { keys.count }

    mutating func add(_ row: Row, from origin: RecordOrigin) throws(SQLError) {
        changed.removeAll(keepingCapacity: true)
        guard try evaluation.fill(&key, with: grouping.keys, row) else {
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
        if let known = key.isEmpty ? keys.indices.first : indexes[key] { return known }
        // Arrays and tables are partly empty, and are there twice while they grow.
        try evaluation.hold(
            key.weight + 96 + 2 * grouping.calls.count * MemoryLayout<Accumulator>.stride,
            for: "its groups")
        indexes[key] = keys.count
        keys.append(key)
        accumulators += repeatElement(Accumulator(), count: grouping.calls.count)
        return keys.count - 1
    }

    private mutating func addToGroup(from origin: RecordOrigin) throws(SQLError) {
        let group = try index(of: key)
        changed.append(group)
        var growth = 0
        for index in grouping.calls.indices {
            do throws(Failure) {
                growth += try accumulators[group * grouping.calls.count + index]
                    .add(arguments[index], to: grouping.calls[index].aggregate, from: origin)
            } catch {
                try evaluation.note(error, at: grouping.calls[index].argument.place)
            }
        }
        if growth != 0 { try evaluation.hold(growth, for: "its aggregates") }
    }

    /// A group's keys, its window's bounds and its results; nil if it does not satisfy HAVING.
    func row(of group: Int) throws(SQLError) -> Row? {
        var row = keys[group]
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
