internal import ApusPrimitives

/// Holds all rows of a query that has calls with OVER, and computes those calls once the input has ended.
///
/// The rows leave in the order of the last window that has keys. Rows with equal keys keep the order in which they came.
final class WindowRows {
    /// What sorting and framing keep for each row, beside its values.
    private static let overhead = 160 + MemoryLayout<Accumulator>.stride

    let plan: WindowPlan
    let evaluation: Evaluation
    private let isStopped: () -> Bool
    private var rows: [Row] = []
    private(set) var origins: [RecordOrigin] = []
    /// By input, and then by row.
    private(set) var inputs: [[SQLValue]]
    private var inputWeight = 0
    /// By call, and then by row.
    private var results: [[SQLValue]] = []
    private var leavingOrder: [Int] = []
    private var steps = 0

    /// nil if the query has no such call.
    init?(_ evaluation: Evaluation, isStopped: @escaping () -> Bool) {
        if evaluation.plan.windows.calls.isEmpty { return nil }
        plan = evaluation.plan.windows
        inputs = plan.inputs.map { _ in [] }
        self.evaluation = evaluation
        self.isStopped = isStopped
    }

    var count: Int { rows.count }
    var rules: Rules { evaluation.plan.rules }

    func hold(_ bytes: Int) throws(SQLError) { try evaluation.hold(bytes, for: "the rows of OVER") }

    /// Call it for each small piece of work. Throws if the query is stopped.
    ///
    /// - Parameter isCostly: whether to ask now, and not only now and then.
    func step(isCostly: Bool = false) throws {
        steps &+= 1
        if isCostly || steps.isMultiple(of: 64), isStopped() { throw CancellationError() }
    }

    func add(_ row: Row, from origin: RecordOrigin) throws(SQLError) {
        evaluation.beginRow()
        evaluation.plan.resultWork.beginRow()
        var weight = Self.overhead
        for index in inputs.indices {
            let value = try evaluation.value(plan.inputs[index], row)
            inputs[index].append(value)
            weight += value.weight
        }
        inputWeight += weight
        try hold(weight + row.weight + plan.calls.count * SQLValue.null.weight)
        rows.append(row)
        origins.append(origin)
    }

    /// Call it once, after the last row.
    func compute() throws {
        results = plan.calls.map { _ in Array(repeating: .null, count: count) }
        leavingOrder = Array(rows.indices)
        for (number, order) in plan.orders.enumerated() {
            try noteMixedTypes(in: rules.isStrict ? order.partition + order.keys : order.keys)
            let sorted = try sorted(by: order)
            if !order.written.keys.isEmpty { leavingOrder = sorted }
            let calls = plan.calls.indices.filter { plan.calls[$0].order == number }
            let starts = try startsOfRuns(in: sorted, by: order.partition)
            for (start, end) in zip(starts, starts.dropFirst()) {
                let members = Array(sorted[start..<end])
                let partition = WindowPartition(
                    all: self, members: members,
                    peerStarts: try startsOfRuns(in: members, by: order.keys))
                for call in calls {
                    try partition.compute(plan.calls[call]) { position, value in
                        try step()
                        try hold(value.weight - SQLValue.null.weight)
                        results[call][members[position]] = value
                    }
                }
            }
        }
        inputs = []
        origins = []
        try hold(-inputWeight)
    }

    /// The row that leaves at this position, with the results of the calls. Each can be taken once.
    func takeRow(_ position: Int) throws(SQLError) -> Row {
        let index = leavingOrder[position]
        var row = exchange(&rows[index], with: [])
        for call in results.indices.reversed() {
            row.append(exchange(&results[call][index], with: .null))
        }
        try hold(-row.weight)
        return row
    }

    private func sorted(by order: WindowPlan.WindowOrder) throws -> [Int] {
        let ascending = Statistic.Direction(isDescending: false, putsNullsFirst: false)
        let directions = order.partition.map { _ in ascending } + order.written.shape.directions
        let keys = (order.partition + order.keys).map { inputs[$0] }
        if keys.isEmpty { return Array(rows.indices) }
        return try rows.indices.sorted { left, right in
            try step()
            for index in keys.indices {
                let order = directions[index].order(
                    keys[index][left], keys[index][right], by: rules)
                if order != 0 { return order < 0 }
            }
            return false
        }
    }

    /// The positions at which the keys change, followed by the number of rows.
    private func startsOfRuns(in sorted: [Int], by keys: [Int]) throws -> [Int] {
        try sorted.indices.filter { position in
            try step()
            return position == 0
                || keys.contains {
                    rules.order(inputs[$0][sorted[position]], inputs[$0][sorted[position - 1]]) != 0
                }
        } + [sorted.count]
    }

    private func noteMixedTypes(in keys: [Int]) throws(SQLError) {
        for key in keys {
            var types = KeyTypes(rules)
            for value in inputs[key] {
                guard let mismatch = types.add([value]) else { continue }
                try evaluation.noteSortedApart(mismatch, at: plan.inputs[key].place)
            }
        }
    }
}

extension Statistic.Direction {
    /// Below 0 if the left value comes first in this direction, and 0 if the two are peers.
    func order(_ left: SQLValue, _ right: SQLValue, by rules: Rules) -> Int {
        let isReversed = left.isNull || right.isNull ? putsNullsFirst : isDescending
        return isReversed ? rules.order(right, left) : rules.order(left, right)
    }
}
