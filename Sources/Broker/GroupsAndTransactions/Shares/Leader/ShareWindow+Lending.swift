internal import ApusMetadata
package import ApusPrimitives

/// The offsets of one stored batch.
package struct BatchExtent: Equatable, Sendable {
    package enum Content: Sendable {
        case records
        /// A control batch, or one that compaction has emptied. It is small enough to be sent in passing.
        case nothing
        /// Records of an aborted transaction, for a group that reads committed records.
        case aborted
    }

    package let first: Offset
    package let last: Offset
    package let content: Content

    package init(first: Offset, last: Offset, content: Content = .records) {
        self.first = first
        self.last = last
        self.content = content
    }
}

/// What a member asks of one share partition.
package struct ShareDemand: Sendable {
    package let member: ExactString
    package var maximumRecords: Int
    /// `record_limit`. Otherwise the limit may be exceeded up to the end of a batch.
    package let isExact: Bool
    /// Unless the limit is exact, a range of this many records ends at the next batch boundary.
    package let batchSize: Int
    /// Whether the response has records of another partition. Those that are lent alone must then wait.
    package var hasOtherRecords = false

    package init(member: ExactString, maximumRecords: Int, isExact: Bool, batchSize: Int) {
        self.member = member
        self.maximumRecords = maximumRecords
        self.isExact = isExact
        self.batchSize = batchSize
    }
}

/// The records that a member has acquired in one step.
package struct ShareLoan: Sendable {
    package var ranges: [DeliveryRange] = []
    /// The positions of the batches to send, among those that were offered. Each range is one piece of the log.
    package var batches: [Range<Int>] = []
    package var recordCount = 0
    /// The records have failed so often that the response must have no others.
    package var isAlone = false
}

extension ShareWindow {
    /// How far one large batch may stretch the window past `share.partition.max.record.locks`.
    static let longestOvershoot: Int64 = 16_384

    /// With so many runs of kept records, nothing is lent.
    static let keptRunLimit = 5000
    /// With so many runs, the window does not grow. With the second number, only the first active run is lent.
    /// So the stored state stays within `ShareShard.rangeLimit`.
    static let (crowdedRuns, mostRuns) = (12_000, 18_000)

    var keepsTooMany: Bool { census.keptRuns >= Self.keptRunLimit }

    /// Whether it takes records that need new runs or spans.
    fileprivate var mayGrow: Bool {
        census.isEmpty || runs.count < Self.crowdedRuns && dueSpans.count < 2 * Self.spanLimit
    }

    /// How many more records may be lent of those whose wait is over.
    fileprivate func roomAfterWaits(_ settings: ShareGroupSettings) -> Int64 {
        Int64(min(settings.maximumLocks, 2000)) - census.inFlight
    }

    /// The lowest offset that may be lent; nil while the window is full.
    func nextAvailable(_ settings: ShareGroupSettings) -> Int64? {
        if keepsTooMany { return nil }
        let limit = Int64(settings.maximumLocks)
        var taken: Int64 = 0
        for run in runs {
            if run.isLendable {
                let hasRoom =
                    run.wait == .over
                    ? roomAfterWaits(settings) > 0
                    : taken < limit + (run.deliveryCount > 0 ? Self.longestOvershoot : 0)
                if hasRoom { return run.first }
            }
            if runs.count >= Self.mostRuns, !census.isEmpty, run.isActive { return nil }
            taken += run.locksTaken(by: run.count, after: taken)
        }
        return taken < limit && mayGrow ? end : nil
    }

    /// The offsets of such runs, and those after the window, ascending. The last range has no end.
    func offsets(where isWanted: (Run) -> Bool) -> [Range<Int64>] {
        runs.filter(isWanted).map { $0.first..<$0.last + 1 } + [end..<Int64.max]
    }

