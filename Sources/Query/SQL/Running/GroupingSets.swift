/// The groups of ROLLUP, CUBE and GROUPING SETS: one `Groups` for each set, numbered through in the order of the sets.
///
/// A row's keys and arguments are computed once, and each set reads those that it needs.
struct GroupingSets {
    private let grouping: Plan.Grouping
    private let evaluation: Evaluation
    /// For each set, the indexes of its keys.
    private let sets: [[Int]]
    private var groups: [Groups]
    private var values = Row()
    /// The number of the first group of each set, once the input has ended.
    private var starts: [Int] = []

    init(_ grouping: Plan.Grouping, sets: [Set<Int>], _ evaluation: Evaluation) throws(SQLError) {
        func reading(_ slot: Int, like clause: Clause) -> Clause {
            Clause(evaluate: { $0[slot] }, place: clause.place)
        }
        let keys = grouping.keys.enumerated().map { reading($0, like: $1) }
        let calls = grouping.calls.enumerated().map { index, call in
            Plan.Grouping.Call(
                written: call.written, aggregate: call.aggregate,
                argument: reading(keys.count + index, like: call.argument))
        }
        self.grouping = grouping
        self.evaluation = evaluation
        self.sets = sets.map { $0.sorted() }
        groups = try self.sets.map { set throws(SQLError) in
            try Groups(
                Plan.Grouping(keys: set.map { keys[$0] }, window: nil, calls: calls), evaluation,
                groupsNulls: true)
        }
    }

    mutating func add(_ row: Row, from origin: RecordOrigin) throws(SQLError) {
        evaluation.beginRow()
        values.removeAll(keepingCapacity: true)
        for key in grouping.keys { values.append(try evaluation.value(key, row)) }
        for call in grouping.calls { values.append(try evaluation.value(call.argument, row)) }
        for index in groups.indices { try groups[index].add(values, from: origin) }
    }

    /// Call it after the last row. Returns how many groups there are.
    mutating func endInput() -> Int {
        var count = 0
        for set in groups {
            starts.append(count)
            count += set.count
        }
        return count
    }

    /// As the row of a plain group, with its set's number after the keys; nil if it does not satisfy HAVING.
    func row(of group: Int) throws(SQLError) -> Row? {
        guard let set = starts.lastIndex(where: { $0 <= group }),
            let own = try groups[set].row(of: group - starts[set])
        else { return nil }
        var row = Row(repeating: .null, count: grouping.keys.count)
        for (key, value) in zip(sets[set], own) { row[key] = value }
        row += own.dropFirst(sets[set].count)
        row[grouping.keys.count] = .integer(Int64(set))
        guard let having = grouping.having else { return row }
        return try evaluation.holds(having, row) ? row : nil
    }
}
