/// Plans GROUPING, and the keys of DISTINCT ON.
extension Planner {
    /// Each argument is a bit of an INT.
    private static let mostGroupingArguments = 31

    /// Computes `GROUPING(…)`, which has a 1 for each argument that is not in the group's set.
    ///
    /// - Parameter sets: nil for a plain GROUP BY.
    func groupingBits(_ node: Expression, keys: [Expression], sets: [Set<Int>]?) throws(SQLError)
        -> Evaluate
    {
        try Compiler.require(1...Self.mostGroupingArguments, "GROUPING", node)
        let indexes = try node.operands.map { operand throws(SQLError) in
            let index = keys.firstIndex { columns.areSame($0, operand, ignoringCase: true) }
            guard let index else {
                throw SQLError("GROUPING takes only terms of GROUP BY", at: operand.place)
            }
            return index
        }
        guard let sets else { return { _ in 0 } }
        return { [slot = keys.count] row in
            let set = sets[Int(row[slot].integer ?? 0)]
            return .integer(indexes.reduce(0) { $0 << 1 | (set.contains($1) ? 0 : 1) })
        }
    }

    /// Leaves each key of DISTINCT ON in the orderings once, and counts how many of those are keys.
    ///
    /// - Parameter terms: what each ordering stands for. The keys come after those of ORDER BY.
    func planDistinctKeys(_ terms: [Expression]) throws(SQLError) {
        guard let firstKey = select.orderings.firstIndex(where: \.isDistinctKey) else { return }
        var unsorted = Array(firstKey..<terms.count)
        var leading = 0
        while leading < firstKey, !unsorted.isEmpty {
            let same = (firstKey..<terms.count).filter {
                columns.areSame(terms[$0], terms[leading], ignoringCase: true)
            }
            guard !same.isEmpty else {
                throw SQLError(
                    "ORDER BY must begin with the expressions of DISTINCT ON",
                    at: select.orderings[leading].expression.place)
            }
            unsorted.removeAll(where: Set(same).contains)
            leading += 1
        }
        let all = plan.orderings
        plan.orderings = Array(all[..<firstKey]) + unsorted.map { all[$0] }
        plan.distinctKeyCount = leading + unsorted.count
    }
}
