package import ApusPrimitives

/// Offsets among which records wait for their due times. Those times are in the log, so a span costs the same
/// however many records wait in it.
///
/// It states a fact about each of its offsets that is in no `DeliveryRange`: the record waits if its due time is
/// after `passed`, and is finished otherwise. A reader that does not know spans takes all of them to be
/// available. So it repeats records, but loses none.
package struct DueSpan: Equatable, Sendable {
    package var first: Int64
    package var last: Int64
    package var passed: Timestamp
    /// No waiting record is due before this.
    package var next: Timestamp
    /// The waiting records, including any that were deleted since the log was read. In a change, a span without
    /// any only removes others.
    package var count: Int64

    package init(first: Int64, last: Int64, passed: Timestamp, next: Timestamp, count: Int64) {
        self.first = first
        self.last = last
        self.passed = passed
        self.next = next
        self.count = count
    }

    var width: Int64 { last - first + 1 }

    /// Whether sums and differences of its numbers cannot overflow.
    var isValid: Bool {
        let times = 0...Int64.max / 2
        return first >= 0 && first <= last && last < .max && count >= 0 && count <= width
            && times.contains(passed.rawValue) && times.contains(next.rawValue)
    }
}

extension [DueSpan] {
    /// These spans, which are in order, after a change whose spans may be in any order.
    func applying(_ change: [DueSpan]) -> [DueSpan] {
        let change = change.sorted { $0.first < $1.first }
        var rest = change[...]
        let untouched = filter { span in
            while let other = rest.first, other.last < span.first { rest.removeFirst() }
            return rest.first.map { $0.first > span.last } ?? true
        }
        var result: [DueSpan] = []
        for span in (untouched + change).sorted(by: { $0.first < $1.first })
        where span.count > 0 && span.first > result.last?.last ?? -1 {
            result.append(span)
        }
        return result
    }
}
