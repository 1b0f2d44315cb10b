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

    /// Call it with the keys of a row that is kept, and those of a row that competes for its place.
    func check(_ earlier: [SQLValue], against later: [SQLValue]) {
        guard later.contains(where: { $0.string != nil }),
            let index = earlier.indices.first(where: { earlier[$0] != later[$0] }),
            Surprise.areOutOfTimeOrder(earlier[index], later[index])
        else { return }
        plan.partFailures.noteSurprise(
            .timeSortedAsText, later[index], plan.orderings[index].key.place)
    }

    /// Checks the rows that LIMIT cuts against the last one that it keeps.
    func checkCut(_ sorted: some Collection<[SQLValue]>, keeping count: Int) {
        guard count > 0, let last = sorted.dropFirst(count - 1).first else { return }
        for keys in sorted.dropFirst(count) { check(last, against: keys) }
    }

    /// Call it once, with the keys of the rows that are kept.
    func finish(_ sorted: some Collection<[SQLValue]>) {
        for (earlier, later) in zip(sorted, sorted.dropFirst()) { check(earlier, against: later) }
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
