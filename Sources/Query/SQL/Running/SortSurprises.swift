/// Notices where ORDER BY gives another order than PostgreSQL would.
struct SortSurprises {
    private let plan: Plan
    /// For each key that is descending without a word on nulls, how many were null, and whether any was not.
    private var nulls: [(index: Int, count: Int, hasOthers: Bool)]

    init(_ plan: Plan) {
        self.plan = plan
        nulls = plan.orderings.indices.filter { plan.orderings[$0].written.movesNulls }.map {
            ($0, 0, false)
        }
    }

    /// Call it with the keys of each row.
    mutating func count(_ keys: [SQLValue]) {
        for place in nulls.indices {
            if keys[nulls[place].index].isNull {
                nulls[place].count += 1
            } else {
                nulls[place].hasOthers = true
            }
        }
    }

    /// Call it with the keys of a row that is kept, and those of the next row or of one that LIMIT cuts.
    func check(_ earlier: [SQLValue], before later: [SQLValue]) {
        guard let index = earlier.indices.first(where: { earlier[$0] != later[$0] }),
            Surprise.areOutOfTimeOrder(earlier[index], later[index])
        else { return }
        plan.partFailures.noteSurprise(
            .timeSortedAsText, later[index], plan.orderings[index].key.place)
    }

    /// Call it once, with the keys of the rows that are kept.
    func finish(_ sorted: some Collection<[SQLValue]>) {
        for (earlier, later) in zip(sorted, sorted.dropFirst()) { check(earlier, before: later) }
        for (index, count, hasOthers) in nulls where hasOthers {
            // A later key moves its nulls only among rows that the keys before it leave equal.
            let isTied = zip(sorted, sorted.dropFirst()).contains {
                $0[..<index] == $1[..<index] && $0[index].isNull != $1[index].isNull
            }
            guard index == 0 || isTied || sorted.count >= plan.limit else { continue }
            for _ in 0..<count {
                plan.partFailures.noteSurprise(.nullsLast, .null, plan.orderings[index].key.place)
            }
        }
    }
}
