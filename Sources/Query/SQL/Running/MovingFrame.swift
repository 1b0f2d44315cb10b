/// Finds the frame of each row of a partition in turn.
///
/// Invariant: neither edge ever moves back, so all frames of a partition take linear time.
struct MovingFrame {
    private let call: WindowPlan.PlannedCall
    private let partition: WindowPartition
    private var start = 0
    private var end = 0

    init(_ call: WindowPlan.PlannedCall, in partition: WindowPartition) {
        self.call = call
        self.partition = partition
    }

    /// - Parameter peers: the number of the row's group of peers.
    mutating func advance(to position: Int, peers: Int) -> Range<Int> {
        start = max(start, edge(isEnd: false, position, peers))
        end = max(end, edge(isEnd: true, position, peers))
        return start..<max(start, end)
    }

    /// The first position in the frame, or the first one after it.
    private func edge(isEnd: Bool, _ position: Int, _ peers: Int) -> Int {
        let edge = isEnd ? call.frame.end : call.frame.start
        let offset = isEnd ? call.endOffset : call.startOffset
        if edge == .first { return 0 }
        if edge == .last { return partition.count }
        if call.frame.unit == .range, edge != .current,
            let found = search(from: position, by: offset, edge, isEnd: isEnd)
        {
            return found
        }
        let size = call.frame.unit == .range ? 0 : min(Int(offset.integer ?? 0), partition.count)
        let shift = (edge == .preceding ? -size : size) + (isEnd ? 1 : 0)
        if call.frame.unit == .rows { return min(max(position + shift, 0), partition.count) }
        return partition.peerStarts[min(max(peers + shift, 0), partition.peerStarts.count - 1)]
    }

    /// The edge of a RANGE frame that has an offset. nil if the row's key is null, whose frame has its peers.
    private func search(
        from position: Int, by offset: SQLValue, _ edge: WindowFrame.FrameEdge, isEnd: Bool
    ) -> Int? {
        let order = partition.all.plan.orders[call.order]
        let direction = order.written.shape.directions[0]
        let own = partition.input(order.keys[0], at: position)
        if own.isNull { return nil }
        let sign: Expression.Arithmetic =
            (edge == .following) == direction.isDescending ? .subtract : .add
        var bound = try? sign.apply(own, offset)
        // An infinite offset from the opposite infinity takes in all numbers, at either edge.
        if offset.double == .infinity, own.double == (sign == .add ? -.infinity : .infinity) {
            bound = .double(isEnd != direction.isDescending ? .infinity : -.infinity)
        }
        var found = isEnd ? end : start
        while found < partition.count {
            let key = partition.input(order.keys[0], at: found)
            // A bound that overflows lies beyond all keys but the nulls.
            let side =
                if let bound {
                    direction.order(key, bound, by: partition.all.rules)
                } else if key.isNull {
                    direction.order(key, own, by: partition.all.rules)
                } else { edge == .following ? -1 : 1 }
            guard side < 0 || side == 0 && isEnd else { break }
            found += 1
        }
        return found
    }
}
