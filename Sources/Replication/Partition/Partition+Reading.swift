package import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// Which records a consumer wants (`isolation.level`).
package enum Isolation: Sendable {
    case uncommitted, committed

    /// As requests give it: 1 stands for committed records only.
    package init(level: Int8) { self = level == 1 ? .committed : .uncommitted }
}

/// The result of one read of a partition.
package struct PartitionSlice: Sendable {
    package let slice: LogSlice
    package let highWatermark: Offset
    /// nil if uncommitted records were requested too.
    package var aborted: [AbortedTransaction]?
    /// The replica to fetch from instead (KIP-392). The slice is empty then.
    package var preferred: BrokerID?
    /// For a follower: it is in sync, has all records, and all are committed.
    package var isSettled = false
    /// For a stream: commits wait for its follower.
    package var isAwaited = false
    /// For a follower whose log diverges: where its last epoch ends in this log. The slice is empty then.
    package var diverging: EpochEnd?
    /// The slice's bytes, if they are archived or the leader still has them in memory for a follower.
    package var copy: Bytes?
    /// The offset is below the first one on the disk. An empty slice may wait for the bucket.
    package var isArchived = false
    /// For a follower that copies old records: a time by which they had arrived.
    package var arrival = Timestamp.none

    /// The first bytes, without what this says of a follower's progress.
    package func prefix(_ count: Int) -> PartitionSlice {
        PartitionSlice(
            slice: slice.prefix(count), highWatermark: highWatermark, aborted: aborted,
            arrival: arrival)
    }
}

/// A follower that fetches.
package struct FetchingFollower: Sendable {
    package let id: BrokerID
    package let brokerEpoch: BrokerEpoch

    package init(id: BrokerID, brokerEpoch: BrokerEpoch) {
        self.id = id
        self.brokerEpoch = brokerEpoch
    }
}

/// The reads of consumers and followers. Each names the leader epoch that it believes in, or `.none`.
extension Partition {
    /// Refuses a request with an older or newer leader epoch than this replica's (KIP-320), and every request
    /// during a move or after retirement.
    func admit(_ claimed: LeaderEpoch, _ state: inout State) throws(Refusal) {
        switch state.machine.phase {
        case .moving, .retired: throw notLeading(state.machine.phase)
        case .idle, .following, .truncating, .leading: break
        }
        let epoch = state.machine.leadership.epoch
        if claimed == .none || claimed == epoch { return }
        throw claimed < epoch
            ? Refusal(.fencedLeaderEpoch, "leader epoch \(claimed) is over, it is \(epoch)")
            : Refusal(
                .unknownLeaderEpoch, "leader epoch \(claimed) is not known here yet, it is \(epoch)"
            )
    }

    // MARK: Consumers

    /// Reads up to the high watermark, or for committed records (KIP-98) up to the last stable offset.
    package func read(
        from offset: Offset, in epoch: LeaderEpoch = .none, isolation: Isolation, maxBytes: Int,
        minOneBatch: Bool
    ) throws(Refusal) -> PartitionSlice {
        do throws(Refusal) {
            return try readLog(
                from: offset, in: epoch, isolation: isolation, maxBytes: maxBytes,
                minOneBatch: minOneBatch)
        } catch {
            guard error.code == .offsetOutOfRange,
                let archived = try readArchive(
                    from: offset, in: epoch, isolation: isolation, maxBytes: maxBytes,
                    minOneBatch: minOneBatch)
            else { throw error }
            return archived
        }
    }

