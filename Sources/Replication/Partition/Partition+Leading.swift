internal import ApusMetadata
package import ApusPrimitives
internal import ApusSettings
package import ApusWireProtocol
package import LogCore
internal import Synchronization

/// A follower that fetches.
package struct FetchingFollower: Sendable {
    package let id: BrokerID
    package let brokerEpoch: BrokerEpoch

    package init(id: BrokerID, brokerEpoch: BrokerEpoch) {
        self.id = id
        self.brokerEpoch = brokerEpoch
    }
}

/// What a partition does while this broker leads it.
extension Partition {
    /// Makes the leader's role where there is none yet: its epoch begins in the log.
    private func beginRole(_ state: inout State) throws(LogError) {
        guard state.role == nil, state.isLeading, !state.isBeingCut else { return }
        try log.beginEpoch(state.leadership.epoch)
        let mark = log.highWatermark ?? log.restoredHighWatermark ?? .zero
        let role = LeaderRole(
            leader: state.node, epoch: state.leadership.epoch,
            assignment: state.leadership.assignment, logEnd: try log.logEndOffset,
            highWatermark: max(mark, try log.logStartOffset),
            minimum: state.requiredInSync, maxLag: context.maxLag, at: context.clock.monotonic())
        log.highWatermark = role.highWatermark
        state.role = role
        if state.leadership.isUnclean {
            context.warn(
                "\(id) is led by this broker, which was out of sync when it was elected: records from offset "
                    + "\(role.epochStart) on are lost, if there were any")
        }
    }

    /// Records below it are committed. That of a follower is what its leader told it last.
    package var highWatermark: Offset {
        get throws(LogError) {
            try state.withLock { (state) throws(LogError) in
                try beginRole(&state)
                return state.role?.highWatermark
                    ?? log.highWatermark ?? log.restoredHighWatermark ?? .zero
            }
        }
    }

    /// Lets the high watermark go on where no client and no follower has asked in this leader epoch: retention
    /// and compaction stop there. May open the log, so not for a loop.
    func leadUnasked() {
        guard isLeading, let mark = log.highWatermark, mark != log.knownEndOffset else { return }
        // Opened without the partition's lock, which loops take. Housekeeping says what is wrong with a log.
        if (try? log.logEndOffset) != nil { _ = try? highWatermark }
    }

    /// As `highWatermark`, while this broker leads in the epoch; nil afterwards.
    package func highWatermark(leadingIn epoch: LeaderEpoch) -> Offset? {
        state.withLock { state in
            guard state.leadership.epoch == epoch, state.isLeading else { return nil }
            // A log that cannot tell will not be appended to either: its partition goes away.
            do throws(LogError) { try beginRole(&state) } catch { return nil }
            return state.role?.highWatermark
        }
    }

    /// The log, in which this leader's epoch has begun. Before that it does not know where the last
    /// epoch ended, nor the epoch of a log without records.
    package var leaderLog: Log {
        get throws(LogError) {
            try state.withLock { (state) throws(LogError) in try beginRole(&state) }
            return log
        }
    }

    /// Followers from which a consumer can go on at the offset, the best first.
    package func followers(having offset: Offset) -> [BrokerID] {
        state.withLock { $0.role?.followers(having: offset) ?? [] }
    }

    /// Refuses to say where the partition ends while it is not known what earlier leaders committed: the
    /// answer could be less than a client has seen already.
    package func requireKnownEnd() throws(Refusal) {
        let isKnown = try state.withLock { (state) throws(Refusal) -> Bool in
            // Who asks first after an election is not to be told the mark of a follower.
            do throws(LogError) { try beginRole(&state) } catch { throw Refusal(error) }
            return state.role.map { $0.highWatermark >= $0.epochStart } ?? !state.isLeading
        }
        if !isKnown {
            throw Refusal(.offsetNotAvailable, "the new leader of \(id) waits for its followers")
        }
    }

    // MARK: Producers

