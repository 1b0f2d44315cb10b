internal import ApusPrimitives

extension SharePartitionState {
    /// Applies a change. Changes without due spans commute, so one that is repeated or late does no harm.
    /// `sequence` keeps the others in order.
    ///
    /// - The start offset and the leader epoch never fall.
    /// - Where ranges overlap, the higher delivery count wins, and then the higher state.
    /// - Ranges are cut at the start offset, and equal neighbours are joined.
    /// - Finished ranges are dropped inside due spans, which say the same.
    ///
    /// The ranges of `change` may overlap, and be in any order.
    package mutating func merge(_ change: SharePartitionState) {
        (startOffset, deliveryCompleteCount) = progress(after: change)
        sequence =
            change.leaderEpoch > leaderEpoch ? change.sequence : max(sequence, change.sequence)
        leaderEpoch = max(leaderEpoch, change.leaderEpoch)
        ranges = DeliveryRange.merged(
            ranges[...], DeliveryRange.ordered(change.ranges[...]), from: startOffset)
        if !change.dueSpans.isEmpty { dueSpans = dueSpans.applying(change.dueSpans) }
        if !dueSpans.isEmpty { trimToDueSpans() }
    }

    private mutating func trimToDueSpans() {
        let start = startOffset.rawValue
        dueSpans.removeAll { $0.last < start }
        if let span = dueSpans.first, span.first < start {
            dueSpans[0].first = start
            dueSpans[0].count = min(span.count, span.last - start + 1)
        }
        var spans = dueSpans[...]
        for var rest in exchange(&ranges, with: []) {
            while rest.state.isFinished, let span = spans.first, rest.first <= rest.last,
                span.first <= rest.last.rawValue
            {
                if span.first > rest.first.rawValue {
                    var piece = rest
                    piece.last = Offset(span.first - 1)
                    ranges.append(piece)
                }
                rest.first = max(rest.first, Offset(span.last + 1))
                if span.last <= rest.last.rawValue { spans.removeFirst() }
            }
            if rest.first <= rest.last { ranges.append(rest) }
        }
    }

    /// The start offset and the count of finished records that `merge` would leave.
    func progress(after change: SharePartitionState) -> (Offset, Int32) {
        let own = (startOffset, deliveryCompleteCount)
        let other = (change.startOffset, change.deliveryCompleteCount)
        return own < other ? other : own
    }

    /// Its ranges. A due span takes the room of two.
    var size: Int { ranges.count + 2 * dueSpans.count }

    /// The same with `deliveryCompleteCount` taken from the ranges, as a leader needs it.
    var recounted: SharePartitionState {
        var state = self
        state.deliveryCompleteCount = Int32(
            clamping: ranges.lazy.filter(\.state.isFinished).reduce(Int64(0)) {
                $0 + $1.last.distance(from: $1.first) + 1
            })
        return state
    }
}

extension DeliveryRange {
    /// Whether the offsets and the count make sense. The last offset must have a successor.
    var isValid: Bool {
        first >= .zero && first <= last && last.rawValue < .max && deliveryCount >= 0
    }

    /// Any ranges, in order and without overlap.
    fileprivate static func ordered(_ ranges: ArraySlice<Self>) -> ArraySlice<Self> {
        if zip(ranges, ranges.dropFirst()).allSatisfy({ $0.last < $1.first }) { return ranges }
        let middle = ranges.startIndex + ranges.count / 2
        return merged(ordered(ranges[..<middle]), ordered(ranges[middle...]), from: .zero)[...]
    }

    /// Merges two lists that are each in order and without overlap.
    fileprivate static func merged(
        _ left: ArraySlice<Self>, _ right: ArraySlice<Self>, from start: Offset
    ) -> [Self] {
        var (left, right, next, result) = (left, right, start, [Self]())
        while true {
            while let range = left.first, range.last < next { left.removeFirst() }
            while let range = right.first, range.last < next { right.removeFirst() }
            guard var piece = left.first ?? right.first else { return result }
            var other = right.first ?? piece
            (piece.first, other.first) = (max(piece.first, next), max(other.first, next))
            if other.first < piece.first || other.first == piece.first && other.outranks(piece) {
                swap(&piece, &other)
            }
            // It ends where a range of the other list could take over.
            piece.last = min(
                piece.last, other.first > piece.first ? other.first.advanced(by: -1) : other.last)
            if let last = result.last, last.last.advanced(by: 1) == piece.first,
                last.state == piece.state, last.deliveryCount == piece.deliveryCount,
                last.notBefore == piece.notBefore
            {
                result[result.count - 1].last = piece.last
            } else {
                result.append(piece)
            }
            next = piece.last.advanced(by: 1)
        }
    }

    private func outranks(_ other: Self) -> Bool {
        (deliveryCount, state.rawValue, notBefore)
            > (other.deliveryCount, other.state.rawValue, other.notBefore)
    }
}

extension SharePartitionKey {
    /// The inverse of `coordinatorKey`. A group id may contain colons.
    package init?(coordinatorKey text: String) {
        let colon = UInt8(ascii: ":")
        let bytes = text.utf8
        guard let second = bytes.lastIndex(of: colon),
            let first = bytes[..<second].lastIndex(of: colon), first > bytes.startIndex,
            let topic = TopicID(String(decoding: bytes[first..<second].dropFirst(), as: UTF8.self)),
            let partition = Int32(String(decoding: bytes[second...].dropFirst(), as: UTF8.self))
        else { return nil }
        self.init(
            group: String(decoding: bytes[..<first], as: UTF8.self).exact, topic: topic,
            partition: PartitionIndex(partition))
    }
}
