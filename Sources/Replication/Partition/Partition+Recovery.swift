internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Carries out a `LeaderRecovery` when the epoch starts, before the leader takes a record or a follower joins.
///
/// 1. If committed records may be missing, it aborts the open transactions. Their markers may be among those records, and
///    the producers' next commits would adopt them.
/// 2. `__transaction_state` gets its gap at once, because that fences the producers. Any other gets it with its next record.
/// 3. It tells the controller, which until then asks the same of every later leader.
///
/// If the disk is full, readers are served, and each append and housekeeping tries again.
extension Partition {
    /// So many gaps leave room for records within the 2^31 offsets of a segment.
    private static let mostJoinedGaps = 16

    private var fencesProducers: Bool { id.topic == CoordinatorTopic.transactions }

    /// Zero unless the partition has ever lost committed records.
    @inline(__always) func gapEnd(_ state: inout State) -> Offset {
        state.machine.role?.recovery.gapEnd ?? .zero
    }

    func recovery(logEnd: Offset, _ state: inout State) -> LeaderRecovery {
        let leadership = state.machine.leadership
        var details = leadership.recovery
        var loss: LeaderRecovery.Loss?
        if leadership.isUnclean {
            // The shortened replica knows only its last checkpoint, and a longer log shows that it had more. Open
            // transactions could lack markers all the same.
            let isWhole =
                details.lostEnd > .zero && logEnd == details.lostEnd && state.log.loss?.end == nil
                && (try? state.log.openTransactions.isEmpty) == true
            loss = details.hasFlushedRecords || isWhole ? .unflushed : .committed
            // The lost records have passed it.
            if details.lostEnd > details.ceiling { details.ceiling = .zero }
        }
        if hasLostEndAlone(&state), let end = state.log.loss?.end?.upperBound {
            loss = .committed
            if !leadership.isUnclean {
                details.ceiling = max(
                    OffsetGap.ceiling(named: details.ceiling, gapEnd: details.gapEnd), end)
            }
        }
        // A copy gets the same records again from its source.
        if state.standby?.role.isCopy == true { loss = leadership.isUnclean ? .unflushed : nil }
        #if APUS_SABOTAGE
        if isSabotaged("offsetsUsedAgain") {
            return LeaderRecovery(
                logEnd: logEnd, loss: loss.map { _ in .unflushed }, lastGapEnd: .zero)
        }
        #endif
        return LeaderRecovery(
            logEnd: logEnd, loss: loss, lastGapEnd: details.gapEnd, ceiling: details.ceiling,
            alwaysSkips: fencesProducers)
    }

    @inline(never) func checkCeiling(_ state: inout State) {
        guard state.machine.proposeCeiling(at: context.clock.monotonic()) else { return }
        context.soon { [self] in context.propose(self) }
    }

    /// After a clean stop, a sole replica's log is compared with what it had only when it is first used. The controller
    /// does not know of that loss. Coordinators keep no offsets that a user knows.
    func hasLostEndAlone(_ state: inout State) -> Bool {
        let leadership = state.machine.leadership
        guard leadership.assignment.replicas.count == 1, let lost = state.log.loss?.end else {
            return false
        }
        return lost.upperBound > max(leadership.recovery.gapEnd, state.log.knownEndOffset ?? .zero)
            && !InternalTopics.contains(id.topic)
    }

    @inline(__always) func recoverIfDue(_ state: inout State) throws(LogError) {
        guard let loss = state.machine.role?.recovery.openLoss, state.machine.isLeading else {
            return
        }
        try recover(from: loss, &state)
    }

