internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Loading and writing the state, and dead letters.
extension SharePartition {
    /// How long fetches get a read's error before the state is read again.
    private static let refusalMilliseconds: Int64 = 100
    /// The most dead letters of one attempt.
    private static let letterLimit: Int64 = 500

    var hasUnwrittenChanges: Bool {
        storedStart.rawValue < window.start || !unwrittenReplies.isEmpty
            || window.runs.contains { $0.storage == .unwritten }
            || storedSpans != window.dueSpans
    }

    /// What the inputs since the last call ask for, in order.
    package mutating func takeEffects(at now: MonotonicTime) -> [Effect] {
        // Records below the log's start may have been released since.
        logStarts(at: Offset(logStart))
        endBackoffs(at: now)
        if !keptOrders.isEmpty { carryOutOrders() }
        let wasWaiting = lettering.notBefore != nil
        var mayWriteLetters = lettering.isDue(at: now)
        // The group may have been reset or deleted during the delay, so a retry reads the state first.
        if wasWaiting, mayWriteLetters, phase == .active { needsCheck = true }
        if lettering.isFailing, needsCheck { mayWriteLetters = false }
        if phase == .active, mayWriteLetters || settings.deadLetterTopic == nil { startLetters() }
        if storing.isDue(at: now) { startStoring(at: now) }

        let scan = startScan(at: now) ?? scanning.notBefore
        var next = [
            storing.notBefore, lettering.notBefore, scan, window.census.backoffEnds?.lowerBound,
        ].compactMap { $0 }.min()
        for run in window.runs {
            if let deadline = run.lock?.deadline { next = min(next ?? deadline, deadline) }
        }
        if let next, timer.map({ next < $0 }) ?? true {
            timer = next
            effects.append(.setTimer(next))
        }
        let offset = nextOffset
        if offset != nil, offset != announcedOffset { effects.append(.wake) }
        announcedOffset = offset
        return exchange(&effects, with: [])
    }

    /// Fails every acknowledgement that waits, and forgets the state.
    package mutating func unload(_ refusal: Refusal) {
        respond(
            exchange(&writingReplies, with: []) + exchange(&unwrittenReplies, with: []), refusal)
        (phase, window, storedStart) = (.unloaded, ShareWindow(start: .zero), .none)
        (needsCheck, logStart) = (false, 0)
        storedSpans = []
        failOrders(refusal)
        effects.append(.wake)
    }

    private mutating func startStoring(at now: MonotonicTime) {
        switch phase {
        case .loading: effects.append(.read)
        case .choosing:
            // Nobody knows how far the group had come, and no job may be skipped.
            let wasLost = stateEpoch == SharePartitionState.restoredEpoch
            effects.append(.chooseStart(wasLost ? .earliest : settings.offsetReset))
        // Writes may fail until more records are finished, and none is lent before the check.
        case .active where needsCheck && storing.isFailing && unwrittenReplies.isEmpty:
            effects.append(.read)
        case .active where hasUnwrittenChanges: effects.append(.write(takeChange(at: now)))
        case .active where needsCheck: effects.append(.read)
        // New records are lent only after a success, even if the failed write had nothing new.
        case .active where storing.isFailing: effects.append(.write(takeChange(at: now)))
        case .active, .unloaded, .refused: return
        }
        storing.isRunning = true
    }

    private mutating func respond(_ replies: [Reply], _ refusal: Refusal?) {
        if !replies.isEmpty { effects.append(.respond(replies, refusal)) }
    }

    // MARK: Reading

