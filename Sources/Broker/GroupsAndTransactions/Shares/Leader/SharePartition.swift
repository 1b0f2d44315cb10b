package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// One share group's view of one partition, while one broker leads that partition. Performs no I/O.
///
/// States: *unloaded*; *loading*; *choosing* its first start offset; *active*; *refused* by the share coordinator.
/// Inputs: the mutating methods. Effects: `Effect`, which the driver collects with `takeEffects` after each input.
///
/// A change takes effect in memory at once and is never taken back. It is written afterwards, with all others
/// since the last write, and again until a write succeeds. So the stored state is always an earlier form of this
/// one, even if a write that timed out was committed. An acknowledgement succeeds only once it is stored.
///
/// Invariant: at most one read or write, one batch of dead letters and one scan are under way.
package struct SharePartition: Sendable {
    package typealias Reply = @Sendable (Refusal?) -> Void

    package enum Effect: Sendable {
        /// Read the stored state, and call `didRead`.
        case read
        /// Find the offset for `share.auto.offset.reset`, and call `didChooseStart`.
        case chooseStart(ShareGroupSettings.OffsetReset)
        /// Write the change, and call `didWrite`.
        case write(SharePartitionState)
        /// Write dead letters for the ranges, and call `didWriteLetters`.
        case writeLetters([Undeliverable], ShareGroupSettings)
        /// Find the due times of the records at these offsets, or at the first of them, and call `didScan`.
        case scan(ClosedRange<Int64>, readsCommitted: Bool)
        /// Call `timerFired` no later than this.
        case setTimer(MonotonicTime)
        /// A waiting fetch may now get records or an error.
        case wake
        case respond([Reply], Refusal?)
    }

    /// Records that are due for dead letters.
    package struct Undeliverable: Equatable, Sendable {
        package let first: Offset
        package let last: Offset
        package let deliveryCount: Int16
        package let failure: DeliveryFailure
    }

    /// Records, counted for metrics.
    package struct Tally: Equatable, Sendable {
        package var accepted = 0, released = 0, rejected = 0, renewed = 0, expired = 0
        package var dropped = DroppedRecords()

        package init() {}
    }

    enum Phase: Equatable {
        case unloaded, loading, choosing, active
        case refused(Refusal, until: MonotonicTime)
    }

    /// Something that runs once at a time, and again after a delay if it fails.
    struct Attempts: Sendable {
        var isRunning = false
        private(set) var notBefore: MonotonicTime?
        private var backoff: Backoff
        private(set) var isFailing = false
        /// Why the last attempt failed, if that is known.
        private(set) var error: Refusal?

        init(delays: ClosedRange<Int64>) { backoff = Backoff(delays) }

        mutating func isDue(at now: MonotonicTime) -> Bool {
            if let time = notBefore, time <= now { notBefore = nil }
            return !isRunning && notBefore == nil
        }

        mutating func finish(failed: Bool, with error: Refusal? = nil, at now: MonotonicTime) {
            (isRunning, isFailing) = (false, failed)
            self.error = failed ? error : nil
            if failed {
                notBefore = now.adding(milliseconds: backoff.next())
            } else {
                backoff.reset()
            }
        }
    }

    package var settings: ShareGroupSettings
    /// The time by which records are due. The driver sets it before each input.
    package var wallTime = Timestamp(0)
    package var tally = Tally()
    package private(set) var leaderEpoch: LeaderEpoch
    var phase = Phase.unloaded
    var window = ShareWindow(start: .zero)
    /// The log's start, as far as it is known.
    var logStart: Int64 = 0
    var stateEpoch: Int32 = 0
    /// The highest start offset that is known to be stored, and the one that is being written.
    var storedStart = Offset.none
    var writtenStart = Offset.none
    /// The stored state may have been replaced, so it is read again before anything is lent.
    var needsCheck = false
    /// They wait for the next write, and for the one under way.
    var unwrittenReplies: [Reply] = []
    var writingReplies: [Reply] = []
    /// Of reading, choosing the start offset, and writing.
    var storing = Attempts(delays: 50...1000)
    var lettering = Attempts(delays: 100...10_000)
    var scanning = Attempts(delays: 50...1000)
    /// The span of the scan that is under way, or of the last one.
    var scanned: DueSpan?
    /// The spans that are known to be stored, or nil after a failed write, and those that are being written.
    var storedSpans: [DueSpan]? = []
    var writtenSpans: [DueSpan] = []
    var sequence: Int64 = 0
    /// They wait until the state is loaded.
    var keptOrders: [KeptOrder] = []
    var timer: MonotonicTime?
    /// `nextOffset` when the waiting fetches last had a reason to ask.
    var announcedOffset: Offset?
    var effects: [Effect] = []

    package init(leaderEpoch: LeaderEpoch, settings: ShareGroupSettings) {
        self.leaderEpoch = leaderEpoch
        self.settings = settings
    }

    /// Where a fetch reads; nil while nothing can be lent.
    ///
    /// - Nothing is lent before the first start offset is stored: the next leader would choose a later one.
    /// - While writes fail, a fetch starts only inside the window. Finishing those records shortens the state,
    ///   which a share coordinator that is out of memory waits for.
    package var nextOffset: Offset? {
        guard phase == .active, storedStart != .none, !needsCheck,
            let offset = window.nextAvailable(settings), !storing.isFailing || offset < window.end
        else { return nil }
        return Offset(offset)
    }

    /// The offsets that a fetch may acquire, ascending.
    package var availableOffsets: [Range<Int64>] { window.offsets(where: \.isLendable) }
    /// Those of them whose due times `acquire` has to be told.
    package var freshOffsets: [Range<Int64>] { window.offsets(where: \.isFresh) }

    /// Whether records wait or are kept, so that no fetch may come to the first of them.
    package var holdsRecords: Bool { !window.census.isEmpty }
    /// Whether nothing is lent until there are fewer kept records.
    package var keepsTooMany: Bool { window.keepsTooMany }

    /// Whether `prepareFetch` has something to do.
    package var needsLoading: Bool {
        switch phase {
        case .unloaded, .refused: true
        case .loading, .choosing, .active: false
        }
    }

    /// Why dead letters that are due cannot be written, and why the state cannot be read or stored.
    package var stall: (letters: Refusal?, state: Refusal?) {
        (lettering.error != nil && archivingCount > 0 ? lettering.error : nil, storing.error)
    }

    /// Whether nothing would be lost if the share partition were unloaded.
    package var isIdle: Bool {
        if storing.isRunning || lettering.isRunning || scanning.isRunning { return false }
        if !keptOrders.isEmpty { return false }
        return phase != .active
            || !hasUnwrittenChanges
                && !window.runs.contains { $0.state == .acquired || $0.state == .archiving }
    }

    /// The records that wait for their dead letters.
    package var archivingCount: Int {
        Int(Int32(clamping: window.runs.reduce(0) { $0 + ($1.state == .archiving ? $1.count : 0) }))
    }

    /// The same broker leads in the next epoch too, as when a follower is removed. Locks stay.
    package mutating func continueLeading(in epoch: LeaderEpoch) {
        leaderEpoch = epoch
        effects.append(.wake)
    }

    // MARK: Members

    /// A session has added this partition. The group may have been empty meanwhile, and its offsets altered or
    /// deleted, of which nobody tells the leader.
    package mutating func sessionJoined() {
        if phase == .active { needsCheck = true }
    }

    /// Starts loading if necessary. Throws what the share coordinator has just refused a read with.
    package mutating func prepareFetch(at now: MonotonicTime) throws(Refusal) {
        if case .refused(let refusal, let end) = phase {
            if now < end { throw refusal }
            phase = .unloaded
        }
        if phase == .unloaded { phase = .loading }
    }

    /// - Parameters:
    ///   - batches: consecutive ones of the log, from the first that reaches `nextOffset`.
    ///   - dueRecords: ascending. It has all of those at the batches' `freshOffsets`.
    package mutating func acquire(
        from batches: [BatchExtent], dueRecords: [DueRecord] = [], _ demand: ShareDemand,
        at now: MonotonicTime
    ) -> ShareLoan {
        guard let offset = nextOffset else { return ShareLoan() }
        defer { announcedOffset = nextOffset }
        let end = Offset(window.end)
        let allowed = storing.isFailing ? Array(batches.prefix { $0.first < end }) : batches
        let (loan, deferred) = window.lend(
            from: offset.rawValue, in: allowed, demand, due: (dueRecords, wallTime),
            until: lockDeadline(now), settings)
        if !deferred.isEmpty {
            window.add(deferred, at: wallTime, except: scanning.isRunning ? scanned?.last : nil)
        }
        return loan
    }

    /// Applies all of the acknowledgements, or throws and applies none. Unless it throws, `reply` is in a later
    /// `respond`.
    package mutating func acknowledge(
        _ acknowledgements: Acknowledgements, by member: ExactString, at now: MonotonicTime,
        reply: @escaping Reply
    ) throws(Refusal) {
        guard phase == .active else { throw Self.notLoaded }
        let floor = window.start
        let spans = acknowledgements.spans.filter { $0.last >= floor }.map {
            ShareWindow.Span(first: max($0.first, floor), last: $0.last, change: $0.change)
        }
        try check(spans, of: member)
        let (settings, deadline) = (settings, lockDeadline(now))
        var tally = tally
        window.update(spans) { run, kind in
            switch kind {
            case .gap: run.settle(.archived)
            case .accept:
                run.settle(.acknowledged)
                tally.accepted += Int(run.count)
            case .release:
                run.release(settings, failedAt: acknowledgements.isParting ? nil : now)
                tally.released += Int(run.count)
            case .reject:
                run.giveUp(.rejected)
                tally.rejected += Int(run.count)
            case .renew:
                run.lock?.deadline = deadline
                tally.renewed += Int(run.count)
            }
        }
        self.tally = tally
        // Success also promises that the skipped offsets never return, so their end must be stored too.
        let skipsUnstored = acknowledgements.spans.contains {
            $0.first < floor && $0.last >= storedStart.rawValue
        }
        if skipsUnstored || spans.contains(where: { $0.change != .renew }) {
            unwrittenReplies.append(reply)
        } else {
            effects.append(.respond([reply], nil))
        }
    }

    package static let notLoaded = Refusal(
        .unknownTopicOrPartition, "this broker has not loaded the share partition")

    private func check(
        _ spans: [ShareWindow.Span<Acknowledgements.Kind>], of member: ExactString
    ) throws(Refusal) {
        guard let last = spans.last?.last else { return }
        if last >= window.end {
            throw Refusal(
                window.runs.isEmpty ? .invalidRecordState : .invalidRequest,
                "offset \(last) is not in flight")
        }
        if !settings.allowsRenewal, spans.contains(where: { $0.change == .renew }) {
            throw Refusal(.invalidRecordState, "the group does not allow locks to be renewed")
        }
        guard zip(spans, spans.dropFirst()).allSatisfy({ $0.last < $1.first }),
            window.isHeld(spans, by: member)
        else { throw Refusal(.invalidRecordState, "a record is not acquired by this member") }
    }

    /// The member's session has ended. Its deliveries still count.
    package mutating func release(_ member: ExactString) {
        let (settings, holder) = (settings, ShareWindow.Holder(member))
        window.update { if $0.lock?.holder == holder { $0.release(settings, failedAt: nil) } }
    }

    /// The member no longer fetches this partition, as after a rebalance. It may still acknowledge its records.
    package mutating func memberLeft(_ member: ExactString) {
        let holder = ShareWindow.Holder(member)
        window.update { if $0.lock?.holder == holder { $0.lock?.isOrphaned = true } }
    }

    // MARK: Time and the log

    package mutating func timerFired(at now: MonotonicTime) {
        timer = nil
        let settings = settings
        var count = 0
        window.update { run in
            guard let lock = run.lock, lock.deadline <= now else { return }
            run.release(settings, failedAt: now)
            count += Int(run.count)
        }
        tally.expired += count
    }

    /// Ends the records below `offset`, which cannot be delivered any more:
    ///
    /// - One that was never delivered is dropped.
    /// - One that waits for another attempt, or is kept, has failed.
    /// - One that is acquired stays with its member, and fails unless that accepts it.
    package mutating func logStarts(at offset: Offset) {
        guard phase == .active else { return }
        logStart = max(logStart, offset.rawValue)
        guard logStart > window.start else { return }
        var unread = Int(clamping: window.dropSpans(below: logStart))
        window.update([.init(first: window.start, last: logStart - 1, change: ())]) { run, _ in
            guard run.state == .available else { return }
            if run.deliveryCount > 0 { return run.giveUp(.deleted) }
            run.settle(.archived)
            unread &+= Int(clamping: run.count)
        }
        tally.dropped.add(unread, .deleted)
    }

    private func lockDeadline(_ now: MonotonicTime) -> MonotonicTime {
        now.adding(milliseconds: Int64(settings.lockDuration))
    }
}

extension ShareWindow.Run {
    /// - Parameter time: nil if the member gives the records back without having failed at them.
    fileprivate mutating func release(_ settings: ShareGroupSettings, failedAt time: MonotonicTime?)
    {
        let isExhausted = attempts >= settings.deliveryLimit
        if isExhausted, settings.deadLetterTopic != nil || !settings.keepsFailedRecords {
            return giveUp(.deliveryLimit)
        }
        let delay = lock?.isOrphaned == true ? 0 : settings.backoff(afterDeliveries: attempts)
        settle(.available)
        if isExhausted {
            wait = .kept
        } else if let time, delay > 0 {
            wait = .backoff(until: time.adding(milliseconds: delay))
        }
    }

    /// If the group has no dead-letter topic, `takeEffects` archives them before anything is stored.
    mutating func giveUp(_ failure: DeliveryFailure) {
        settle(.archiving)
        self.failure = failure
    }
}
