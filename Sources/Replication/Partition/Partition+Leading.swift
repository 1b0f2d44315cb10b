internal import ApusHealing
package import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
package import ApusWireProtocol

/// What a partition does for producers and coordinators while this broker leads it.
extension Partition {
    /// Starts the leader epoch in the log, if this broker leads and has not done so yet.
    @inline(__always) func startEpochIfDue(_ state: inout State) throws(LogError) {
        if state.machine.mustStartEpoch { try startEpoch(&state) }
    }

    private func startEpoch(_ state: inout State) throws(LogError) {
        let log = state.log
        let archived = try archivedEnd(&state)
        if try isTruncationDue(&state) { throw .awaitsTruncation(id) }
        // The batches of a copy have lower epochs than its leader.
        if state.standby?.role.isCopy != true { try log.beginEpoch(state.machine.leadership.epoch) }
        let end = try log.logEndOffset
        let committed = max(log.knownHighWatermark ?? .zero, try log.logStartOffset, archived)
        // No fetch needs waking: the election woke every waiter, and a waiter's read starts the epoch.
        var wakeups = Wakeups()
        let limit = try readLimit(&state)
        let start = state.tier == nil ? startBeforeLoss(try log.logStartOffset, &state) : .zero
        step(
            .epochStarted(
                logEnd: end, logStart: start, highWatermark: committed, limit: limit,
                recovery: recovery(logEnd: end, &state)), &state, &wakeups)
        // A hold may be drained now.
        for (wait, refusal) in wakeups.commits { context.soon { wait.complete(refusal) } }
        try? recoverIfDue(&state)
        if state.machine.role?.needsSync == true { context.soon { [self] in noteFlush() } }
        if log.producerSummary?.silentSince != nil { context.checkTransactions(in: id) }
    }

    /// Records below it are committed. A follower's is the last one that its leader sent.
    func highWatermark(_ state: inout State) throws(LogError) -> Offset {
        try startEpochIfDue(&state)
        return state.machine.role?.highWatermark ?? state.log.knownHighWatermark ?? .zero
    }

    /// Advances the high watermark of a leader that no client or follower has used in this epoch, because
    /// retention and compaction stop there. May open the log, so not for a loop.
    func advanceIdleHighWatermark() {
        guard isLeading else { return }
        // A sync or a recovery may have failed for want of room.
        let needsSync = withState { state in
            // The controller must learn of the loss before the checkpoints forget it.
            if state.machine.mustStartEpoch, hasLostEndAlone(&state) {
                try? startEpochIfDue(&state)
            }
            try? recoverIfDue(&state)
            return state.machine.role?.needsSync == true
        }
        if needsSync { noteFlush() }
        let log = currentLog
        guard let committed = log.highWatermark, committed != log.knownEndOffset else { return }
        // This opens the log without the partition's lock, which loops take. Housekeeping reports errors.
        guard (try? log.logEndOffset) != nil else { return }
        withState { try? startEpochIfDue(&$0) }
    }

    // MARK: Coordinators

    /// The log, if this broker leads in the generation. It is not truncated while the generation lasts.
    ///
    /// nil too while the leader cannot recover, if that writes batches which its coordinator has to replay.
    package func log(leadingIn generation: ReplicaGeneration) -> Log? {
        withState { state in
            guard state.machine.isLeading, state.machine.generation == generation else {
                return nil
            }
            guard state.machine.leadership.isUnclean else { return state.log }
            // The caller's read reports a log that cannot be opened.
            try? startEpochIfDue(&state)
            try? recoverIfDue(&state)
            return mustReplayRecovery(&state) ? nil : state.log
        }
    }

    /// The high watermark, if this broker leads in the generation.
    package func highWatermark(leadingIn generation: ReplicaGeneration) -> Offset? {
        withState { state in
            guard state.machine.isLeading, state.machine.generation == generation else {
                return nil
            }
            // A log that fails here takes no appends either.
            return try? highWatermark(&state)
        }
    }

    // MARK: Producers

    /// When this broker last appended as the leader; `.none` if it never did.
    package var lastAppend: Timestamp { withState { $0.lastAppend } }

