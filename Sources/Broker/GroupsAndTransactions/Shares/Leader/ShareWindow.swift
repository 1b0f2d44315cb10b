internal import ApusPrimitives

/// The records of a share partition from its start offset to the highest one in flight.
///
/// Invariants: the runs ascend from `start` without holes, the first is not finished, and no two neighbours
/// are alike. So memory depends on how often the state changes along the offsets, not on their number.
struct ShareWindow: Sendable {
    /// Consecutive offsets that are alike.
    struct Run: Sendable {
        var first: Int64
        var last: Int64
        var state = DeliveryState.available
        var deliveryCount: Int16 = 0
        var storage = Storage.stored
        /// Set only while the records are acquired.
        var lock: Lock?
        /// Why the records are archiving. It is not stored.
        var failure: DeliveryFailure?

        var count: Int64 { last - first + 1 }

        /// Ends the loan, if there is one, with a state that has to be stored.
        mutating func settle(_ next: DeliveryState) {
            (state, storage, lock, failure) = (next, .unwritten, nil, nil)
        }

        fileprivate func isLike(_ other: Run) -> Bool {
            state == other.state && deliveryCount == other.deliveryCount
                && storage == other.storage && lock == other.lock
                && failure == other.failure
        }
    }

    struct Lock: Equatable, Sendable {
        var deadline: MonotonicTime
        let member: ExactString
    }

    /// Whether the share coordinator has a run's last change. Lending is not a change.
    enum Storage: Sendable { case stored, unwritten, writing }

    /// Offsets that one step changes in the same way.
    struct Span<Change: Sendable>: Sendable {
        let first: Int64
        var last: Int64
        let change: Change
    }

    private(set) var start: Int64
    private(set) var runs: [Run] = []

    /// The offset after the last run.
    var end: Int64 { runs.last.map { $0.last + 1 } ?? start }

    /// Trusts nothing about the ranges: they may come from another implementation.
    init(start: Offset, stored ranges: [DeliveryRange] = []) {
        self.start = start.rawValue
        for range in ranges.sorted(by: { $0.first < $1.first }) {
            let (first, last) = (max(range.first.rawValue, end), min(range.last.rawValue, .max - 1))
            if first > last { continue }
            if first > end { append(Run(first: end, last: first - 1)) }
            append(
                Run(
                    first: first, last: last,
                    state: range.state == .acquired ? .available : range.state,
                    deliveryCount: max(range.deliveryCount, 0)))
        }
    }

    /// The finished records in the window.
    var finishedCount: Int32 {
        Int32(clamping: runs.reduce(0) { $0 + ($1.state.isFinished ? $1.count : 0) })
    }

    /// Changes every run, but not its offsets.
    mutating func update(_ change: (inout Run) -> Void) {
        for var run in takeRuns() {
            change(&run)
            append(run)
        }
    }

    /// Changes the offsets of `spans`, which ascend without overlap. The window grows to include them.
    mutating func update<Change>(_ spans: [Span<Change>], _ change: (inout Run, Change) -> Void) {
        guard let highest = spans.last?.last else { return }
        if highest >= end { runs.append(Run(first: end, last: highest)) }
        var next = 0
        for var rest in takeRuns() {
            while rest.first <= rest.last {
                while next < spans.count, spans[next].last < rest.first { next += 1 }
                var piece = rest
                if next < spans.count, spans[next].first <= rest.first {
                    piece.last = min(rest.last, spans[next].last)
                    change(&piece, spans[next].change)
                } else if next < spans.count {
                    piece.last = min(rest.last, spans[next].first - 1)
                }
                append(piece)
                rest.first = piece.last + 1
            }
        }
    }

    /// Whether `member` holds every offset of `spans`, which ascend inside the window.
    func isHeld<Change>(_ spans: [Span<Change>], by member: ExactString) -> Bool {
        var next = 0
        for run in runs {
            while next < spans.count, spans[next].last < run.first { next += 1 }
            if next == spans.count { break }
            if spans[next].first <= run.last, run.lock?.member != member { return false }
        }
        return true
    }

    private mutating func takeRuns() -> [Run] {
        let old = exchange(&runs, with: [])
        runs.reserveCapacity(old.count + 2)
        return old
    }

    private mutating func append(_ run: Run) {
        if runs.isEmpty, run.state.isFinished {
            start = run.last + 1
        } else if !runs.isEmpty, runs[runs.count - 1].isLike(run) {
            runs[runs.count - 1].last = run.last
        } else {
            runs.append(run)
        }
    }
}
