internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Records that wait for another delivery or for their due time, and those that are kept.
extension SharePartition {
    /// What an administrator wants done with kept records.
    package struct KeptOrder: Sendable {
        let offsets: ClosedRange<Int64>
        let discards: Bool
        let reply: @Sendable (_ count: Int64, Refusal?) -> Void

        /// - Parameter reply: called once the change is stored, or has failed.
        package init(
            offsets: ClosedRange<Int64>, discards: Bool,
            reply: @escaping @Sendable (_ count: Int64, Refusal?) -> Void
        ) {
            self.offsets = offsets
            self.discards = discards
            self.reply = reply
        }
    }

    /// The least milliseconds between two scans of the same records.
    private static let scanInterval: Int64 = 200
    /// A timer for a due time is no longer than this, because the wall clock may jump.
    private static let longestTimer: Int64 = 60_000
    private static let orderLimit = 100

    // MARK: Backoff

    /// Ends the waits that are over, and shortens those that the settings no longer allow.
    mutating func endBackoffs(at now: MonotonicTime) {
        guard let ends = window.census.backoffEnds else { return }
        let latest = now.adding(milliseconds: settings.backoff(afterDeliveries: .max))
        guard ends.lowerBound <= now || ends.upperBound > latest else { return }
        window.update { run in
            guard case .backoff(let end) = run.wait else { return }
            run.wait = min(end, latest) <= now ? .over : .backoff(until: min(end, latest))
        }
    }

    /// The stored form of a wait.
    func notBefore(_ wait: ShareWindow.Wait, at now: MonotonicTime) -> Timestamp {
        switch wait {
        case .none, .deferred: Timestamp.none
        case .over: Timestamp(0)
        case .kept: DeliveryRange.never
        // Both the difference and the wall time are rounded down.
        case .backoff(let end): Timestamp(wallTime.rawValue + end.milliseconds(since: now) + 2)
        }
    }

    /// A clock that has gone back makes no wait longer than it was at first.
    func wait(of range: DeliveryRange, at now: MonotonicTime) -> ShareWindow.Wait {
        guard range.state == .available, range.notBefore > Timestamp.none else { return .none }
        if range.notBefore == DeliveryRange.never { return .kept }
        if range.notBefore <= wallTime { return .over }
        let attempts = range.deliveryCount % DeliveryRange.countsPerRound
        let rest = min(
            range.notBefore.rawValue - wallTime.rawValue,
            settings.backoff(afterDeliveries: attempts))
        return .backoff(until: now.adding(milliseconds: rest))
    }

    // MARK: Due times

    /// Starts a scan if one is due and the records of the last ones are mostly lent.
    ///
    /// - Returns: when a scan will be due, if that is what it waits for.
    mutating func startScan(at now: MonotonicTime) -> MonotonicTime? {
        guard scanning.isDue(at: now), !window.dueSpans.isEmpty, !needsCheck, !storing.isFailing,
            window.census.ready < Int64(settings.maximumLocks),
            window.runs.count < ShareWindow.crowdedRuns || !window.runs.contains(where: \.isActive)
        else { return nil }
        func time(_ span: DueSpan) -> Int64 {
            max(span.next.rawValue, span.passed.rawValue + Self.scanInterval)
        }
        let wall = wallTime.rawValue
        guard var span = window.dueSpans.min(by: { time($0) < time($1) }) else { return nil }
        if time(span) > wall {
            return now.adding(milliseconds: min(time(span) - wall, Self.longestTimer))
        }
        // A span that cannot be read must not hold up the others.
        if scanning.isFailing, let failed = scanned?.last {
            let due = window.dueSpans.filter { time($0) <= wall }
            span = due.first { $0.first > failed } ?? due.first ?? span
        }
        (scanned, scanning.isRunning) = (span, true)
        effects.append(.scan(span.first...span.last, readsCommitted: settings.readsCommitted))
        return nil
    }