    package mutating func didRead(
        _ result: Result<SharePartitionState, Refusal>, at now: MonotonicTime
    ) {
        switch result {
        case .success(let stored):
            needsCheck = false
            let start = stored.startOffset
            let isOurs =
                phase == .active && stored.stateEpoch == stateEpoch && start >= storedStart
                && start.rawValue <= window.start
            if isOurs, hasUnwrittenChanges {
                // Only a write shows that writes succeed again.
                storing.isRunning = false
                return
            }
            storing.finish(failed: false, at: now)
            if isOurs { return }
            if phase == .active {
                unload(Refusal(.notLeaderOrFollower, "the group's offsets have been reset"))
            }
            stateEpoch = stored.stateEpoch
            sequence = stored.sequence
            guard stored.startOffset >= .zero else {
                phase = .choosing
                return
            }
            let loaded = ShareWindow(
                start: stored.startOffset, stored: stored.ranges, dueSpans: stored.dueSpans
            ) { wait(of: $0, at: now) }
            (window, storedSpans) = (loaded, stored.dueSpans)
            (phase, storedStart) = (.active, stored.startOffset)
        case .failure(let error):
            let refusal = error.endingSharePartition
            storing.finish(failed: refusal == nil, with: error, at: now)
            guard let refusal else {
                return failOrders(Refusal(.coordinatorNotAvailable, error.message))
            }
            unload(refusal)
            phase = .refused(refusal, until: now.adding(milliseconds: Self.refusalMilliseconds))
        }
    }

    /// - Parameter offset: nil if the log cannot say yet.
    package mutating func didChooseStart(_ offset: Offset?, at now: MonotonicTime) {
        storing.finish(failed: offset == nil, at: now)
        guard let offset, phase == .choosing else { return }
        (phase, window) = (.active, ShareWindow(start: offset))
    }

    // MARK: Writing

    private mutating func takeChange(at now: MonotonicTime) -> SharePartitionState {
        joinFinished()
        var ranges: [DeliveryRange] = []
        for run in window.runs where run.storage == .unwritten {
            // Lent again since the change. The loan is not stored.
            let isLent = run.state == .acquired
            let state = isLent ? .available : run.state
            ranges.append(
                DeliveryRange(
                    first: Offset(run.first), last: Offset(run.last), state: state,
                    deliveryCount: run.deliveryCount - (isLent ? 1 : 0),
                    notBefore: notBefore(state == .available ? run.wait : .none, at: now)))
        }
        window.update { if $0.storage == .unwritten { $0.storage = .writing } }
        writingReplies = exchange(&unwrittenReplies, with: [])
        writtenStart = Offset(window.start)
        writtenSpans = window.dueSpans
        var change = SharePartitionState(
            stateEpoch: stateEpoch, leaderEpoch: leaderEpoch, startOffset: writtenStart,
            deliveryCompleteCount: window.finishedCount, ranges: ranges)
        if storedSpans != writtenSpans { change.dueSpans = changedSpans }
        if sequence > 0 || !writtenSpans.isEmpty || !change.dueSpans.isEmpty { sequence += 1 }
        change.sequence = sequence
        return change
    }

    package mutating func didWrite(_ error: Refusal?, at now: MonotonicTime) {
        if let refusal = error?.endingSharePartition {
            storing.finish(failed: false, at: now)
            return unload(refusal)
        }
        storing.finish(failed: error != nil, with: error, at: now)
        window.update {
            if $0.storage == .writing { $0.storage = error == nil ? .stored : .unwritten }
        }
        if error == nil {
            (storedStart, storedSpans) = (writtenStart, writtenSpans)
            if !window.dueSpans.isEmpty { window.absorbFinished() }
        } else if storedSpans != writtenSpans {
            storedSpans = nil
        }
        respond(
            exchange(&writingReplies, with: []),
            error.map { Refusal(.coordinatorNotAvailable, $0.message) })
    }

    // MARK: Dead letters