    /// Lends records of `batches`. On the way, it archives the offsets that have none to deliver, and defers the
    /// records that are not due.
    ///
    /// - Parameter batches: consecutive ones of the log, from the first that reaches `offset`.
    /// - Returns: also the spans of the deferred records, which must be added next.
    mutating func lend(
        from offset: Int64, in batches: [BatchExtent], _ demand: ShareDemand,
        due: (records: [DueRecord], now: Timestamp), until deadline: MonotonicTime,
        _ settings: ShareGroupSettings
    ) -> (ShareLoan, deferred: [DueSpan]) {
        var plan = LendingPlan(self, from: offset, demand, due: due, settings)
        for (position, batch) in batches.enumerated() {
            guard plan.visit(batch, at: position) else { break }
        }
        let lock = Lock(deadline: deadline, holder: Holder(demand.member))
        update(plan.spans) { run, decision in
            guard run.isLendable else { return }
            switch decision {
            case .archive: run.settle(.archived)
            case .wait: run.becomeDeferred()
            case .lend:
                (run.state, run.lock) = (.acquired, lock)
                run.deliveryCount = min(run.deliveryCount, .max - 1) + 1
            }
        }
        return (plan.loan, plan.deferred)
    }
}

extension ShareWindow.Run {
    /// How much so many of its offsets take of `share.partition.max.record.locks`, which counts from the first
    /// unfinished record that has never waited.
    fileprivate func locksTaken(by count: Int64, after taken: Int64) -> Int64 {
        wait != .none || state.isFinished && taken == 0 ? 0 : count
    }
}

/// Walks batches and runs side by side, and decides which offsets to lend, to archive and to defer.
private struct LendingPlan {
    enum Decision: Sendable { case lend, archive, wait }

    private let runs: [ShareWindow.Run]
    private let dueSpans: [DueSpan]
    private let demand: ShareDemand
    private let deliveryLimit: Int
    private let maximumLocks: Int64
    private let now: Timestamp
    private let mayGrow: Bool
    /// Only one run may be lent.
    private let isCramped: Bool
    /// How much of `maximumLocks` the offsets before `offset` take.
    private var taken: Int64 = 0
    private var roomAfterWaits: Int64
    /// The next offset to decide, and the first run that may contain it.
    private var offset: Int64
    private var runIndex = 0
    /// It may begin with records before `offset`, and with those that are due.
    private var dueRecords: ArraySlice<DueRecord>
    /// Where the next of the window's spans begins, after the last deferred record.
    private var nextSpanStart: Int64 = 0
    /// The last offset of a narrowed loan.
    private var narrowedLast: Int64?
    /// Whether a batch that is not to be sent has followed the last one that is.
    private var hasSkipped = true

    private(set) var spans: [ShareWindow.Span<Decision>] = []
    private(set) var deferred: [DueSpan] = []
    private(set) var loan = ShareLoan()

    init(
        _ window: ShareWindow, from offset: Int64, _ demand: ShareDemand,
        due: (records: [DueRecord], now: Timestamp), _ settings: ShareGroupSettings
    ) {
        (runs, dueSpans) = (window.runs, window.dueSpans)
        self.offset = offset
        self.demand = demand
        (dueRecords, now) = (due.records[...], due.now)
        deliveryLimit = Int(settings.deliveryLimit)
        maximumLocks = Int64(settings.maximumLocks)
        mayGrow = window.mayGrow
        isCramped = window.runs.count >= ShareWindow.mostRuns && !window.census.isEmpty
        roomAfterWaits = window.roomAfterWaits(settings)
        while runIndex < runs.count, runs[runIndex].last < offset {
            taken += runs[runIndex].locksTaken(by: runs[runIndex].count, after: taken)
            runIndex += 1
        }
    }

    /// Returns whether the next batch is of interest.
    mutating func visit(_ batch: BatchExtent, at position: Int) -> Bool {
        let (first, last) = (batch.first.rawValue, min(batch.last.rawValue, .max - 1))
        if last < offset { return true }
        if first > offset { archive(through: first - 1) }
        guard batch.content == .records else {
            archive(through: last)
            if batch.content == .aborted { hasSkipped = true }
            return true
        }
        if loan.recordCount >= demand.maximumRecords { return false }
        let countBefore = loan.recordCount
        var goesOn = true
        while goesOn, offset <= last {
            while runIndex < runs.count, runs[runIndex].last < offset { runIndex += 1 }
            let run = runIndex < runs.count ? runs[runIndex] : .init(first: offset, last: last)
            if runIndex == runs.count, !mayGrow {
                goesOn = false
            } else if run.isLendable {
                goesOn =
                    take(run, through: last, startsBatch: loan.recordCount == countBefore)
                    && !isCramped
            } else {
                let count = min(run.last, last) + 1 - offset
                taken += run.locksTaken(by: count, after: taken)
                offset += count
            }
        }
        if loan.recordCount > countBefore {
            let first = hasSkipped ? position : loan.batches.removeLast().lowerBound
            loan.batches.append(first..<position + 1)
        }
        hasSkipped = loan.recordCount == countBefore
        return goesOn
    }

