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

    /// The lowest offset that may be lent; nil while the window is full.
    func nextAvailable(_ settings: ShareGroupSettings) -> Int64? {
        let run = runs.first { $0.state == .available } ?? Run(first: end, last: end)
        let room =
            Int64(settings.maximumLocks) + (run.deliveryCount > 0 ? Self.longestOvershoot : 0)
        return run.first - start < room ? run.first : nil
    }

    /// The offsets that are not lent or finished, ascending. The last range has no end.
    var availableOffsets: [Range<Int64>] {
        runs.filter { $0.state == .available }.map { $0.first..<$0.last + 1 } + [end..<Int64.max]
    }

    /// Lends records of `batches`, and archives the offsets on the way that have none to deliver.
    ///
    /// - Parameter batches: consecutive ones of the log, from the first that reaches `offset`.
    mutating func lend(
        from offset: Int64, in batches: [BatchExtent], _ demand: ShareDemand,
        until deadline: MonotonicTime, _ settings: ShareGroupSettings
    ) -> ShareLoan {
        var plan = LendingPlan(self, from: offset, demand, settings)
        for (position, batch) in batches.enumerated() {
            guard plan.visit(batch, at: position) else { break }
        }
        let lock = Lock(deadline: deadline, member: demand.member)
        update(plan.spans) { run, next in
            guard run.state == .available else { return }
            if next == .archived { return run.settle(.archived) }
            (run.state, run.lock) = (.acquired, lock)
            run.deliveryCount = run.nextDeliveryCount
        }
        return plan.loan
    }
}

extension ShareWindow.Run {
    fileprivate var nextDeliveryCount: Int16 { min(deliveryCount, .max - 1) + 1 }
}

/// Walks batches and runs side by side, and decides which offsets to lend and which to archive.
private struct LendingPlan {
    private let runs: [ShareWindow.Run]
    private let demand: ShareDemand
    private let deliveryLimit: Int
    private let maximumLocks: Int64
    /// The window's start, after what this plan archives.
    private var start: Int64
    /// The next offset to decide, and the first run that may contain it.
    private var offset: Int64
    private var runIndex = 0
    /// The last offset of a narrowed loan.
    private var narrowedLast: Int64?
    /// Whether a batch that is not to be sent has followed the last one that is.
    private var hasSkipped = true

    private(set) var spans: [ShareWindow.Span<DeliveryState>] = []
    private(set) var loan = ShareLoan()

    init(
        _ window: ShareWindow, from offset: Int64, _ demand: ShareDemand,
        _ settings: ShareGroupSettings
    ) {
        (runs, start) = (window.runs, window.start)
        self.offset = offset
        self.demand = demand
        deliveryLimit = Int(settings.deliveryLimit)
        maximumLocks = Int64(settings.maximumLocks)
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
            if run.state == .available {
                goesOn = lend(run, through: last, startsBatch: loan.recordCount == countBefore)
            } else {
                offset = min(run.last, last) + 1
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
        spans.append(.init(first: offset, last: last, change: .archived))
        if offset == start { start = last + 1 }
        offset = last + 1
    }

    /// Lends from `offset` on, within one run and one batch. Returns false if a limit was reached.
    private mutating func lend(
        _ run: ShareWindow.Run, through batchLast: Int64, startsBatch: Bool
    ) -> Bool {
        let (room, isNew) = (maximumLocks - (offset - start), run.deliveryCount == 0)
        if isNew, startsBatch, room <= 0 { return false }
        let wanted = min(run.last, batchLast) - offset + 1
        var count = min(wanted, room + (isNew && demand.isExact ? 0 : ShareWindow.longestOvershoot))
        if demand.isExact { count = min(count, Int64(demand.maximumRecords - loan.recordCount)) }
        if narrowedLast == nil, let size = narrowedSize(of: run) {
            if demand.hasOtherRecords || !loan.ranges.isEmpty { return false }
            (narrowedLast, loan.isAlone) = (offset + size - 1, true)
        }
        if let narrowedLast { count = min(count, narrowedLast - offset + 1) }
        if count <= 0 { return false }

        let last = offset + count - 1
        spans.append(.init(first: offset, last: last, change: .acquired))
        if let previous = loan.ranges.last, previous.last.rawValue == offset - 1,
            previous.deliveryCount == run.nextDeliveryCount,
            demand.isExact || !startsBatch || offset - previous.first.rawValue < demand.batchSize
        {
            loan.ranges[loan.ranges.count - 1].last = Offset(last)
        } else {
            loan.ranges.append(
                DeliveryRange(
                    first: Offset(offset), last: Offset(last), state: .acquired,
                    deliveryCount: run.nextDeliveryCount))
        }
        loan.recordCount += Int(count)
        offset = last + 1
        return count == wanted
    }

    /// How many records of a run that has failed often are lent at a time, so that one bad record does not
    /// take its neighbours with it. nil if there is no such limit.
    private func narrowedSize(of run: ShareWindow.Run) -> Int64? {
        let (count, threshold) = (Int(run.deliveryCount), max(2, (deliveryLimit + 1) / 2))
        if count < threshold { return nil }
        if count + 1 >= deliveryLimit { return 1 }
        return max(1, (run.last - offset + 1) >> (count - threshold + 1))
    }
}
