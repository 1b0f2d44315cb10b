package import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// An offset as ListOffsets returns it.
package struct ListedOffset: Sendable {
    package let offset: Offset
    /// `.none` for the log's start and end.
    package var timestamp = Timestamp.none
    package let leaderEpoch: LeaderEpoch
}

/// What clients, other brokers and metrics ask about a partition. `epoch` is the leader epoch that the request
/// believes in, or `.none`.
extension Partition {
    /// The offset for a time of ListOffsets; nil if there is no such record. Blocks for a real time, for -3, and
    /// without a `requester`. It searches only the disk: see `mustSearchArchive`.
    ///
    /// - Parameter requester: the request's replica id; nil lets a replica respond that does not lead.
    package func listOffset(
        at time: Int64, _ isolation: Isolation, in epoch: LeaderEpoch, for requester: BrokerID?
    ) throws(Refusal) -> ListedOffset? {
        // This opens an unused log without the partition's lock, which loops take. The lookup reports errors.
        if requester == nil { _ = try? currentLog.logEndOffset }
        let (log, generation, bound) = try withState { (state) throws(Refusal) in
            let bound = try listBound(at: time, isolation, in: epoch, for: requester, &state)
            return (state.log, state.machine.generation, bound)
        }
        if requester == nil, time == -1, let end = bound?.offset, mustFlushCopies,
            followedLeader == nil, !isLeading
        {
            // A replica that wins an election with these records must keep them through the next power cut.
            do throws(LogError) { try log.commit(upTo: end) } catch { throw Refusal(error) }
        }
        guard time >= 0 || time == -3 else { return bound }
        let record: TimestampedOffset?
        do throws(LogError) {
            record =
                time == -3 ? try log.maxTimestamp() : try log.offset(forTimestamp: Timestamp(time))
        } catch {
            // The response has only an error code, which does not say what to install.
            if case .invalidBatch(let cause) = error, cause.isLibraryFailure {
                let isNew = context.codecFailures.withLock { $0.insert(cause.description).inserted }
                if isNew { context.warn("cannot search \(id) by time: \(cause)") }
            }
            throw Refusal(error)
        }
        guard let record else { return nil }
        // The search ran without the lock, so it may have found a record that was appended or truncated since.
        return try listed(record, isolation, in: generation)
    }

    /// A record that a search has found; nil if a consumer may not read it yet.
    ///
    /// - Parameter generation: nil for a search of the archive, which may outlast the leadership. A replica that
    ///   has stopped leading may know no high watermark, and a consumer that gets no offset seeks to the end.
    func listed(
        _ record: TimestampedOffset, _ isolation: Isolation, in generation: ReplicaGeneration? = nil
    ) throws(Refusal) -> ListedOffset? {
        try withState { (state) throws(Refusal) in
            guard generation == nil || state.machine.generation == generation else {
                throw notLeading(state.machine.phase)
            }
            let end: Offset
            do throws(LogError) { end = try readableEnd(isolation, &state) } catch {
                throw Refusal(error)
            }
            guard record.offset < end else {
                if generation != nil || state.machine.isLeading { return nil }
                throw notLeading(state.machine.phase)
            }
            return ListedOffset(
                offset: record.offset, timestamp: record.timestamp, leaderEpoch: record.leaderEpoch)
        }
    }

