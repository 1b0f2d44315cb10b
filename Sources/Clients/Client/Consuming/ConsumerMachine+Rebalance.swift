internal import ApusPrimitives

/// The steps by which partitions change hands, in order. A step ends only when no hook is running.
enum Handover: Sendable {
    struct Change: Sendable {
        let revoked: [TopicPartition]
        /// What the member owns afterwards; nil if it only gives partitions up.
        let target: Set<TopicPartition>?
    }

    case idle
    /// Delivery has stopped. The loop may still be working on a record.
    case draining(Change)
    /// The `revoked` hook runs.
    case revoking(Change)
    /// Commits of the revoked partitions are under way.
    case committing(Change)
    /// The `assigned` hook runs.
    case assigning
    /// All partitions were lost. The member joins again once the loop has moved on from this
    /// request, so that work on old records cannot commit in the new generation.
    case recovering(ask: Int?)

    var isIdle: Bool { if case .idle = self { true } else { false } }

    var waitsForLoop: Bool {
        switch self {
        case .draining, .recovering: true
        default: false
        }
    }
}

extension ConsumerMachine {
    var memberContext: MemberContext {
        MemberContext(
            owned: fetcher.partitions, isSettled: handover.isIdle && isRunning && failure == nil,
            topics: topics, catalog: catalog)
    }

    /// Returns true if a handover has begun.
    mutating func advanceMembership(_ wake: inout WakeUpTime) -> Bool {
        let context = memberContext
        // A member that is ending needs its coordinator only for as long as it owns partitions.
        let mayJoin = isRunning && failure == nil || !context.owned.isEmpty
        let wanted = group?.advance(context, mayJoin: mayJoin, &wake, into: &effects)
        return apply(wanted, now: wake.now)
    }

    /// Returns true if a handover has begun.
    @discardableResult
    mutating func apply(_ wanted: [MemberEffect]?, now: MonotonicTime) -> Bool {
        var hasBegun = false
        for effect in wanted ?? [] {
            switch effect {
            case .send: continue
            case .needsMetadata:
                catalog.isStale = true
                continue
            case .reconcile(let target): if isRunning { beginHandover(to: target) }
            case .revokeAll: beginHandover(to: nil)
            case .lost:
                group?.abandon()
                lose()
            }
            hasBegun = true
        }
        return hasBegun
    }

    private mutating func beginHandover(to target: Set<TopicPartition>?) {
        let revoked = fetcher.partitions.filter { target?.contains($0) != true }
        fetcher.deactivate(revoked)
        hasAssignment = false
        handover = .draining(Handover.Change(revoked: revoked, target: target))
    }

    /// Drops all partitions at once, and commits nothing.
    mutating func lose() {
        let owned = fetcher.partitions
        group?.commits.failAll(.rebalanced(nil), into: &effects)
        hasAssignment = false
        if case .recovering = handover { return }
        handover = .recovering(ask: fetcher.isHolding(owned) ? fetcher.asks : nil)
        fetcher.remove(owned)
        if !owned.isEmpty { runHook(.lost, owned) }
    }

    private mutating func runHook(_ step: RebalanceStep, _ partitions: [TopicPartition]) {
        runningHooks += 1
        effects.append(.runHook(step, partitions))
    }

    mutating func advanceHandover(now: MonotonicTime) {
        while runningHooks == 0 {
            switch handover {
            case .idle:
                guard !isRunning, !fetcher.readers.isEmpty else { return }
                beginHandover(to: nil)
            case .draining(let change):
                let isBusy =
                    fetcher.isHolding(change.revoked) || awaitsLoopCommit(of: change.revoked)
                if isRunning, isBusy { return }
                handover = .revoking(change)
                if !change.revoked.isEmpty { runHook(.revoked, change.revoked) }
            case .revoking(let change):
                if settings.commitMode != .manual { commitDone(change.revoked, now: now) }
                handover = .committing(change)
            case .committing(let change):
                if group?.commits.mentions(change.revoked) == true { return }
                fetcher.remove(change.revoked)
                handover = .idle
                if let target = change.target, isRunning { assign(target, now: now) }
            case .assigning:
                fetcher.activate()
                (handover, hasAssignment) = (.idle, true)
                rebalances += 1
            case .recovering(let ask):
                if isRunning, ask == fetcher.asks { return }
                handover = .idle
            }
        }
    }

    private mutating func assign(_ target: Set<TopicPartition>, now: MonotonicTime) {
        let added = target.subtracting(fetcher.partitions).sorted()
        fetcher.add(added.map { ($0, .awaitingCommitted) })
        fetcher.apply(catalog, isFresh: false, now: now)
        handover = .assigning
        runHook(.assigned, added)
    }

    /// Leaves the group if the loop has not asked for records within `maxPollInterval`. Progress is
    /// sampled here, at each heartbeat at least, so that the loop need not read the clock.
    mutating func watchLoop(_ wake: inout WakeUpTime) {
        if isLoopWaiting || lastProgress?.asks != fetcher.asks {
            lastProgress = (fetcher.asks, wake.now)
        }
        guard isRunning, !isLoopWaiting, group?.metadata != nil,
            wake.isDue(lastProgress?.time.adding(settings.maxPollInterval))
        else { return }
        group?.leave(now: wake.now)
        lose()
        handover = .recovering(ask: fetcher.asks)
    }
}