    /// Appends batches that have been validated, and wakes those who wait for them.
    ///
    /// When it returns, the records are in the page cache. If the result says that a flush is due or that
    /// replicas are awaited, they may be acknowledged only after `whenAcknowledged`.
    ///
    /// - Parameters:
    ///   - acks: -1 asks that `min.insync.replicas` be in sync and have the records; 0 that nobody waits.
    ///   - terms: what has to hold at the moment of the append.
    /// - Throws: `Refusal` with Kafka's error code; nothing was appended then.
    package func append(
        _ batches: Bytes, acks: Int16, now: Timestamp, on terms: AppendTerms = AppendTerms()
    ) throws(Refusal) -> AppendResult {
        let result = try perform { (state, wakeups) throws(Refusal) in
            try append(batches, acks: acks, now: now, on: terms, &state, &wakeups)
        }
        count(result, bytes: batches.count)
        return result
    }

    @inline(__always) func append(
        _ batches: Bytes, acks: Int16, now: Timestamp, on terms: AppendTerms, _ state: inout State,
        _ wakeups: inout Wakeups
    ) throws(Refusal) -> AppendResult {
        try check(terms, &state)
        if state.machine.isHolding, acks != 0 { try requireNoHold(terms) }
        let hasRefused = !state.refused.isEmpty
        if hasRefused { try requireOrder(of: batches, &state) }
        let result = try append(
            batches, acks: acks, now: now, mustFlush: mustFlush(terms), &state, &wakeups)
        if hasRefused { noteAccepted(batches, &state) }
        // A repeated batch may belong to the previous transaction.
        if result.duplicate { return result }
        state.verifications.note(terms.transaction)
        if terms.vouchesForRecords { state.ordinary.add(result, in: state.machine.generation) }
        return result
    }

    @inline(__always) func count(_ result: AppendResult, bytes: Int) {
        guard let meter, !result.duplicate else { return }
        meter.count(.messagesIn, Int(result.lastOffset.distance(from: result.firstOffset)) + 1)
        meter.count(.bytesIn, bytes)
    }

    private func append(
        _ batches: Bytes, acks: Int16, now: Timestamp, mustFlush: Bool, _ state: inout State,
        _ wakeups: inout Wakeups
    ) throws(Refusal) -> AppendResult {
        do throws(LogError) {
            try startEpochIfDue(&state)
            try recoverIfDue(&state)
        } catch {
            throw Refusal(error)
        }
        let required = state.machine.requiredInSync
        if acks == -1, let inSync = state.machine.role?.inSyncCount, inSync < required {
            throw Refusal(
                .notEnoughReplicas,
                "\(inSync) replicas in sync, min.insync.replicas asks for \(required)")
        }
        let epoch = state.machine.leadership.epoch
        let isAfterGap = state.machine.role?.isGapDue == true
        var result: AppendResult
        do throws(LogError) {
            result =
                try isAfterGap
                ? appendAfterDueGaps(batches, now: now, &state)
                : state.log.append(
                    batches, leaderEpoch: epoch, now: now, gapEnd: gapEnd(&state),
                    flushDuty: .caller)
        } catch {
            throw Refusal(error)
        }
        state.lastAppend = now
        if acks != 0, mustFlush || state.configuration.acknowledgesAfterFlush {
            result.isFlushDue = true
        }
        let end = result.lastOffset.advanced(by: 1)
        if !result.duplicate {
            let hasMoved = state.machine.appended(
                upTo: end, at: context.clock.monotonic(), mayJoin: { context.mayJoin($0, $1) })
            if hasMoved { storeHighWatermark(&state, &wakeups) }
            if state.machine.role?.mustCheckCeiling == true { checkCeiling(&state) }
            wakeups.add(state.followers)
            // Otherwise the caller starts the sync.
            if !result.isFlushDue { startSyncIfDue(&state, &wakeups) }
            if state.machine.role?.hasUncommitted == true, !isAfterGap,
                state.machine.leadership.assignment.replicas.count > 1
            {
                state.uncommitted = UncommittedBatches(
                    batches, result, in: state.machine.generation)
            }
        }
        result.leaderEpoch = epoch
        // A sole replica's high watermark follows its flush.
        result.awaitsReplicas =
            acks == -1 && end > state.machine.role?.highWatermark ?? .zero
            && !(result.isFlushDue && state.machine.leadership.assignment.replicas.count == 1)
        return result
    }