    @inline(__always) private func readLog(
        from offset: Offset, in epoch: LeaderEpoch, isolation: Isolation, maxBytes: Int,
        minOneBatch: Bool
    ) throws(Refusal) -> PartitionSlice {
        try withState { (state) throws(Refusal) in
            try admit(epoch, &state)
            // Gaps are found when the log is opened. The read reports a log that cannot be.
            if !state.machine.isLeading || state.machine.mustStartEpoch {
                _ = try? state.log.logEndOffset
            }
            try requireNoGap(at: offset, isolation, &state)
            do throws(LogError) {
                let committed = try highWatermark(&state)
                switch isolation {
                case .uncommitted:
                    let slice = try state.log.read(
                        from: offset, upTo: committed, maxBytes: maxBytes, minOneBatch: minOneBatch)
                    return PartitionSlice(slice: slice, highWatermark: committed)
                case .committed:
                    let read = try state.log.readCommitted(
                        from: offset, upTo: committed, maxBytes: maxBytes, minOneBatch: minOneBatch)
                    return PartitionSlice(
                        slice: read.slice, highWatermark: committed, aborted: read.aborted)
                }
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// Followers from which a consumer can continue at the offset, the best first.
    package func followers(having offset: Offset) -> [BrokerID] {
        withState { $0.machine.role?.followers(having: offset) ?? [] }
    }

    /// The broker that this replica follows, and whether the metadata counts the replica as in sync. It is nil
    /// while this broker leads, or nobody does.
    package var following: (leader: BrokerID, isInSync: Bool)? {
        withState { state in
            let leadership = state.machine.leadership
            if leadership.leader == .none || leadership.leader == context.node { return nil }
            return (leadership.leader, leadership.assignment.inSync.contains(context.node))
        }
    }

    /// Whether this replica follows, and may serve a consumer that could be taking it for the leader. It has to be in
    /// sync, because only an error would send such a consumer away.
    ///
    /// For five minutes after it has led, it refuses, so that its consumers move on to the new leader. By then they
    /// have fresh metadata anyway (`metadata.max.age.ms`).
    package var servesAnyConsumer: Bool {
        guard following?.isInSync == true, !context.liveness.movesReaders else { return false }
        guard let end = withState({ $0.ledUntil }) else { return true }
        return context.clock.monotonic().milliseconds(since: end) > 300_000
    }

    // MARK: Followers

    /// Reads up to the log's end. Fetching from `offset` says that the follower has everything below it, if its
    /// log matches this one up to there.
    ///
    /// - Parameters:
    ///   - lastEpoch: of the follower's last record; `.none` for an empty log.
    ///   - lacksNote: the follower has not noted this leader epoch, and needs to.
    ///   - isNews: false if the same fetch is read again.
    ///   - sent: for a stream, where its records go on.
    package func read(
        by follower: FetchingFollower, in epoch: LeaderEpoch, from offset: Offset,
        lastEpoch: LeaderEpoch, logStart: Offset, lacksNote: Bool = false, maxBytes: Int,
        minOneBatch: Bool, isNews: Bool,
        sent: Offset? = nil
    ) throws(Refusal) -> PartitionSlice {
        try perform { (state, wakeups) throws(Refusal) in
            try admit(epoch, &state)
            try admit(follower, &state)
            if lacksNote { try requireNoNoteIsDue(at: offset, lastEpoch, &state) }
            let log = state.log
            do throws(LogError) {
                try startEpochIfDue(&state)
                if let end = try divergence(from: offset, lastEpoch, &state) {
                    let empty = try log.read(
                        from: try log.logEndOffset, maxBytes: 0, minOneBatch: false)
                    return PartitionSlice(
                        slice: empty, highWatermark: try highWatermark(&state), diverging: end)
                }
                if isNews {
                    let progress = LeaderRole.Progress(
                        logEnd: offset, logStart: logStart, brokerEpoch: follower.brokerEpoch,
                        sent: sent ?? .none)
                    let effects = state.machine.fetched(
                        by: follower.id, progress, at: context.clock.monotonic(),
                        mayJoin: context.mayJoin, isWelcome: context.liveness.welcomes(follower.id))
                    carryOut(effects, &state, &wakeups)
                }
                var next = sent ?? offset
                let isLost = lacks(next, &state)
                let mustWait = isThrottled(follower.id, &state) || isLost
                // A follower that waits before the first segment needs the high watermark too, because a refill
                // gets only the records that it knows to be committed.
                if isLost, next >= state.tier?.head?.end ?? .zero {
                    next = max(next, try log.logStartOffset)
                }
                let isInSync = state.machine.leadership.assignment.inSync.contains(follower.id)
                let slice = try log.read(
                    from: next, upTo: mustWait ? next : nil, maxBytes: maxBytes,
                    minOneBatch: minOneBatch)
                let committed = try highWatermark(&state)
                return PartitionSlice(
                    slice: slice.claimingStart(startBeforeLoss(slice.logStartOffset, &state)),
                    highWatermark: committed,
                    isSettled: offset == slice.logEndOffset && offset == committed && isInSync,
                    isAwaited: isInSync || sent != nil && awaits(follower.id, &state),
                    copy: state.uncommitted?.content(of: slice, in: state.machine.generation),
                    arrival: isInSync || slice.count == 0 ? .none : oldArrival(of: slice, in: log))
            } catch {
                #if APUS_SABOTAGE
                if isSabotaged("droppedProposal") { wakeups.hasProposal = false }
                #endif
                if case .offsetOutOfRange(let asked, let start, _) = error, asked < start,
                    let head = state.tier?.head, !head.isEmpty, head.start < start
                {
                    throw Refusal(.offsetMovedToTieredStorage, "offset \(asked) is archived")
                }
                // Otherwise the follower would give up its records, and continue after the gap.
                try requireNoGap(at: offset, .uncommitted, &state)
                throw Refusal(error)
            }
        }
    }

    /// `.none` for records of the last hour, for which the follower's own time is good enough.
    @inline(never) private func oldArrival(of slice: LogSlice, in log: Log) -> Timestamp {
        let limit = Timestamp(context.clock.wall().rawValue &- 3_600_000)
        guard let time = log.arrival(of: slice), time < limit else { return .none }
        return time
    }

    /// Refuses a follower whose log matches this one up to the epoch's start. The read reports any other trouble.
    @inline(never) private func requireNoNoteIsDue(
        at offset: Offset, _ lastEpoch: LeaderEpoch, _ state: inout State
    ) throws(Refusal) {
        do throws(LogError) {
            try startEpochIfDue(&state)
            guard let start = state.machine.role?.epochStart, offset >= start,
                try divergence(from: offset, lastEpoch, &state) == nil
            else { return }
        } catch .offsetOutOfRange {
            return
        } catch {
            throw Refusal(error)
        }
        throw Self.noteRefusal
    }

    private func awaits(_ follower: BrokerID, _ state: inout State) -> Bool {
        state.machine.role?.awaits(
            follower, at: context.clock.monotonic(), mayJoin: context.mayJoin) == true
    }

    private func admit(_ follower: FetchingFollower, _ state: inout State) throws(Refusal) {
        guard state.machine.isLeading else { throw notLeading(state.machine.phase) }
        guard state.machine.leadership.assignment.replicas.contains(follower.id) else {
            throw Refusal(.unknownLeaderEpoch, "broker \(follower.id) has no replica of \(id)")
        }
        let known = context.life(follower.id)?.epoch ?? .none
        if follower.brokerEpoch != .none, follower.brokerEpoch < known {
            throw Refusal(
                .notLeaderOrFollower,
                "broker \(follower.id) has registered again with a newer broker epoch")
        }
    }

    /// Where the follower's last epoch ends in this log, if the follower's log continues differently.
    private func divergence(
        from offset: Offset, _ lastEpoch: LeaderEpoch, _ state: inout State
    ) throws(LogError) -> EpochEnd? {
        let log = state.log
        let (start, end) = (try log.logStartOffset, try log.logEndOffset)
        if lastEpoch == .none, (start...end).contains(offset) { return nil }
        // The epochs of a tiered log reach back to the start of its archive, and those of lost segments are kept.
        guard lastEpoch != .none, offset >= start || lacks(offset, &state),
            let leaders = try self.end(of: lastEpoch, &state)
        else { throw .offsetOutOfRange(requested: offset, start: start, end: end) }
        let found = LeaderEpochEnd(epoch: leaders.epoch, end: leaders.endOffset)
        return EpochReconciliation.diverges(found, from: lastEpoch, end: offset) ? leaders : nil
    }
}