    /// Appends batches that have been validated, and wakes those who wait for them.
    ///
    /// When it returns, the records are in the log (in the page cache). Where the result says that a flush
    /// is due or replicas are awaited, they are to be acknowledged only when `whenAcknowledged` has said
    /// so; no loop waits for a disk.
    ///
    /// - Parameters:
    ///   - acks: -1 asks that `min.insync.replicas` be in sync, and have the records; 0 that nobody waits.
    ///   - terms: what has to hold in the same moment.
    /// - Throws: `Refusal` with Kafka's error code; nothing was appended then.
    package func append(
        _ batches: Bytes, acks: Int16, now: Timestamp, on terms: AppendTerms = AppendTerms()
    ) throws(Refusal) -> AppendResult {
        let (outcome, news) = state.withLock { state -> (Result<AppendResult, Refusal>, News) in
            do throws(Refusal) {
                try check(terms, &state)
            } catch {
                return (.failure(error), News())
            }
            let appended = append(batches, acks: acks, now: now, &state)
            // A repeated batch may be of the transaction before.
            if case .success(let result) = appended.0, !result.duplicate {
                state.verifications.note(terms.transaction)
            }
            return appended
        }
        // Outside the lock: a woken fetch reads this partition again.
        news.tell()
        let result = try outcome.get()
        if let meter, !result.duplicate {
            meter.count(.messagesIn, Int(result.lastOffset.distance(from: result.firstOffset)) + 1)
            meter.count(.bytesIn, batches.count)
        }
        return result
    }

    private func append(
        _ batches: Bytes, acks: Int16, now: Timestamp, _ state: inout State
    ) -> (Result<AppendResult, Refusal>, News) {
        guard state.isLeading else { return (.failure(notLeading), News()) }
        do throws(LogError) {
            try beginRole(&state)
            guard let inSync = state.role?.inSyncCount else {
                return (.failure(notLeading), News())
            }
            if acks == -1, inSync < state.requiredInSync {
                let text =
                    "\(inSync) replicas in sync, min.insync.replicas asks for \(state.requiredInSync)"
                return (.failure(Refusal(.notEnoughReplicas, text)), News())
            }
            var result = try log.append(
                batches, leaderEpoch: state.leadership.epoch, now: now, flushDuty: .caller)
            if acks != 0, state.configuration.acknowledgesAfterFlush { result.isFlushDue = true }
            let end = result.lastOffset.advanced(by: 1)
            var news = News()
            if !result.duplicate {
                let moved = state.role?.appended(
                    upTo: end, at: context.clock.monotonic(), mayJoin: { context.mayJoin($0, $1) })
                news = settle(&state, moved: moved == true)
                if !state.followers.all.isEmpty { news.parked += state.followers.all }
            }
            result.leaderEpoch = state.leadership.epoch
            result.awaitsReplicas = acks == -1 && end > state.role?.highWatermark ?? .zero
            return (.success(result), news)
        } catch {
            return (.failure(Refusal(error)), News())
        }
    }

    package var notLeading: Refusal {
        Refusal(.notLeaderOrFollower, "this broker does not lead \(id)")
    }

    /// Takes over a high watermark that has moved. Returns who waited for it.
    func settle(_ state: inout State, moved: Bool) -> News {
        guard moved, let role = state.role else { return News() }
        log.highWatermark = role.highWatermark
        if state.waiting.all.isEmpty, state.commits.isEmpty { return News() }
        var news = News(parked: state.waiting.all)
        while let wait = state.commits.next(upTo: role.highWatermark) {
            news.commits.append((wait, role.hasMinimum ? nil : Self.tooFew))
        }
        return news
    }

    private static let tooFew = Refusal(
        .notEnoughReplicasAfterAppend,
        "fewer replicas are in sync than min.insync.replicas asks for")

    /// Calls `body` once when the records of an append may be acknowledged (nil) or will not be, from any
    /// thread, maybe this one. What awaits no replica is synced.
    ///
    /// - Parameter isWanted: once that is false, `body` need not be called. Who makes it so calls `giveUpWait`.
    package func whenAcknowledged(
        _ result: AppendResult, while isWanted: (@Sendable () -> Bool)? = nil,
        _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        guard result.awaitsReplicas else { return whenOnDisk(result, body) }
        whenCommitted(upTo: result.lastOffset.advanced(by: 1), in: result.leaderEpoch, isWanted) {
            [self] refusal in
            if refusal != nil || !result.isFlushDue { return body(refusal) }
            whenOnDisk(result, body)
        }
    }

    /// Lets go, now or later, of a wait of `whenAcknowledged` that is no longer wanted.
    package func giveUpWait() { state.withLock { $0.commits.noteGivenUp() } }

    /// - Parameter epoch: of the append. Once that is over, other records may have the same offsets.
    private func whenCommitted(
        upTo end: Offset, in epoch: LeaderEpoch, _ isWanted: (@Sendable () -> Bool)?,
        _ body: @escaping @Sendable (Refusal?) -> Void
    ) {
        let (isDecided, refusal) = state.withLock { state -> (Bool, Refusal?) in
            guard !state.hasEnded, let role = state.role, role.epoch == epoch else {
                return (true, notLeading)
            }
            if role.highWatermark >= end { return (true, role.hasMinimum ? nil : Self.tooFew) }
            state.commits.add(upTo: end, while: isWanted, body)
            return (false, nil)
        }
        if isDecided { body(refusal) }
    }

