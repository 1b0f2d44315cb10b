internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// How a node that does not lead keeps its log like the leader's.
extension QuorumMachine {
    /// In milliseconds.
    private static let catchUpMaxWait: Int32 = 20

    /// Asks the leader for what comes next, or anybody who leads. One request is in flight in all, unless
    /// the node `seeksSuccessor`.
    package mutating func fetch(at now: MonotonicTime) {
        // The offset of a Fetch promises that everything below it is synced.
        let isReady = !mustFlush || log.flushedEnd == log.end
        guard isReady, !isInstalling else { return }
        if !links.isWaiting { sendNextRequest(at: now) }
        if seeksSuccessor(at: now) { askAnyController(at: now) }
    }

    /// Nobody tells an observer of an election. So while it waits for a leader that has been silent for
    /// long enough to be replaced, it also keeps asking the other controllers.
    private func seeksSuccessor(at now: MonotonicTime) -> Bool {
        guard case .follower(let current) = role, current.download == nil else { return false }
        return now >= current.deadline && links.isSilent(current.leader.id) && links.isWaiting
    }

    private mutating func sendNextRequest(at now: MonotonicTime) {
        switch role {
        case .follower(var current):
            if current.asksOthers || !links.isReady(current.leader.id) {
                askAnyController(at: now)
            } else if let update = updateOfVoter(current, at: now) {
                current.updateTime = now.adding(milliseconds: 3 * settings.fetchTimeout)
                current.hasSentUpdate = true
                role = .follower(current)
                send(.updateVoter(update), to: current.leader, at: now)
            } else if let request = requestForVote(current, at: now) {
                current.joinTime = now.adding(milliseconds: settings.fetchTimeout)
                role = .follower(current)
                send(request, to: current.leader, at: now)
            } else if let download = current.download {
                let request = QuorumRequest.FetchSnapshot(
                    replica: settings.replica, epoch: epoch, snapshot: download.snapshot,
                    position: download.position, maxBytes: settings.snapshotPieceBytes)
                send(.fetchSnapshot(request), to: current.leader, at: now)
            } else {
                send(.fetch(nextFetch), to: current.leader, at: now)
            }
        default: askAnyController(at: now)
        }
    }

    private var nextFetch: QuorumRequest.Fetch {
        // A voter that catches up needs the response even if there are no new records.
        let wait =
            catchUp.isPending
            ? min(settings.fetchMaxWait, Self.catchUpMaxWait) : settings.fetchMaxWait
        return QuorumRequest.Fetch(
            replica: mayAcknowledge ? settings.replica : nil, epoch: epoch, offset: log.end,
            lastEpoch: log.lastEpoch, maxWaitMilliseconds: wait,
            highWatermark: highWatermark ?? Offset.none, history: committedHistory)
    }

    /// Any controller names the leader, and the leader answers with records at once.
    private mutating func askAnyController(at now: MonotonicTime) {
        let isAlone = isVoter && voters.count == 1
        guard !isAlone, links.isReady(PeerLinks.anyController) else { return }
        let request = QuorumRequest.fetch(nextFetch)
        var timeout = settings.requestTimeout
        if case .follower = role { timeout = min(timeout, settings.detourTimeout) }
        let deadline = now.adding(milliseconds: timeout)
        let id = links.begin(request, to: PeerLinks.anyController, until: deadline)
        emit(.send(id, to: .anyController, request))
    }

    /// What to tell the leader if the log has old addresses or versions of this voter.
    private func updateOfVoter(
        _ current: QuorumRole.Follower, at now: MonotonicTime
    ) -> QuorumRequest.UpdateVoter? {
        guard settings.kraftVersions.contains(1), let entry = voters.voter(for: settings.replica),
            entry != settings.voter
        else { return nil }
        // The snapshot may show that this node is not a voter. Rejected updates would keep restarting it.
        if current.download != nil { return nil }
        // Elections depend on the address, so a new one is sent at once and again after each Fetch.
        let hasMoved = log.voters.kraftVersion >= 1 && entry.endpoints != settings.endpoints
        guard hasMoved ? !current.hasSentUpdate : now >= current.updateTime else { return nil }
        return QuorumRequest.UpdateVoter(voter: settings.voter, epoch: epoch)
    }
}

// MARK: Answers