    /// Admits a ListOffsets request. Returns the log's start or end, if `time` stands for one of them.
    private func listBound(
        at time: Int64, _ isolation: Isolation, in epoch: LeaderEpoch, for requester: BrokerID?,
        _ state: inout State
    ) throws(Refusal) -> ListedOffset? {
        try admit(epoch, &state)
        let (phase, leadership) = (state.machine.phase, state.machine.leadership)
        guard phase == .leading || requester == nil && phase != .truncating else {
            throw notLeading(phase)
        }
        do throws(LogError) { try startEpochIfDue(&state) } catch { throw Refusal(error) }
        let isReplica = requester.map(leadership.assignment.replicas.contains) ?? true
        // Until then, the end could be lower than one that the last leader gave a client (KIP-207).
        if !isReplica, time >= -1, let role = state.machine.role,
            role.highWatermark < role.epochStart
        {
            throw Refusal(.offsetNotAvailable, "the new leader of \(id) waits for its followers")
        }
        do throws(LogError) {
            switch time {
            case -1:
                return ListedOffset(
                    offset: isReplica
                        ? try state.log.logEndOffset : try readableEnd(isolation, &state),
                    leaderEpoch: phase == .leading
                        ? leadership.epoch : try rank(&state))
            case -2, -4:
                let start = time == -2 ? try state.log.earliestOffset : try state.log.logStartOffset
                return ListedOffset(
                    offset: isReplica && time == -4 ? start : startBeforeLoss(start, &state),
                    leaderEpoch: try state.log.leaderEpoch(of: start))
            case -5:
                guard let head = state.tier?.head, !head.isEmpty else { return nil }
                return ListedOffset(offset: head.end.advanced(by: -1), leaderEpoch: head.lastEpoch)
            case -6:
                guard let next = state.tier?.head?.nextOffset else { return nil }
                return ListedOffset(offset: next, leaderEpoch: try state.log.leaderEpoch(of: next))
            default: return nil
            }
        } catch {
            throw Refusal(error)
        }
    }

    /// The offset after the last record that a consumer may read.
    private func readableEnd(_ isolation: Isolation, _ state: inout State) throws(LogError)
        -> Offset
    {
        let committed = try highWatermark(&state)
        return isolation == .committed ? min(committed, try state.log.lastStableOffset) : committed
    }

    /// Where `earlier`, or the last leader epoch before it, ends in the leader's log (OffsetForLeaderEpoch).
    package func end(of earlier: LeaderEpoch, in epoch: LeaderEpoch) throws(Refusal) -> EpochEnd? {
        try withState { (state) throws(Refusal) in
            try admit(epoch, &state)
            guard state.machine.isLeading else { throw notLeading(state.machine.phase) }
            do throws(LogError) {
                try startEpochIfDue(&state)
                return try end(of: earlier, &state)
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// The leader's epoch begins at the log's end, even if the log is a copy, which does not have it.
    func end(of earlier: LeaderEpoch, _ state: inout State) throws(LogError) -> EpochEnd? {
        if let known = try state.log.endOffset(forEpoch: earlier) { return known }
        guard earlier > .none, earlier <= state.machine.leadership.epoch else { return nil }
        return EpochEnd(
            epoch: try state.log.latestEpoch ?? earlier, endOffset: try state.log.logEndOffset)
    }

    /// The producers that the log remembers (DescribeProducers).
    package func producers() throws(Refusal) -> [ProducerDescription] {
        do throws(LogError) {
            // A leader that has yet to install would hide the archive's open transactions.
            if context.bucket != nil, isLeading {
                _ = try withState { (state) throws(LogError) in try archivedEnd(&state) }
            }
            return try currentLog.producerStates
        } catch {
            throw Refusal(error)
        }
    }

    /// Whether too few replicas are in sync for acks=all.
    package var isUnderMinimum: Bool {
        withState { $0.machine.leadership.assignment.inSync.count < $0.machine.requiredInSync }
    }

    /// What metrics show of a partition.
    package struct Status: Sendable {
        /// Its start is the archive's, if that is earlier.
        package let extent: LogExtent
        package let producers: ProducerSummary?
        package let highWatermark: Offset
        /// Replicas in sync beyond those that acks=all needs; negative if some are missing.
        package let spareInSync: Int
    }

    /// Starts no leader epoch. Blocks if the log has not been used since a clean stop, so not for a loop.
    package func status() throws(LogError) -> Status {
        let log = currentLog
        let (extent, producers) = (try log.extent, log.producerSummary)
        return withState { state in
            var extent = extent
            extent.startOffset = min(extent.startOffset, state.tier?.head?.start ?? Offset(.max))
            let machine = state.machine
            let assignment = machine.leadership.assignment
            let isAlone = machine.isLeading && assignment.replicas.count == 1
            let committed =
                machine.role?.highWatermark ?? (isAlone ? extent.endOffset : log.knownHighWatermark)
            return Status(
                extent: extent, producers: producers, highWatermark: committed ?? .zero,
                spareInSync: assignment.inSync.count - machine.requiredInSync)
        }
    }
}