    private mutating func startLetters() {
        if settings.deadLetterTopic != nil, window.census.keptRuns > 0 {
            window.update { if $0.wait == .kept { $0.giveUp(.deliveryLimit) } }
        }
        guard window.runs.contains(where: { $0.state == .archiving }) else { return }
        let (limit, keeps) = (settings.deliveryLimit, settings.keepsFailedRecords)
        guard settings.deadLetterTopic != nil else {
            var dropped = tally.dropped
            window.update { run in
                guard run.state == .archiving else { return }
                let failure = run.likelyFailure(limit: limit)
                if keeps, failure == .deliveryLimit, run.beginRound() {
                    run.wait = .kept
                } else {
                    dropped.add(Int(clamping: run.count), failure)
                    run.settle(.archived)
                }
            }
            tally.dropped = dropped
            return
        }
        var (letters, room) = ([Undeliverable](), Self.letterLimit)
        for run in window.runs where run.state == .archiving && run.storage == .stored && room > 0 {
            let count = min(run.count, room)
            room -= count
            letters.append(
                Undeliverable(
                    first: Offset(run.first), last: Offset(run.first + count - 1),
                    deliveryCount: run.attempts,
                    failure: run.likelyFailure(limit: limit)))
        }
        if letters.isEmpty { return }
        lettering.isRunning = true
        effects.append(.writeLetters(letters, settings))
    }

    /// Archives the offsets of an effect's `letters` that hold no record, and returns the others.
    ///
    /// - Parameters:
    ///   - empty: ascending.
    ///   - deletedCount: how many of them were deleted, and may have had a record. They count as dropped.
    package mutating func finish(
        empty: [Offset], deletedCount: Int, among letters: [Undeliverable]
    ) -> [Undeliverable] {
        // The state may have been replaced meanwhile.
        let spans = empty.map(\.rawValue).filter { $0 < window.end }.map {
            ShareWindow.Span(first: $0, last: $0, change: ())
        }
        window.update(spans) { run, _ in if run.state == .archiving { run.settle(.archived) } }
        tally.dropped.add(deletedCount, .deleted)
        return letters.flatMap { letter in
            let inside = empty.filter { letter.first <= $0 && $0 <= letter.last }
            let firsts = [letter.first] + inside.map { $0.advanced(by: 1) }
            let lasts = inside.map { $0.advanced(by: -1) } + [letter.last]
            return zip(firsts, lasts).filter { $0 <= $1 }.map {
                Undeliverable(
                    first: $0, last: $1, deliveryCount: letter.deliveryCount,
                    failure: letter.failure)
            }
        }
    }

    /// - Parameters:
    ///   - letters: those of the effect, or what `finish(empty:)` has left of them.
    ///   - count: how many of their records, from the first on, have a committed letter. The others are retried.
    ///   - error: why there are others.
    package mutating func didWriteLetters(
        _ letters: [Undeliverable], count: Int, error: Refusal? = nil, at now: MonotonicTime
    ) {
        var (spans, rest) = ([ShareWindow.Span<Void>](), Int64(count))
        for letter in letters {
            let (first, size) = (
                letter.first.rawValue, letter.last.distance(from: letter.first) + 1
            )
            // The state may have been replaced meanwhile.
            if rest > 0, letter.last.rawValue < window.end {
                spans.append(.init(first: first, last: first + min(size, rest) - 1, change: ()))
            }
            rest -= size
        }
        lettering.finish(failed: rest < 0, with: error, at: now)
        // Retries write no state, so only a read would show that the group has been deleted.
        if rest < 0 { needsCheck = phase == .active }
        window.update(spans) { run, _ in if run.state == .archiving { run.settle(.archived) } }
    }
}

extension ShareWindow.Run {
    /// The failure is not stored, so the next leader goes by the delivery count.
    fileprivate func likelyFailure(limit: Int16) -> DeliveryFailure {
        failure ?? (attempts < limit ? .rejected : .deliveryLimit)
    }
}

extension Refusal {
    /// What clients are told if this error of the share coordinator is final; nil if a retry may succeed.
    fileprivate var endingSharePartition: Refusal? {
        switch code {
        case .fencedLeaderEpoch, .fencedStateEpoch: Refusal(.notLeaderOrFollower, message)
        case .invalidRequest, .unknownTopicOrPartition, .unknownTopicId, .groupIdNotFound:
            Refusal(.unknownTopicOrPartition, message)
        default: nil
        }
    }
}