    /// Calls `body` once, when the records of an append may be acknowledged (nil) or never will be. It is
    /// called from any thread, maybe this one. Records that await no replica are flushed.
    ///
    /// - Parameter isWanted: once that is false, `body` need not be called. Call `giveUpWait` then.
    package func whenAcknowledged(
        _ result: AppendResult, while isWanted: (@Sendable () -> Bool)? = nil,
        _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        guard result.awaitsReplicas else { return whenOnDiskAsLeader(result, body) }
        let wait = CommitWait(isWanted: isWanted) { [self] refusal in
            if refusal != nil || !result.isFlushDue || isFlushedAsLeader(result) {
                return body(refusal)
            }
            whenOnDiskAsLeader(result, body)
        }
        let end = result.lastOffset.advanced(by: 1)
        let (isDecided, refusal) = withState { state -> (Bool, Refusal?) in
            // In a later epoch, other records may have the same offsets.
            guard state.machine.isLeading, let role = state.machine.role,
                role.epoch == result.leaderEpoch
            else { return (true, outcome(afterEpochOf: result, state.machine)) }
            if role.highWatermark >= end {
                return (true, role.hasMinimum ? nil : Self.tooFewInSync)
            }
            state.commits.append(wait, until: end)
            return (false, nil)
        }
        // The leader syncs while its followers do.
        if result.isFlushDue { sync(currentLog, upTo: end) { _ in } }
        if isDecided { wait.complete(refusal) }
    }

    /// As `whenOnDisk`, but the end of the leader epoch ends the wait, however long the disk takes.
    private func whenOnDiskAsLeader(
        _ result: AppendResult, _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        let end = result.lastOffset.advanced(by: 1)
        let (waiting, refusal) = withState { state -> ((Log, ReplicaGeneration)?, Refusal?) in
            guard state.machine.isLeading, state.machine.role?.epoch == result.leaderEpoch else {
                return (nil, outcome(afterEpochOf: result, state.machine))
            }
            state.flushes.append(CommitWait(isWanted: nil, complete: body), until: end)
            return ((state.log, state.machine.generation), nil)
        }
        guard let (log, generation) = waiting else {
            // A leader whose epoch has only been renewed still has the records.
            noteFlush()
            return body(refusal)
        }
        sync(log, upTo: end) { [self] refusal in
            // In a later generation, other records may have the same offsets.
            while let wait = withState({
                $0.machine.generation == generation ? $0.flushes.popFirst(upTo: end) : nil
            }) {
                wait.complete(refusal)
            }
        }
    }

    /// What a producer is told when this replica no longer leads in the epoch of its append.
    private func outcome(afterEpochOf result: AppendResult, _ machine: ReplicaMachine) -> Refusal? {
        guard let ended = machine.ended, ended.epoch == result.leaderEpoch,
            result.lastOffset < (result.isFlushDue ? ended.flushed : ended.committed)
        else { return notLeading(machine.phase) }
        return nil
    }

    /// Releases, now or later, a wait of `whenAcknowledged` that is no longer wanted.
    package func giveUpWait() {
        withState { $0.commits.noteAbandoned { $0.isWanted?() != false } }
    }

    /// Calls `body` once, when the records of an append are on disk (nil) or never will be. It is called from
    /// any thread, maybe this one. Syncs are shared with other partitions of the directory.
    package func whenOnDisk(_ result: AppendResult, _ body: @escaping @Sendable (Refusal?) -> Void)
    {
        sync(currentLog, upTo: result.lastOffset.advanced(by: 1), body)
    }

    // MARK: DeleteRecords