extension QuorumMachine {
    package mutating func receive(
        _ answer: QuorumAnswer, to id: QuorumRequestID, at now: MonotonicTime
    ) {
        let sent = links.end(id)
        if let sent { links.noteLife(of: sent.peer) }
        if case .kraftVersions(let versions) = answer.result {
            return finishCheck(of: sent?.peer, versions, at: now)
        }
        if noteOtherHistory(in: answer, of: sent?.peer) {
            if let sent { refused(sent, .inconsistentClusterId, at: now) }
            return
        }
        // An answer from an older epoch is out of date.
        let isOld = answer.epoch < epoch || answer.error == .unknownLeaderEpoch
        if !isOld { adopt(answer.epoch, leader: answer.leader, at: now) }
        guard let sent else { return }
        let showsEpoch = noteEpoch(in: answer, to: sent)
        if sent.isProbe {
            if !showsEpoch { rest(sent.peer, at: now) }
            return
        }
        guard !isOld, answer.error == .noError else {
            return refused(sent, answer.error, at: now)
        }
        switch (sent.request, answer.result) {
        case (.vote(let request), .vote(let isGranted)):
            guard request.epoch == epoch, answer.epoch == epoch else { return }
            countVote(of: sent.peer, isGranted: isGranted, isPreVote: request.isPreVote, at: now)
        case (.endEpoch, _):
            guard case .resigned(var current) = role else { return }
            current.informed.insert(sent.peer)
            role = .resigned(current)
        case (.fetch(let request), let result):
            // The answer fits the log as it was then.
            guard case .follower = role, request.epoch == epoch, answer.epoch == epoch,
                request.offset == log.end, request.lastEpoch == log.lastEpoch, !isInstalling
            else { return }
            noteSuccess(at: now, download: nil)
            guard followHistory(in: answer) else { return }
            noteTarget(in: result, of: request)
            apply(result, from: sent.peer, at: now)
        case (.fetchSnapshot(let request), .snapshot(let piece)):
            guard case .follower(let current) = role, request.epoch == epoch,
                answer.epoch == epoch
            else { return }
            noteSuccess(at: now, download: current.download)
            store(piece, from: sent.peer, at: now)
        default: break
        }
    }

    private mutating func refused(
        _ sent: PeerLinks.SentRequest, _ error: ErrorCode, at now: MonotonicTime
    ) {
        let pause = seeksSuccessor(at: now) ? settings.searchInterval : settings.retryBackoff
        links.rest(sent.peer, until: now.adding(milliseconds: pause))
        switch sent.request {
        case .vote(let request):
            // Whoever cannot vote for this node has refused.
            if request.epoch == epoch {
                countVote(
                    of: sent.peer, isGranted: false, isPreVote: request.isPreVote, at: now)
            }
        case .fetchSnapshot:
            // The snapshot is gone, or it is not what it was: ask for the newest.
            guard case .follower(var current) = role else { return }
            current.download = nil
            role = .follower(current)
        case .fetch:
            guard case .follower(var current) = role else { return }
            current.asksOthers = sent.peer != PeerLinks.anyController
            role = .follower(current)
        // It has answered, but not as a controller does.
        case .kraftVersions: finishCheck(of: sent.peer, nil, refusal: .invalidRequest, at: now)
        default: break
        }
    }

    /// No answer came, or none will.
    package mutating func giveUp(
        _ sent: PeerLinks.SentRequest, _ reason: QuorumEvent.NoAnswer, at now: MonotonicTime
    ) {
        links.noteSilence(of: sent.peer, restingFor: settings.retryBackoff, at: now)
        if sent.isProbe { return }
        switch (sent.request, role) {
        case (.vote(let request), _) where request.epoch == epoch:
            if reason == .unsupported { skipPreVote(of: sent.peer, at: now) }
            if reason == .refused {
                countVote(
                    of: sent.peer, isGranted: false, isPreVote: request.isPreVote, at: now)
            }
        case (.endEpoch, .resigned) where reason == .refused: noteGone(sent.peer)
        case (.fetch, .follower(var current)), (.fetchSnapshot, .follower(var current)),
            // A leader of an old release does not know the request, and leads nevertheless.
            (.updateVoter, .follower(var current)) where reason != .unsupported:
            current.asksOthers = sent.peer != PeerLinks.anyController
            // Its process is gone, so there is no sense in waiting for the timeout.
            let isGone = reason == .refused && sent.peer == current.leader.id
            // An observer may be a voter without knowing it yet, and must grant pre-votes then.
            if isGone { current.hasFetched = false }
            role = .follower(current)
            if isGone, canStand { stand(at: now) }
        case (.kraftVersions, .leader): finishCheck(of: sent.peer, nil, at: now)
        default: break
        }
    }

    package mutating func rest(_ peer: BrokerID, at now: MonotonicTime) {
        links.rest(peer, until: now.adding(milliseconds: settings.retryBackoff))
    }

    private mutating func noteSuccess(at now: MonotonicTime, download: QuorumRole.Download?) {
        guard case .follower(var current) = role else { return }
        current.download = download
        current.deadline = now.adding(milliseconds: settings.fetchTimeout)
        current.hasFetched = true
        current.hasSentUpdate = false
        lastHeard = (current.leader.id, now)
        current.asksOthers = false
        role = .follower(current)
        lostElections = 0
    }
}

// MARK: The log