    private mutating func archive(through last: Int64) {
        spans.append(offset...last, .archive, isAlike: spans.last?.change == .archive)
        if taken > 0 { taken += last + 1 - offset }
        offset = last + 1
    }

    /// Passes the record at `offset` if it is not to be delivered now, or else lends up to the next such record.
    /// Returns false if a limit was reached.
    private mutating func take(
        _ run: ShareWindow.Run, through batchLast: Int64, startsBatch: Bool
    ) -> Bool {
        guard run.isFresh else { return lend(run, through: batchLast, startsBatch: startsBatch) }
        while let record = dueRecords.first,
            record.offset < offset || record.time.map({ [now] in $0 <= now }) == true
        {
            dueRecords.removeFirst()
        }
        guard let record = dueRecords.first, record.offset == offset else {
            let last = min(batchLast, (dueRecords.first?.offset ?? .max) - 1)
            return lend(run, through: last, startsBatch: startsBatch)
        }
        if let time = record.time { wait(until: time) } else { archive(through: offset) }
        return spans.count < 2 * ShareWindow.piecesPerStep
    }

    private mutating func wait(until time: Timestamp) {
        let (offset, barrier) = (offset, nextSpanStart)
        spans.append(offset...offset, .wait, isAlike: spans.last?.change == .wait)
        deferred.include(offset, due: time, passed: now) {
            $0.width <= ShareWindow.spanWidth && $0.last < barrier
        }
        if offset >= barrier {
            nextSpanStart = dueSpans.first { $0.first > offset }?.first ?? .max
        }
        self.offset += 1
    }

    /// Lends from `offset` on, within one run and one batch. Returns false if a limit was reached.
    private mutating func lend(
        _ run: ShareWindow.Run, through batchLast: Int64, startsBatch: Bool
    ) -> Bool {
        let (room, isNew) = (maximumLocks - taken, run.isFresh)
        if isNew, startsBatch, room <= 0 { return false }
        let wanted = min(run.last, batchLast) - offset + 1
        let overshoot = isNew && demand.isExact ? 0 : ShareWindow.longestOvershoot
        var count = min(wanted, run.wait == .over ? roomAfterWaits : room + overshoot)
        if demand.isExact { count = min(count, Int64(demand.maximumRecords - loan.recordCount)) }
        if narrowedLast == nil, let size = narrowedSize(of: run) {
            if demand.hasOtherRecords || !loan.ranges.isEmpty { return false }
            (narrowedLast, loan.isAlone) = (offset + size - 1, true)
        }
        if let narrowedLast { count = min(count, narrowedLast - offset + 1) }
        if count <= 0 { return false }

        let last = offset + count - 1
        spans.append(.init(first: offset, last: last, change: .lend))
        if run.wait == .over { roomAfterWaits -= count } else { taken += count }
        if let previous = loan.ranges.last, previous.last.rawValue == offset - 1,
            previous.deliveryCount == run.attempts + 1,
            demand.isExact || !startsBatch || offset - previous.first.rawValue < demand.batchSize
        {
            loan.ranges[loan.ranges.count - 1].last = Offset(last)
        } else {
            loan.ranges.append(
                DeliveryRange(
                    first: Offset(offset), last: Offset(last), state: .acquired,
                    deliveryCount: run.attempts + 1))
        }
        loan.recordCount += Int(count)
        offset = last + 1
        return count == wanted
    }

    /// How many records of a run that has failed often are lent at a time, so that one bad record does not
    /// take its neighbours with it. nil if there is no such limit.
    private func narrowedSize(of run: ShareWindow.Run) -> Int64? {
        let (count, threshold) = (Int(run.attempts), max(2, (deliveryLimit + 1) / 2))
        if count < threshold { return nil }
        if count + 1 >= deliveryLimit { return 1 }
        return max(1, (run.last - offset + 1) >> (count - threshold + 1))
    }
}