    /// Raises the log start offset; -1 stands for the high watermark. Returns the new start, and the leader
    /// epoch for `isDeletedEverywhere`. A tiered partition asks the controller, and its start moves afterwards.
    package func deleteRecords(
        before offset: Offset
    ) throws(Refusal) -> (start: Offset, epoch: LeaderEpoch) {
        try perform { (state, wakeups) throws(Refusal) in
            guard state.machine.isLeading else { throw notLeading(state.machine.phase) }
            if state.standby != nil { throw belongsElsewhere }
            do throws(LogError) {
                let committed = try highWatermark(&state)
                let target = offset == .none ? committed : offset
                guard target.rawValue >= 0, target <= committed else {
                    throw LogError.offsetOutOfRange(
                        requested: target, start: try state.log.logStartOffset, end: committed)
                }
                let epoch = state.machine.leadership.epoch
                if let tier = state.tier {
                    let start = try state.log.earliestOffset
                    if target > start {
                        context.bucket?.trim(
                            self, of: tier.id, in: epoch, ArchiveTrim(start: target))
                    }
                    return (max(start, target), epoch)
                }
                try state.log.advanceLogStart(to: target)
                wakeups.add(state.followers)
                return (try state.log.logStartOffset, epoch)
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// Whether `storeStarts` has work here.
    package var hasUnstoredStart: Bool { currentLog.storedStart != nil }

    /// Makes the deletions durable on this broker, and returns why not for each partition. Blocks.
    package static func storeStarts(of partitions: [Partition]) -> [Refusal?] {
        let logs = partitions.map(\.currentLog)
        let failures = Log.storeStarts(of: logs).map { (ObjectIdentifier($0.log), $0.error) }
        let errors = Dictionary(failures) { first, _ in first }
        return logs.map { errors[ObjectIdentifier($0)].map { Refusal($0) } }
    }

    /// Whether no replica that lives, or could be elected, has records before the offset any more. If so, none joins
    /// the in-sync set with them, so no later leader can bring them back.
    ///
    /// - Throws: NOT_LEADER_OR_FOLLOWER once the epoch of the deletion is over: the next leader may have them.
    package func isDeletedEverywhere(
        before start: Offset, in epoch: LeaderEpoch
    ) throws(Refusal) -> Bool {
        try withState { (state) throws(Refusal) in
            guard let role = state.machine.role, role.epoch == epoch else {
                throw notLeading(state.machine.phase)
            }
            if context.bucket != nil {
                guard let own = try? state.log.earliestOffset, own >= start else { return false }
                // Every later leader knows the head.
                if state.tier?.head?.start ?? .none >= start { return true }
            }
            guard role.allBegin(at: start, mayJoin: context.mayJoin) else { return false }
            if state.tier == nil {
                let told = startBeforeLoss(start, &state)
                state.machine.acknowledgeDeletion(before: told)
            }
            return true
        }
    }

    // MARK: The in-sync set

    /// Proposes to remove lagging replicas from the in-sync set, and stops waiting for those outside it.
    /// Returns whether there is a new proposal.
    func checkLag() -> Bool {
        perform { state, wakeups in
            try? recoverIfDue(&state)
            if state.machine.role?.lacksNote == true { updateReadLimit(&state, &wakeups) }
            step(.lagCheckDue, &state, &wakeups)
            return wakeups.hasProposal
        }
    }

    /// nil unless this broker leads, and has started its epoch.
    var commits: LedPartitionFacts? { withState { $0.machine.role?.commits } }

    /// Proposes to remove those of these followers for which a commit waits. Returns whether there is a new proposal.
    func remove(_ silent: Set<BrokerID>) -> Bool {
        perform { state, wakeups in
            step(.followersSilent(silent), &state, &wakeups)
            return wakeups.hasProposal
        }
    }

    /// The proposal that neither a response nor the metadata has ended.
    var openProposal: LeaderRole.Proposal? { withState { $0.machine.role?.openProposal } }
}

extension Log {
    /// The high watermark that was set last, or else that of the checkpoint.
    var knownHighWatermark: Offset? { highWatermark ?? restoredHighWatermark }
}