    /// - Parameter result: the due records from the effect's first offset through `end`, ascending.
    package mutating func didScan(
        _ result: Result<(records: [DueRecord], end: Int64), Refusal>, at now: MonotonicTime
    ) {
        guard case .success(let found) = result else {
            return scanning.finish(failed: true, at: now)
        }
        scanning.finish(failed: false, at: now)
        // The state may have been replaced meanwhile.
        guard let scanned,
            let index = window.dueSpans.firstIndex(where: { $0.last == scanned.last }),
            window.dueSpans[index].first >= scanned.first
        else { return }
        let deleted = window.release(
            fromSpanAt: index, found.records, through: found.end,
            limit: Int64(settings.maximumLocks), at: wallTime)
        tally.dropped.add(Int(clamping: deleted), .deleted)
    }

    /// The spans for the next write: those that have changed, after removals of those that are gone.
    var changedSpans: [DueSpan] {
        func removal(_ first: Int64, _ last: Int64) -> DueSpan {
            DueSpan(first: first, last: last, passed: Timestamp(0), next: Timestamp(0), count: 0)
        }
        let spans = window.dueSpans
        guard let storedSpans else { return [removal(0, .max - 1)] + spans }
        func missing(_ all: [DueSpan], in others: [DueSpan]) -> [DueSpan] {
            var rest = others[...]
            return all.filter { span in
                while let other = rest.first, other.first < span.first { rest.removeFirst() }
                return rest.first != span
            }
        }
        return missing(storedSpans, in: spans).map { removal($0.first, $0.last) }
            + missing(spans, in: storedSpans)
    }

    // MARK: Kept records

    /// Unless this throws, the order's reply is in a later `respond`.
    package mutating func submit(_ order: KeptOrder, at now: MonotonicTime) throws(Refusal) {
        guard keptOrders.count < Self.orderLimit else {
            throw Refusal(.requestTimedOut, "too many requests wait for the share partition")
        }
        try prepareFetch(at: now)
        keptOrders.append(order)
    }

    mutating func carryOutOrders() {
        guard phase == .active, !needsCheck else { return }
        for order in exchange(&keptOrders, with: []) {
            var count: Int64 = 0
            let last = min(order.offsets.upperBound, window.end - 1)
            if order.offsets.lowerBound <= last {
                window.update([.init(first: order.offsets.lowerBound, last: last, change: ())]) {
                    run, _ in
                    guard run.wait == .kept else { return }
                    if order.discards {
                        run.settle(.archived)
                    } else if run.beginRound() {
                        run.deliveryCount -= run.attempts
                    } else {
                        return
                    }
                    count += run.count
                }
            }
            if order.discards { tally.dropped.add(Int(clamping: count), .deliveryLimit) }
            unwrittenReplies.append { [count] in order.reply(count, $0) }
        }
    }

    mutating func failOrders(_ refusal: Refusal) {
        let replies = exchange(&keptOrders, with: []).map { order -> Reply in
            { order.reply(0, $0) }
        }
        if !replies.isEmpty { effects.append(.respond(replies, refusal)) }
    }

    /// Makes one run of neighbours that are finished. Behind a record that waits or is kept, there would be no end
    /// to them otherwise.
    mutating func joinFinished() {
        guard !window.census.isEmpty, window.runs.count > ShareShard.fewRanges / 2 else { return }
        var stretches: [ShareWindow.Span<Void>] = []
        for (left, right) in zip(window.runs, window.runs.dropFirst())
        where left.state.isFinished && right.state.isFinished {
            let first = stretches.last?.last == left.last ? right.first : left.first
            stretches.append(first...right.last, (), isAlike: true)
        }
        window.update(stretches) { run, _ in run.erase() }
    }
}

extension ShareWindow.Run {
    /// Makes the records available with a count that outranks all that is stored. Returns false if there is none.
    mutating func beginRound() -> Bool {
        guard deliveryCount < .max - 2 * DeliveryRange.countsPerRound else { return false }
        deliveryCount += DeliveryRange.countsPerRound
        settle(.available)
        return true
    }
}
