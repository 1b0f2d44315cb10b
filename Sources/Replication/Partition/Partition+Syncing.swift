internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// A leader's syncs, and the `ReadLimit` that follows from them.
///
/// Whoever waits for a sync starts it. If nobody does and readers need one, the partition starts it, one at a time. Each sync
/// moves the high watermark before anybody is told of it, so a producer can read what has been acknowledged.
extension Partition {
    /// Whether records must be on this disk before they are acknowledged, whatever their topic.
    ///
    /// Transactions are as durable as their coordinators' topic. An abort is always synced: without its marker, the aborted
    /// records could pass for those of a later transaction.
    @inline(__always) func mustFlush(_ terms: AppendTerms) -> Bool {
        switch terms.transaction {
        case .plain: false
        case .marker(let marker) where !marker.isCommit: true
        case .within, .marker: context.syncsTransactions.load(ordering: .relaxed)
        }
    }

    func readLimit(_ state: inout State) throws(LogError) -> ReadLimit {
        ReadLimit(
            flushedEnd: try state.log.recoveryPoint,
            isSynced: state.configuration.acknowledgesAfterFlush, note: epochNote(&state))
    }

    /// Calls `body` once, from any thread, when the records below `end` are on disk (nil) or will not be.
    func sync(_ log: Log, upTo end: Offset, _ body: @escaping @Sendable (Refusal?) -> Void) {
        log.commit(upTo: end, on: context.currentLoop) { [self] error in
            let refusal = error.map(Self.refusal(ofFlush:))
            perform { state, wakeups in
                guard let refusal else {
                    // Later records have their own waiters, or a sync that is under way.
                    return updateReadLimit(&state, &wakeups, startsSync: false)
                }
                // The high watermark will not get there.
                guard state.log === log, state.configuration.acknowledgesAfterFlush else { return }
                while let wait = state.commits.popFirst(upTo: end) {
                    wakeups.commits.append((wait, refusal))
                }
            }
            body(refusal)
        }
    }

    /// Whether the records of an append are on this leader's disk and can be read, and no earlier wait for the disk is open.
    func isFlushedAsLeader(_ result: AppendResult) -> Bool {
        withState { state in
            guard state.machine.isLeading, state.machine.role?.epoch == result.leaderEpoch,
                state.machine.role?.highWatermark ?? .none > result.lastOffset,
                state.flushes.isEmpty
            else { return false }
            return (try? state.log.recoveryPoint) ?? .none > result.lastOffset
        }
    }

    /// Shows readers what has got to the disk, and starts a sync for the rest if they need one.
    func noteFlush() { perform { updateReadLimit(&$0, &$1) } }

    func updateReadLimit(_ state: inout State, _ wakeups: inout Wakeups, startsSync: Bool = true) {
        // A log that fails here takes no appends either.
        guard state.machine.isLeading, state.machine.role != nil, let limit = try? readLimit(&state)
        else { return }
        step(.limitChanged(limit), &state, &wakeups)
        if startsSync || limit.note == .missing { startSyncIfDue(&state, &wakeups) }
    }

    @inline(__always) func startSyncIfDue(_ state: inout State, _ wakeups: inout Wakeups) {
        if state.machine.startSyncIfDue() { wakeups.syncEpoch = state.machine.leadership.epoch }
    }

    /// After a failure, the next append or housekeeping tries again.
    @inline(never) func syncForReaders(in epoch: LeaderEpoch) {
        let due = perform { state, wakeups -> (Log, ReplicaGeneration, lacksNote: Bool)? in
            guard state.machine.leadership.epoch == epoch else { return nil }
            // Housekeeping may have flushed enough.
            updateReadLimit(&state, &wakeups, startsSync: false)
            guard state.machine.isLeading, let role = state.machine.role, role.needsSync else {
                step(.syncEnded(epoch), &state, &wakeups)
                return nil
            }
            return (state.log, state.machine.generation, role.lacksNote)
        }
        guard let (log, generation, lacksNote) = due else { return }
        let end = { @Sendable [self] (refusal: Refusal?) in
            let goesOn = perform { state, wakeups in
                if lacksNote, refusal == nil { updateReadLimit(&state, &wakeups) }
                step(.syncEnded(epoch), &state, &wakeups)
                return (refusal == nil || state.machine.generation != generation)
                    && state.machine.role?.needsSync == true
            }
            // A sync can end before its call returns, so the next one starts from a loop.
            if goesOn { context.soon { [self] in noteFlush() } }
        }
        if lacksNote {
            noteEpoch(of: generation, end)
        } else {
            sync(log, upTo: log.knownEndOffset ?? .zero, end)
        }
    }

    private static func refusal(ofFlush error: LogError) -> Refusal {
        guard case .offsetOutOfRange = error else { return Refusal(error) }
        return Refusal(.notLeaderOrFollower, "the records were truncated before they were flushed")
    }
}
