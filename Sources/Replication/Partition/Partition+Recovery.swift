internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a leader that may lack committed records does when its epoch starts, before it takes a record or a follower joins.
///
/// 1. If it may even lack records that were on a disk, it aborts the open transactions. Their markers may be among those
///    records, and the producers' next commits would adopt them.
/// 2. It leaves a gap (`OffsetGap`).
/// 3. It tells the controller, which until then asks the same of every later leader.
///
/// If the disk is full, readers are served, and each append and housekeeping tries again.
extension Partition {
    /// In one recovery, whatever the metadata says.
    private static let mostGaps = 10_000

    func recoverIfDue(_ state: inout State) throws(LogError) {
        guard state.machine.isLeading, state.machine.role?.mustRecover == true else { return }
        let (recovery, end) = (state.machine.leadership.recovery, try state.log.logEndOffset)
        do throws(LogError) {
            if !recovery.hasFlushedRecords { try abortOpenTransactions(&state) }
            try leaveGap(after: recovery.gapEnd, &state)
        } catch {
            if !exchange(&state.hasFailedRecovery, with: true) {
                context.warn(
                    "\(id) may have lost records, and takes no new ones until it can skip their offsets: \(error)"
                )
            }
            throw error
        }
        var wakeups = Wakeups()
        step(.recovered, &state, &wakeups)
        context.soon { [self] in
            context.propose(self)
            wakeAll()
            noteFlush()
        }
        let isSole = state.machine.leadership.assignment.replicas.count == 1
        // Coordinators keep no offsets that a user knows.
        if isSole, InternalTopics.contains(id.topic) { return }
        let cause =
            recovery.hasFlushedRecords
            ? "may have lost what was not on disk when its brokers or machines went down"
            : "is led by this broker, which was out of sync when it was elected"
        context.warn(
            "\(id) \(cause): records from offset \(end) on are lost, if there were any. New ones "
                + "begin at offset \(try state.log.logEndOffset), so that no group skips them")
    }

    /// A consumer that has read lost records is beyond the log's end. It has to wait for the gap, because OFFSET_OUT_OF_RANGE
    /// would reset its position.
    func requireRecovered(toRead offset: Offset, _ state: inout State) throws(Refusal) {
        guard state.machine.isLeading, state.machine.role?.mustRecover == true,
            let end = state.log.knownEndOffset, offset > end
        else { return }
        throw Refusal(.kafkaStorageError, "\(id) has yet to skip the offsets of lost records")
    }

    /// Whether a coordinator has to wait for the recovery. Groups replay its markers, and transactions its gap.
    func mustReplayRecovery(_ state: inout State) -> Bool {
        id.topic == CoordinatorTopic.transactions
            || !state.machine.leadership.recovery.hasFlushedRecords
    }

    /// The markers have the next epoch, so that the producers cannot go on with these transactions.
    private func abortOpenTransactions(_ state: inout State) throws(LogError) {
        #if APUS_SABOTAGE
        if isSabotaged("unfencedAfterLoss") { return }
        #endif
        for producer in try state.log.openTransactions {
            let epoch = ProducerEpoch(Int16(clamping: Int(producer.epoch.rawValue) + 1))
            let marker = AppendedMarker(
                writer: TransactionalWriter(id: producer.id, epoch: epoch), isCommit: false,
                raisesEpoch: true, coordinatorEpoch: max(producer.coordinatorEpoch, 0))
            // Nothing is compressed, so nothing can fail.
            if let batch = try? marker.batch(at: context.clock.wall()) {
                try appendOwn(batch, &state)
            }
        }
    }

    /// - Parameter lastGap: where the newest gap of any replica ends.
    private func leaveGap(after lastGap: Offset, _ state: inout State) throws(LogError) {
        #if APUS_SABOTAGE
        if isSabotaged("offsetsUsedAgain") { return }
        #endif
        for _ in 0..<Self.mostGaps {
            let start = try state.log.logEndOffset
            if let batch = try? OffsetGap.batch() { try appendOwn(batch, &state) }
            if start >= lastGap { return }
        }
    }

    private func appendOwn(_ batch: Bytes, _ state: inout State) throws(LogError) {
        let result = try state.log.append(
            batch, leaderEpoch: state.machine.leadership.epoch, now: context.clock.wall(),
            flushDuty: .caller)
        let hasMoved = state.machine.appended(
            upTo: result.lastOffset.advanced(by: 1), at: context.clock.monotonic(),
            mayJoin: context.mayJoin)
        // No producer waits yet, and readers are woken at the end.
        var wakeups = Wakeups()
        if hasMoved { storeHighWatermark(&state, &wakeups) }
    }
}
