internal import ApusPrimitives

/// The records of a share partition from its start offset to the highest one in flight.
///
/// Invariants: the runs ascend from `start` without holes, the first is not finished, and no two neighbours
/// are alike. So memory depends on how often the state changes along the offsets, not on their number.
/// Deferred runs lie inside due spans, and no fresh run does.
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
        var wait = Wait.none

        var count: Int64 { last - first + 1 }
        /// The deliveries since the records were last sent again.
        var attempts: Int16 { deliveryCount % DeliveryRange.countsPerRound }
        var isLendable: Bool { state == .available && (wait == .none || wait == .over) }
        /// Nobody has looked at the records' due times.
        var isFresh: Bool { state == .available && wait == .none && deliveryCount == 0 }
        /// It will change without an administrator and without a due time.
        var isActive: Bool { !state.isFinished && wait != .kept && wait != .deferred }

        /// Ends the loan or the wait, if there is one, with a state that has to be stored.
        mutating func settle(_ next: DeliveryState) {
            (state, storage, lock, failure) = (next, .unwritten, nil, nil)
            wait = next.isFinished || wait == .none ? .none : .over
        }

        /// Finishes the records in a way that outranks all that is stored, so that neighbours become one range.
        mutating func erase() {
            settle(.archived)
            deliveryCount = .max
        }

        fileprivate func isLike(_ other: Run) -> Bool {
            state == other.state && deliveryCount == other.deliveryCount
                && storage == other.storage && lock == other.lock
                && failure == other.failure && wait == other.wait
        }
    }

    /// A run that waits, or has waited, lies outside `share.partition.max.record.locks`, and holds up no other.
    enum Wait: Equatable, Sendable {
        case none
        case backoff(until: MonotonicTime)
        /// They have reached the delivery limit.
        case kept
        /// Each record is finished or waits for its due time, as the `DueSpan` around it says.
        case deferred
        case over
    }

    /// A member, by the seeded 64-bit hash of its id. So a run has no reference, and costs nothing to copy.
    struct Holder: Equatable, Sendable {
        private let hash: Int

        init(_ member: ExactString) { hash = member.hashValue }
    }

    struct Lock: Equatable, Sendable {
        var deadline: MonotonicTime
        let holder: Holder
        /// The member no longer fetches the partition, so the end of the lock says nothing about the records.
        var isOrphaned = false
    }

    /// Sums over the runs that wait or have waited.
    struct Census: Sendable {
        var isEmpty = true
        var keptRuns = 0
        /// Records whose wait is over, and that are available, or acquired or archiving.
        var ready: Int64 = 0, inFlight: Int64 = 0
        var backoffEnds: ClosedRange<MonotonicTime>?

        fileprivate mutating func add(_ run: Run, isJoined: Bool) {
            isEmpty = false
            switch run.wait {
            case .none, .deferred: break
            case .kept: if !isJoined { keptRuns += 1 }
            case .over where run.state == .available: ready += run.count
            case .over: inFlight += run.count
            case .backoff(let end):
                let known = backoffEnds ?? end...end
                backoffEnds = min(known.lowerBound, end)...max(known.upperBound, end)
            }
        }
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
    private(set) var census = Census()
    /// In order and without overlap. `ShareWindow+DueTimes` changes them.
    var dueSpans: [DueSpan] = []

    /// The offset after the last run.
    var end: Int64 { runs.last.map { $0.last + 1 } ?? start }

    /// Trusts nothing about the ranges: they may come from another implementation.
    ///
    /// - Parameter wait: gives that of a range.
    init(
        start: Offset, stored ranges: [DeliveryRange] = [], dueSpans: [DueSpan] = [],
        wait: (DeliveryRange) -> Wait = { _ in .none }
    ) {
        self.start = start.rawValue
        for range in ranges.sorted(by: { $0.first < $1.first }) {
            let (first, last) = (max(range.first.rawValue, end), min(range.last.rawValue, .max - 1))
            if first > last { continue }
            // Offsets in no range count as unwritten until `adopt` has told them from those in one.
            let unlisted = dueSpans.isEmpty ? Storage.stored : .unwritten
            if first > end { append(Run(first: end, last: first - 1, storage: unlisted)) }
            append(
                Run(
                    first: first, last: last,
                    state: range.state == .acquired ? .available : range.state,
                    deliveryCount: max(range.deliveryCount, 0), wait: wait(range)))
        }
        guard let highest = dueSpans.last?.last else { return }
        if highest >= end { append(Run(first: end, last: highest, storage: .unwritten)) }
        adopt(dueSpans)
    }

    /// The finished records in the window.
    var finishedCount: Int32 {
        let offsets = runs.reduce(Int64(0)) {
            $0 + ($1.state.isFinished || $1.wait == .deferred ? $1.count : 0)
        }
        return Int32(clamping: max(dueSpans.reduce(offsets) { $0 - $1.count }, 0))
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
        let holder = Holder(member)
        var next = 0
        for run in runs {
            while next < spans.count, spans[next].last < run.first { next += 1 }
            if next == spans.count { break }
            if spans[next].first <= run.last, run.lock?.holder != holder { return false }
        }
        return true
    }

    private mutating func takeRuns() -> [Run] {
        let old = exchange(&runs, with: [])
        runs.reserveCapacity(old.count + 2)
        census = Census()
        return old
    }

    private mutating func append(_ run: Run) {
        if runs.isEmpty, run.state.isFinished {
            start = run.last + 1
            return
        }
        let isJoined = !runs.isEmpty && runs[runs.count - 1].isLike(run)
        if run.wait != .none { census.add(run, isJoined: isJoined) }
        if isJoined {
            runs[runs.count - 1].last = run.last
        } else {
            runs.append(run)
        }
    }
}