extension QuorumMachine {
    private mutating func apply(
        _ result: QuorumAnswer.Result, from peer: BrokerID, at now: MonotonicTime
    ) {
        switch result {
        case .records(.received(let batches), let committed):
            guard continueLog(batches.outlines) else {
                rest(peer, at: now)
                return emit(
                    .reportViolation(
                        "Node \(peer) sent batches from offset \(batches.outlines.first?.baseOffset ?? .none), "
                            + "epoch \(batches.outlines.first?.epoch ?? .none), that do not follow on "
                            + "offset \(log.end), epoch \(log.lastEpoch)."))
            }
            if !batches.outlines.isEmpty {
                emit(.copy(batches))
                for batch in batches.outlines {
                    if batch.baseOffset == .zero { log.history = batch.timestamp }
                    log.append(
                        recordCount: Int32(batch.end.distance(from: batch.baseOffset)),
                        epoch: batch.epoch, controls: batch.controls)
                }
            }
            if let committed { commit(to: committed, by: peer) }
        case .records(.stored, _):
            preconditionFailure("an answer whose records the driver has not read")
        case .diverges(let end, _): cut(to: end, by: peer, at: now)
        case .needsSnapshot(let snapshot, _):
            guard snapshot.endOffset >= highWatermark ?? log.committedFloor,
                snapshot.endOffset > .zero, case .follower(var current) = role
            else {
                if hasMissedRecovery { return reportRecordsLostInRecovery(leader: peer, at: now) }
                if snapshot.endOffset < log.committedFloor {
                    return haltForMissingRecords(leader: peer)
                }
                rest(peer, at: now)
                return emit(
                    .reportViolation(
                        "Node \(peer) wants this one to go back to snapshot \(snapshot), below the "
                            + "high watermark."))
            }
            current.download = .init(snapshot: snapshot)
            role = .follower(current)
        default: rest(peer, at: now)
        }
    }

    /// Whether the batches go on where the log ends.
    private func continueLog(_ batches: [ReceivedBatches.Outline]) -> Bool {
        var (end, lastEpoch) = (log.end, log.lastEpoch)
        for batch in batches {
            guard batch.baseOffset == end, batch.end > end,
                batch.end.distance(from: end) <= Int64(Int32.max),
                batch.epoch >= lastEpoch, batch.epoch <= epoch
            else { return false }
            (end, lastEpoch) = (batch.end, batch.epoch)
        }
        return true
    }

    /// Takes in the high watermark of the leader.
    private mutating func commit(to committed: Offset, by peer: BrokerID) {
        let known = highWatermark ?? Offset.none
        let reached = min(committed, log.end)
        if committed >= .zero, reached > known {
            highWatermark = reached
            emit(.committed(reached))
        }
        if committed >= .zero, committed < known {
            emit(
                .reportViolation(
                    "Node \(peer) leads with the high watermark \(committed), below \(known)."))
        }
    }

    /// Drops records that the leader does not have, up to where both logs may be the same.
    private mutating func cut(to leaders: QuorumEpochEnd, by peer: BrokerID, at now: MonotonicTime)
    {
        let own = log.end(of: leaders.epoch)
        // The end of another epoch says nothing of this log, and may lie within one of its batches.
        let end = own.epoch == leaders.epoch ? min(own.offset, leaders.offset) : own.offset
        let isBelowFloor = end < log.committedFloor || end == .zero && committedHistory != nil
        guard end >= highWatermark ?? .zero, !isBelowFloor, end < log.end else {
            if hasMissedRecovery { return reportRecordsLostInRecovery(leader: peer, at: now) }
            if isBelowFloor { return haltForMissingRecords(leader: peer) }
            rest(peer, at: now)
            return emit(
                .reportViolation(
                    "Node \(peer) wants this one to cut its log at \(end). It ends at \(log.end), and "
                        + "is committed up to \(highWatermark ?? log.committedFloor)."))
        }
        truncate(to: end)
    }

    mutating func truncate(to end: Offset) {
        emit(.truncate(to: end))
        log.truncate(to: end)
        abandonFlush()
    }

    private mutating func store(
        _ piece: SnapshotPiece, from peer: BrokerID, at now: MonotonicTime
    ) {
        guard case .follower(var current) = role, let download = current.download,
            case .received(let bytes) = piece.content
        else { return }
        let end = download.position + Int64(bytes.count)
        guard piece.id == download.snapshot, piece.position == download.position,
            end <= piece.size, !bytes.isEmpty
        else {
            // It does not fit what came before: begin anew.
            current.download = nil
            role = .follower(current)
            return rest(peer, at: now)
        }
        emit(.storeSnapshot(piece.id, position: piece.position, bytes))
        current.download?.position = end
        if end == piece.size {
            current.download = nil
            isInstalling = true
            abandonFlush()
            emit(.installSnapshot(piece.id))
        }
        role = .follower(current)
    }

    mutating func finishInstallation(of snapshot: StoredSnapshot, _ controls: [ControlRecord]) {
        isInstalling = false
        log.history = committedHistory
        log.restart(after: snapshot, controls: controls)
        highWatermark = max(snapshot.id.endOffset, highWatermark ?? .zero)
        emit(.committed(snapshot.id.endOffset))
    }

    /// Waits before it asks for a snapshot again, since another one has to be there by then.
    mutating func abandonInstallation(at now: MonotonicTime) {
        isInstalling = false
        guard case .follower(let current) = role else { return }
        let time = now.adding(milliseconds: settings.fetchTimeout / 2)
        links.rest(current.leader.id, until: time)
        links.rest(PeerLinks.anyController, until: time)
    }
}
