internal import ApusPrimitives

/// Computes an aggregate over frames whose edges never move back.
///
/// While the start stays, rows are only added. Once it moves, a short frame is added up again, which keeps the order of a
/// sum of doubles. A long frame is split at `covered.lowerBound` if the aggregate can be merged: the rows before that have
/// one accumulator for each start. So each row is added about twice, however long the frames are.
struct MovingAggregate {
    private static let longestShortFrame = 32

    private let input: Int?
    private let partition: WindowPartition
    private var running = Accumulator()
    /// The rows that `running` has.
    private var covered = 0..<0
    /// Element `i` has the `i + 1` rows before `covered`.
    private var earlier: [Accumulator] = []
    private var heldBytes = 0
    /// A row is in many frames, and its failure counts once.
    private var failed: Set<Int> = []
    private var last: (frame: Range<Int>, result: SQLValue)?

    init(_ call: WindowPlan.PlannedCall, in partition: WindowPartition) {
        input = call.arguments.first
        self.partition = partition
    }

    mutating func result(of call: AggregateCall, over frame: Range<Int>) throws -> SQLValue {
        if let last, last.frame == frame { return last.result }
        if frame.lowerBound > covered.lowerBound {
            let splits = frame.count > Self.longestShortFrame && call.isMergeable
            try reset(at: splits ? frame.upperBound : frame.lowerBound)
            var sum = Accumulator()
            for position in (frame.lowerBound..<covered.lowerBound).reversed() {
                _ = try add(position, to: &sum, call)
                earlier.append(sum)
            }
        }
        var whole = try extended(to: frame.upperBound, call)
        if frame.lowerBound < covered.lowerBound {
            let before = earlier[covered.lowerBound - frame.lowerBound - 1]
            if let merged = before.merged(with: whole, call) {
                whole = merged
            } else {
                try reset(at: frame.lowerBound)
                whole = try extended(to: frame.upperBound, call)
            }
        }
        // A result such as a median sorts the whole frame.
        try partition.all.step(isCostly: whole.entries?.values.isEmpty == false)
        let result = whole.result(of: call)
        last = (frame, result)
        return result
    }

    /// Forgets all rows, and gives their memory back.
    mutating func reset(at position: Int) throws(SQLError) {
        running = Accumulator()
        covered = position..<position
        earlier.removeAll(keepingCapacity: true)
        try partition.all.hold(-exchange(&heldBytes, with: 0))
    }

    private mutating func extended(to end: Int, _ call: AggregateCall) throws -> Accumulator {
        var sum = running
        for position in covered.upperBound..<end {
            let growth = try add(position, to: &sum, call)
            heldBytes += growth
            try partition.all.hold(growth)
        }
        running = sum
        covered = covered.lowerBound..<end
        return sum
    }

    /// Returns by how many bytes the accumulator has grown.
    private mutating func add(_ position: Int, to sum: inout Accumulator, _ call: AggregateCall)
        throws -> Int
    {
        guard let input else { return 0 }
        let all = partition.all
        try all.step()
        let origin = all.origins[partition.members[position]]
        do throws(Failure) {
            return try sum.add(partition.input(input, at: position), to: call, from: origin)
        } catch {
            if failed.insert(position).inserted {
                try all.evaluation.note(error, at: all.plan.inputs[input].place)
            }
            return 0
        }
    }
}

extension AggregateCall {
    /// Whether its state is a count and one value that can be added to another such state.
    fileprivate var isMergeable: Bool {
        guard let statistic = statistic?.statistic else {
            return [.count, .sum, .average, .minimum, .maximum].contains(aggregate)
        }
        return !statistic.isDistinct && [.every, .some].contains(statistic.measure)
    }
}

extension Accumulator {
    /// nil if the two values do not go together.
    fileprivate func merged(with later: Accumulator, _ call: AggregateCall) -> Accumulator? {
        var whole = self
        guard (try? whole.add(later.value, to: call, from: later.origin)) != nil else { return nil }
        whole.count = count + later.count
        return whole
    }
}
