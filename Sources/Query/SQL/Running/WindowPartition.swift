/// The sorted rows of one partition of a window. A position is an index into `members`.
struct WindowPartition {
    let all: WindowRows
    /// The numbers of its rows. It is never empty.
    let members: [Int]
    /// The position at which each group of peers starts, followed by the number of rows.
    let peerStarts: [Int]

    var count: Int { members.count }

    func input(_ input: Int, at position: Int) -> SQLValue { all.inputs[input][members[position]] }

    /// Gives the call's result for each position, in order.
    func compute(_ call: WindowPlan.PlannedCall, _ give: (Int, SQLValue) throws -> Void) throws {
        var frames = MovingFrame(call, in: self)
        var moving = MovingAggregate(call, in: self)
        for peers in 0..<peerStarts.count - 1 {
            for position in peerStarts[peers]..<peerStarts[peers + 1] {
                let frame = frames.advance(to: position, peers: peers)
                switch call.work {
                case .function(let function):
                    try give(position, value(of: function, call, position, peers, frame))
                case .aggregate(let aggregate):
                    try give(position, moving.result(of: aggregate, over: frame))
                }
            }
        }
        try moving.reset(at: count)
    }

    private func value(
        of function: WindowFunction, _ call: WindowPlan.PlannedCall, _ position: Int, _ peers: Int,
        _ frame: Range<Int>
    ) throws(SQLError) -> SQLValue {
        func argument(at position: Int?) -> SQLValue {
            position.map { input(call.arguments[0], at: $0) } ?? .null
        }
        switch function {
        case .rowNumber: return .integer(Int64(position + 1))
        case .rank: return .integer(Int64(peerStarts[peers] + 1))
        case .denseRank: return .integer(Int64(peers + 1))
        case .percentRank: return .double(Double(peerStarts[peers]) / Double(max(count - 1, 1)))
        case .cumulativeShare: return .double(Double(peerStarts[peers + 1]) / Double(count))
        case .firstValue: return argument(at: frame.first)
        case .lastValue: return argument(at: frame.last)
        case .tile:
            guard let tiles = try positive(call.arguments[0], at: 0, for: function) else {
                return .null
            }
            return .integer(Int64(tile(of: position, among: tiles) + 1))
        case .nthValue:
            guard let number = try positive(call.arguments[1], at: position, for: function),
                number <= frame.count
            else { return .null }
            return argument(at: frame.lowerBound + number - 1)
        case .lag, .lead:
            let given = call.arguments.count > 1 ? try whole(call.arguments[1], at: position) : 1
            guard let distance = given.map({ min(max($0, -count), count) }) else { return .null }
            let other = function == .lag ? position - distance : position + distance
            if members.indices.contains(other) { return argument(at: other) }
            return call.arguments.count > 2 ? input(call.arguments[2], at: position) : .null
        }
    }

    /// Counts from 0. If the rows cannot be shared evenly, the first tiles have one more.
    private func tile(of position: Int, among tiles: Int) -> Int {
        let (size, larger) = count.quotientAndRemainder(dividingBy: tiles)
        return position < larger * (size + 1) ? position / (size + 1) : (position - larger) / size
    }

    /// nil if the input is null, or is not a whole number, which counts as a failure.
    private func whole(_ index: Int, at position: Int) throws(SQLError) -> Int? {
        let value = input(index, at: position)
        if value.isNull { return nil }
        do throws(Failure) { return try value.whole() } catch {
            try all.evaluation.note(error, at: all.plan.inputs[index].place)
            return nil
        }
    }

    private func positive(_ index: Int, at position: Int, for function: WindowFunction)
        throws(SQLError) -> Int?
    {
        guard let number = try whole(index, at: position) else { return nil }
        guard number > 0 else {
            throw SQLError(
                "\(function.rawValue) takes a number above 0, and has \(number)",
                at: all.plan.inputs[index].place)
        }
        return number
    }
}