    /// Calls `body` once when the records of an append are on disk (nil) or will not be, from any
    /// thread, maybe this one. Syncs are shared with other partitions of the directory.
    package func whenOnDisk(_ result: AppendResult, _ body: @escaping @Sendable (Refusal?) -> Void)
    {
        log.commit(upTo: result.lastOffset.advanced(by: 1)) { error in
            switch error {
            case nil: body(nil)
            case .offsetOutOfRange:
                body(
                    Refusal(
                        .notLeaderOrFollower, "the records were truncated before they were flushed")
                )
            case let error?: body(Refusal(error))
            }
        }
    }

    /// Raises the log start offset (DeleteRecords). -1 stands for the high watermark. Returns the
    /// new one.
    package func deleteRecords(before offset: Offset) throws(Refusal) -> Offset {
        do throws(LogError) {
            let watermark = try highWatermark
            let target = offset == .none ? watermark : offset
            guard target.rawValue >= 0, target <= watermark else {
                throw LogError.offsetOutOfRange(
                    requested: target, start: try log.logStartOffset, end: watermark)
            }
            try log.advanceLogStart(to: target)
            // They are to begin there, too.
            for follower in state.withLock({ $0.followers.all }) { follower.wake() }
            return try log.logStartOffset
        } catch {
            throw Refusal(error)
        }
    }

    /// Whether no replica that lives has records before the offset any more, so that whoever leads next
    /// does not bring them back.
    ///
    /// - Throws: NOT_LEADER_OR_FOLLOWER once the epoch of the deletion is over: the next leader may have them.
    package func isDeletedEverywhere(before start: Offset, in epoch: LeaderEpoch) throws(Refusal)
        -> Bool
    {
        try state.withLock { (state) throws(Refusal) in
            guard let role = state.role, role.epoch == epoch else { throw notLeading }
            return role.allBegin(at: start, mayJoin: context.mayJoin)
        }
    }

    // MARK: Followers

    /// What a follower reads: up to the log's end. That it asks from `offset` on says that it has
    /// everything below, if its log is like this one up to there.
    ///
    /// - Parameters:
    ///   - epoch: in which it asks; `.none` where it does not say.
    ///   - lastEpoch: of the last record that it has; `.none` for an empty log.
    ///   - isNews: false where the same fetch is read again.
    package func read(
        by follower: FetchingFollower, in epoch: LeaderEpoch, from offset: Offset,
        lastEpoch: LeaderEpoch,
        logStart: Offset, maxBytes: Int, minOneBatch: Bool, isNews: Bool
    ) throws(Refusal) -> PartitionSlice {
        var news = News()
        var proposal: LeaderRole.Proposal?
        // Also where the records cannot be read: the role has changed by then.
        defer {
            news.tell()
            if let proposal { context.propose(proposal, self) }
        }
        return try state.withLock { (state) throws(Refusal) in
            guard epoch == .none || epoch == state.leadership.epoch else {
                throw Refusal(.fencedLeaderEpoch, "leader epoch \(epoch) of \(id) is over")
            }
            let end = try compare(offset, lastEpoch, with: follower, &state)
            let mark = state.role?.highWatermark ?? .zero
            if let end {
                var slice = try slice(from: end.endOffset, 0, false, mark)
                slice.diverging = end
                return slice
            }
            if isNews {
                let progress = LeaderRole.Progress(
                    logEnd: offset, logStart: logStart, brokerEpoch: follower.brokerEpoch)
                let moved = state.role?.fetched(
                    by: follower.id, progress, at: context.clock.monotonic(),
                    mayJoin: context.mayJoin)
                news = settle(&state, moved: moved == true)
                proposal = state.role?.proposeJoining(follower.id, mayJoin: context.mayJoin)
            }
            var slice = try slice(
                from: offset, maxBytes, minOneBatch, state.role?.highWatermark ?? mark,
                isEmpty: isHeldUp(follower.id, state))
            slice.isSettled =
                offset == slice.slice.logEndOffset && offset == slice.highWatermark
                && state.leadership.assignment.inSync.contains(follower.id)
            return slice
        }
    }

    private func slice(
        from offset: Offset, _ maxBytes: Int, _ minOneBatch: Bool, _ mark: Offset,
        isEmpty: Bool = false
    ) throws(Refusal) -> PartitionSlice {
        do throws(LogError) {
            let slice = try log.read(
                from: offset, upTo: isEmpty ? offset : try log.logEndOffset, maxBytes: maxBytes,
                minOneBatch: minOneBatch)
            return PartitionSlice(slice: slice, highWatermark: mark)
        } catch {
            throw Refusal(error)
        }
    }