    @inline(never) private func recover(from loss: LeaderRecovery.Loss, _ state: inout State)
        throws(LogError)
    {
        var wakeups = Wakeups()
        do throws(LogError) {
            if loss == .committed { try abortOpenTransactions(&state) }
            if fencesProducers { try appendGaps(leaving: 0, &state) }
            #if APUS_SABOTAGE
            if isSabotaged("gapBeforeRecord") { try appendGaps(leaving: 0, &state) }
            #endif
        } catch {
            if state.machine.role?.recovery.phase == .due(loss) {
                context.warn(
                    "\(id) may have lost records, and takes no new ones until it can end its transactions: \(error)"
                )
            }
            step(.recoveryFailed, &state, &wakeups)
            throw error
        }
        step(.recovered, &state, &wakeups)
        context.soon { [self] in
            context.propose(self)
            wakeAll()
            noteFlush()
        }
        guard loss == .committed, let role = state.machine.role else { return }
        context.warn(
            "\(id) is led by a replica that was out of sync or has lost files: records from offset "
                + "\(role.epochStart) on are lost, if there were any. New ones begin at offset "
                + "\(role.recovery.gapEnd), so that no group skips them")
    }

    /// Whether a coordinator has to wait for the recovery. Groups replay its markers, and transactions its gap.
    func mustReplayRecovery(_ state: inout State) -> Bool {
        guard let loss = state.machine.role?.recovery.openLoss else { return false }
        return fencesProducers || loss == .committed
    }

    private func abortOpenTransactions(_ state: inout State) throws(LogError) {
        #if APUS_SABOTAGE
        if isSabotaged("unfencedAfterLoss") { return }
        #endif
        try fence(state.log.openTransactions, &state)
    }

    /// Appends an abort marker with the next epoch of each. The caller wakes the readers.
    func fence(_ producers: [ProducerDescription], _ state: inout State) throws(LogError) {
        for producer in producers {
            let epoch = ProducerEpoch(Int16(clamping: Int(producer.epoch.rawValue) + 1))
            let marker = AppendedMarker(
                writer: TransactionalWriter(id: producer.id, epoch: epoch), isCommit: false,
                raisesEpoch: true, coordinatorEpoch: max(producer.coordinatorEpoch, 0))
            let now = context.clock.wall()
            // Nothing is compressed, so nothing can fail.
            guard let batch = try? marker.batch(at: now) else { continue }
            noteOwn(try appendAfterDueGaps(batch, now: now, &state), &state)
        }
    }

    /// Appends the gaps that are due and the batches in one write, so that a refusal or a duplicate leaves no gap.
    @inline(never) func appendAfterDueGaps(_ batches: Bytes, now: Timestamp, _ state: inout State)
        throws(LogError) -> AppendResult
    {
        try appendGaps(leaving: Self.mostJoinedGaps, &state)
        let sizes = state.machine.role?.dueGaps ?? []
        var writer = ByteWriter(capacity: batches.count + sizes.count * RecordBatchHeader.size)
        for size in sizes { writer.write(raw: Self.gap(of: size)) }
        writer.write(raw: batches)
        var result = try state.log.append(
            writer.finish(), leaderEpoch: state.machine.leadership.epoch, now: now,
            gapEnd: gapEnd(&state),
            flushDuty: .caller)
        if !result.duplicate {
            result.firstOffset = result.firstOffset.advanced(by: sizes.reduce(0, +))
        }
        return result
    }

    private func appendGaps(leaving rest: Int, _ state: inout State) throws(LogError) {
        for size in state.machine.role?.dueGaps.dropLast(rest) ?? [] {
            let result = try state.log.append(
                Self.gap(of: size), leaderEpoch: state.machine.leadership.epoch,
                now: context.clock.wall(),
                flushDuty: .caller)
            noteOwn(result, &state)
        }
    }

    private static func gap(of size: Int64) -> Bytes {
        guard let batch = try? OffsetGap.batch(of: size) else {
            preconditionFailure("a gap is not compressed")
        }
        return batch
    }

    private func noteOwn(_ result: AppendResult, _ state: inout State) {
        let hasMoved = state.machine.appended(
            upTo: result.lastOffset.advanced(by: 1), at: context.clock.monotonic(),
            mayJoin: context.mayJoin)
        // No producer waits yet, and the caller wakes the readers.
        var wakeups = Wakeups()
        if hasMoved { storeHighWatermark(&state, &wakeups) }
    }
}
