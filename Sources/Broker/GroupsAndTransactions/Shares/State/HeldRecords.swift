package import ApusPrimitives

/// The records of a share partition that wait or are kept, as administrators see them.
package struct HeldRecords: Equatable, Sendable {
    /// Those that wait for a due time or for another delivery.
    package var waitingCount: Int64 = 0
    /// When the first of them may be delivered.
    package var nextTime = Timestamp.none
    package var keptCount: Int64 = 0
    /// The first and the last offset of each of the first ranges of kept records.
    package var keptOffsets: [Int64] = []
    /// The offsets from the start offset on that are not lag: finished, kept, or not due.
    package var settledCount: Int64 = 0

    fileprivate static let listedRanges = 100
    /// Milliseconds after which the records of a span that is due count as lag.
    fileprivate static let grace: Int64 = 5000

    fileprivate mutating func add(waiting count: Int64, until time: Timestamp) {
        waitingCount += count
        nextTime = nextTime == Timestamp.none ? time : min(nextTime, time)
    }
}

extension SharePartitionState {
    /// The state with `held` in place of its ranges and spans.
    package func summary(at now: Timestamp) -> SharePartitionState {
        var summary = self
        summary.ranges = []
        summary.dueSpans = []
        if !dueSpans.isEmpty || ranges.contains(where: { $0.notBefore != Timestamp.none }) {
            summary.held = heldRecords(at: now)
        }
        return summary
    }

    private func heldRecords(at now: Timestamp) -> HeldRecords {
        var held = HeldRecords()
        for range in ranges {
            let count = range.last.distance(from: range.first) + 1
            if range.state.isFinished {
                held.settledCount += count
            } else if range.notBefore == DeliveryRange.never {
                held.settledCount += count
                held.keptCount += count
                if held.keptOffsets.count < 2 * HeldRecords.listedRanges {
                    held.keptOffsets += [range.first.rawValue, range.last.rawValue]
                }
            } else if range.notBefore > now {
                held.add(waiting: count, until: range.notBefore)
            }
        }
        var rest = ranges[...]
        for span in dueSpans {
            while let range = rest.first, range.last.rawValue < span.first { rest.removeFirst() }
            let unlisted = rest.prefix { $0.first.rawValue <= span.last }.reduce(span.width) {
                $0 - (min($1.last.rawValue, span.last) - max($1.first.rawValue, span.first) + 1)
            }
            let count = min(span.count, unlisted)
            let isOverdue = span.next.rawValue + HeldRecords.grace < now.rawValue
            held.add(waiting: count, until: span.next)
            held.settledCount += isOverdue ? unlisted - count : unlisted
        }
        return held
    }
}