    /// Where this log's part of the follower's last epoch ends, if the follower's goes on differently;
    /// nil where it is like this one.
    private func compare(
        _ offset: Offset, _ lastEpoch: LeaderEpoch, with follower: FetchingFollower,
        _ state: inout State
    ) throws(Refusal) -> EpochEnd? {
        guard state.isLeading else { throw notLeading }
        guard state.leadership.assignment.replicas.contains(follower.id) else {
            throw Refusal(.unknownLeaderEpoch, "broker \(follower.id) has no replica of \(id)")
        }
        let known = context.life(follower.id)?.epoch ?? .none
        if follower.brokerEpoch != .none, follower.brokerEpoch < known {
            throw Refusal(
                .notLeaderOrFollower,
                "broker \(follower.id) has registered again with a newer broker epoch")
        }
        do throws(LogError) { try beginRole(&state) } catch { throw Refusal(error) }
        if state.role == nil { throw notLeading }
        do throws(LogError) {
            let (start, end) = (try log.logStartOffset, try log.logEndOffset)
            let isInside = (start...end).contains(offset)
            if lastEpoch == .none || !isInside && offset < start {
                if isInside { return nil }
                throw LogError.offsetOutOfRange(requested: offset, start: start, end: end)
            }
            guard let leaders = try log.endOffset(forEpoch: lastEpoch), leaders.endOffset >= start
            else {
                throw LogError.offsetOutOfRange(requested: offset, start: start, end: end)
            }
            let found = LeaderEpochEnd(epoch: leaders.epoch, end: leaders.endOffset)
            return EpochReconciliation.diverges(found, from: lastEpoch, end: offset) ? leaders : nil
        } catch {
            throw Refusal(error)
        }
    }

    /// Proposes that those replicas leave the in-sync set that lag for too long. Nobody waits for such
    /// replicas any more that are not in it. Returns whether it has proposed that.
    func checkLag() -> Bool {
        let (proposal, news) = state.withLock { state in
            let now = context.clock.monotonic()
            let proposal = state.role?.proposeLeaving(at: now)
            let moved = state.role?.timePassed(at: now, mayJoin: context.mayJoin)
            return (proposal, settle(&state, moved: moved == true))
        }
        news.tell()
        if let proposal { context.propose(proposal, self) }
        return proposal != nil
    }

    /// What the controller has not answered, and no metadata has ended.
    var openProposal: LeaderRole.Proposal? { state.withLock { $0.role?.openProposal } }

    /// The controller has answered. That counts only while the proposal is open: the metadata may have been
    /// first, and the replicas of the next proposal must be waited for.
    func proposalAnswered(
        _ answer: AlterPartitionResponse.PartitionData, to proposal: LeaderRole.Proposal
    ) {
        let news = state.withLock { state in
            guard state.role?.openProposal == proposal else { return News() }
            switch ErrorCode(rawValue: answer.errorCode) ?? .unknownServerError {
            // With fewer in sync, how many acks=all asks for must be known as the controller knows it: the metadata
            // says both.
            case .noError where answer.isr.count < state.leadership.assignment.inSync.count:
                return News()
            case .noError:
                return use(
                    LeaderRole.Assignment(
                        replicas: state.leadership.assignment.replicas,
                        inSync: answer.isr.map { BrokerID($0) },
                        partitionEpoch: PartitionEpoch(answer.partitionEpoch)), &state)
            // The metadata brings news, and with it the end of the proposal.
            case .unknownTopicOrPartition, .unknownTopicId, .fencedLeaderEpoch, .invalidRequest,
                .invalidUpdateVersion, .newLeaderElected:
                return News()
            default:
                state.role?.proposalRefused()
                return News()
            }
        }
        news.tell()
    }

    /// Takes over replicas and in-sync set, in the same leader epoch.
    package func use(_ assignment: LeaderRole.Assignment, _ state: inout State) -> News {
        let isNews = assignment.partitionEpoch >= state.leadership.assignment.partitionEpoch
        if isNews { state.leadership.assignment = assignment }
        let minimum = state.requiredInSync
        let moved = state.role?.use(
            assignment, minimum: minimum, at: context.clock.monotonic(), mayJoin: context.mayJoin)
        var news = settle(&state, moved: moved == true)
        // Who is no longer in sync asks to join again.
        if isNews { news.parked += state.followers.all }
        return news
    }
}
