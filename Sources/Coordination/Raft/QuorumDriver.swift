package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import LogCore
internal import Synchronization

/// Hears what the quorum decides, on the quorum's loop.
package protocol QuorumObserver: AnyObject, Sendable {
    /// Everything below the offset is committed.
    func committed(upTo offset: Offset)
    /// This node leads, and everything before its epoch is below `committed`.
    func leadershipBegan(_ epoch: LeaderEpoch, committed: Offset)
    /// What was appended in the epoch and is not committed may be lost.
    func leadershipEnded(_ epoch: LeaderEpoch)
    /// The leader's snapshot is about to take the place of the log.
    func logBegins(with snapshot: MetadataSnapshot)
    /// This node's metadata log is lost, and nothing more will come.
    func logLost(_ reason: String)
}

/// An answer of this node to another, with what it promises of the log.
package struct QuorumReply: Sendable {
    package let answer: QuorumAnswer
    /// Batches of the log, or a piece of a snapshot.
    package let records: Payload
    /// Where this node's log begins.
    package let logStart: Offset
}

/// Carries out what the quorum's machine asks for: files, timers, and requests to other nodes.
///
/// Inputs: requests of other nodes, records of the controller, and what comes back from effects. One
/// event is handled after another, each with all its effects. What blocks runs in the background and
/// comes back as an event. While the log is being cut, or waits for room on a full disk, events wait.
///
/// `@unchecked Sendable`: all of it is used on `loop` only, but for the constants and the atomic
/// `committedVersion`.
package final class QuorumDriver: @unchecked Sendable {
    private enum Notice {
        case committed(Offset)
        case began(LeaderEpoch, committed: Offset)
        case ended(LeaderEpoch)
    }

    /// Pause before a sync is tried again that a full disk did not take.
    private static let fullDiskPause: Int64 = 100
    /// Milliseconds from the start to the first refill of the reserve, and between later ones.
    private static let refillPauses: (first: Int64, later: Int64) = (1000, 10_000)
    /// Bytes of records in one answer.
    static let answerBytes = 8 << 20

    package let loop: any EventLoop
    package let log: MetadataLog
    package let peers: QuorumPeers
    private let reportFailure: @Sendable (String) -> Void
    package private(set) var machine: QuorumMachine
    private var meter = QuorumMeter()
    /// The newest epoch whose leader is in this node's log.
    private var loggedEpoch: LeaderEpoch?
    /// Set before the first event.
    package weak var observer: (any QuorumObserver)?

    private var events = Queue<QuorumEvent>()
    private var effects = Queue<QuorumEffect>()
    private var notices = Queue<Notice>()
    private var isRunning = false
    /// The log is being cut, waits for room, or is lost for good: events wait.
    private var isCutting = false
    package private(set) var isLost = false
    /// Writes that have failed on a full disk and are being retried.
    private var stalledWrites = 0
    private var replies: [QuorumTicket: @Sendable (QuorumReply) -> Void] = [:]
    private var lastTicket: UInt64 = 0
    private var timer: (deadline: MonotonicTime, token: TimerToken)?
    private var stopped: (@Sendable () -> Void)?
    private var search = LeaderSearch.none
    private let committedVersion = Atomic<Int16>(0)

    /// - Parameters:
    ///   - found: the log as `MetadataLog.survey` has it.
    ///   - failed: called, once or more, when the metadata log is lost to this node.
    package init(
        settings: QuorumSettings, log: MetadataLog, found: QuorumLog, election: ElectionState?,
        peers: QuorumPeers, loop: any EventLoop, failed: @escaping @Sendable (String) -> Void
    ) {
        self.log = log
        self.peers = peers
        self.loop = loop
        reportFailure = failed
        machine = QuorumMachine(
            settings: settings, log: found, election: election, random: log.world.random,
            at: loop.now)
    }

    /// The quorum's own version, as far as it is committed. From any thread.
    package var kraftVersion: Int16 { committedVersion.load(ordering: .relaxed) }

    // MARK: Inputs

    /// Begins to take part. Once, from any thread.
    package func start() {
        loop.execute { [self] in
            step(.timePassed)
            refillReserve(after: Self.refillPauses.first)
        }
    }

    /// Whether the disk is full and the reserve is used up, so that this node's metadata stands still.
    package var isWaitingForRoom: Bool { stalledWrites > 0 }

    /// Lets another voter lead, if this node leads and there is one. Returns whether it resigned.
    @discardableResult
    package func resign(because reason: String) -> Bool {
        guard case .leader = machine.role, !machine.otherVoters.isEmpty, !isCutting else {
            return false
        }
        log.world.log(.warn, "this node resigns as the active controller: \(reason)")
        step(.resignationAsked)
        return true
    }

    /// Hands in a request of another node. From any thread.
    package func serve(_ request: QuorumRequest, _ reply: @escaping @Sendable (QuorumReply) -> Void)
    {
        loop.execute { [self] in
            if isWaitingForRoom {
                // Requests must not pile up. The machine's epoch may not be on disk, so it is not named.
                let answer = QuorumAnswer(error: .unknownLeaderEpoch, epoch: .zero, leader: nil)
                return reply(complete(answer))
            }
            lastTicket += 1
            let ticket = QuorumTicket(lastTicket)
            replies[ticket] = reply
            step(.request(ticket, request))
        }
    }

    /// The offset that the next record gets.
    var nextOffset: Offset { machine.log.end }

    /// Appends records of the controller, all or none. They count when they are committed.
    ///
    /// Returns false where this node does not lead the epoch any more.
    ///
    /// - Throws: where the log does not take them; see `MetadataLogError.refusal`.
    package func append(
        _ batch: MetadataLogCodec.Batch, epoch: LeaderEpoch
    ) throws(MetadataLogError) -> Bool {
        guard case .leader = machine.role, machine.epoch == epoch, !isCutting else { return false }
        precondition(
            !isRunning && effects.isEmpty && events.isEmpty, "records in the middle of an event")
        // Before the machine knows of them: a disk without room refuses these records alone.
        try log.append(batch, epoch: epoch)
        let count = Int32(batch.records.count)
        step(.proposed(QuorumProposal(epoch: epoch, recordCount: count, content: .empty)))
        return true
    }

    /// Gives up leadership, if this node has it, and calls `done` when the process may end: when
    /// another one leads, or a few seconds later. From any thread.
    package func stop(_ done: @escaping @Sendable () -> Void) {
        loop.execute { [self] in
            if isLost { return done() }
            stopped = done
            step(.stopAsked)
            noteVotersGone()
        }
    }

    /// Between two looks at who is left, in milliseconds.
    private static let lookMilliseconds: Int64 = 50

    /// A successor may stop before it has been elected: nobody would tell.
    private func noteVotersGone() {
        if stopped == nil { return }
        for voter in goneVoters { step(.voterGone(voter.id)) }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.lookMilliseconds)) {
            [weak self] in self?.noteVotersGone()
        }
    }

    /// Voters whose processes have ended. For who asks again and again: it takes a moment to find out.
    private var goneVoters: [QuorumVoter] {
        let others = machine.otherVoters
        peers.probe(others)
        return others.filter { peers.isGone($0) }
    }

    /// Too few voters are left to decide anything: the whole cluster is being stopped, perhaps.
    package var hasLostMajority: Bool {
        let voters = machine.voters
        return voters.count - goneVoters.count < voters.majority
    }

    /// Says who leads, once an epoch. A node that is alone has nothing to say.
    private func logLeader() {
        guard machine.epoch != loggedEpoch, machine.voters.count > 1 else { return }
        switch machine.role {
        case .leader, .follower: break
        default: return
        }
        guard let leader = machine.knownLeader else { return }
        loggedEpoch = machine.epoch
        log.world.log(
            .info, "node \(leader.id) leads the metadata quorum, in epoch \(machine.epoch)")
    }

    /// What metrics show of this node's part in the quorum. From any thread.
    package func survey(_ body: @escaping @Sendable (QuorumSurvey) -> Void) {
        loop.execute { [self] in body(QuorumSurvey(machine, meter, at: loop.now)) }
    }

    // MARK: Events

    package func step(_ event: QuorumEvent) {
        events.append(event)
        run()
    }

    private func run() {
        if isRunning || isCutting { return }
        isRunning = true
        while !isCutting {
            if let effect = effects.popFirst() {
                carryOut(effect)
            } else if let event = events.popFirst() {
                var new: [QuorumEffect] = []
                let now = loop.now
                machine.step(event, at: now, into: &new)
                meter.note(machine, at: now)
                logLeader()
                watchLeader()
                for effect in new { effects.append(effect) }
            } else {
                break
            }
        }
        isRunning = false
        setTimer()
        while !isCutting, let notice = notices.popFirst() { tell(notice) }
    }

    private func tell(_ notice: Notice) {
        switch notice {
        case .committed(let offset): observer?.committed(upTo: offset)
        case .began(let epoch, let committed):
            observer?.leadershipBegan(epoch, committed: committed)
        case .ended(let epoch): observer?.leadershipEnded(epoch)
        }
    }

    private func setTimer() {
        let deadline = isCutting ? nil : machine.deadline
        if timer?.deadline == deadline { return }
        if let timer { loop.cancel(timer.token) }
        timer = deadline.map { deadline in
            let token = loop.schedule(at: deadline) { [weak self] in
                self?.timer = nil
                self?.step(.timePassed)
            }
            return (deadline, token)
        }
    }

    // MARK: Effects

    private func carryOut(_ effect: QuorumEffect) {
        switch effect {
        case .persist(let state): persist(state)
        case .send(let id, let destination, let request):
            peers.send(
                request, to: destination, among: machine.otherVoters,
                within: machine.settings.requestTimeout
            ) { [self] outcome in
                switch outcome {
                case .success(let answer): step(.answered(id, answer))
                case .failure(let reason): step(.unanswered(id, reason))
                }
            }
        case .answer(let ticket, let answer):
            guard let reply = replies.removeValue(forKey: ticket) else { return }
            if case .snapshot(let piece) = answer.result {
                complete(answer, with: piece, reply)
            } else {
                reply(complete(answer))
            }
        case .append, .copy, .truncate: change(effect)
        case .flush(let id): flush(id)
        case .storeSnapshot(let snapshot, let position, let piece):
            store(piece, of: snapshot, at: position)
        case .installSnapshot(let snapshot): install(snapshot)
        case .committed(let offset):
            let version = machine.log.voters.state(below: offset).kraftVersion
            committedVersion.store(version, ordering: .relaxed)
            notices.append(.committed(offset))
        case .leadershipBegan(let epoch):
            notices.append(.began(epoch, committed: machine.highWatermark ?? .zero))
        case .leadershipEnded(let epoch): notices.append(.ended(epoch))
        case .stopped:
            stopped?()
            stopped = nil
        case .reportViolation(let text): log.world.log(.error, "metadata quorum: \(text)")
        }
    }

    /// Writes the election's file, and waits for room where there is none: nothing that comes after it
    /// leaves this node before.
    private func persist(_ state: ElectionState, isRepeated: Bool = false) {
        inBackground { [log] () -> Bool in
            do throws(FileError) {
                try log.persist(state)
            } catch {
                if !error.isNoSpace { throw error }
                if !isRepeated { log.world.log(.error, "the metadata quorum waits: \(error)") }
                return false
            }
            return true
        } then: { [self] isDone in
            if isRepeated { stalledWrites -= 1 }
            if isDone { return step(.electionPersisted) }
            waitForRoom { [weak self] in self?.persist(state, isRepeated: true) }
        }
    }

    /// Calls `retry` after a pause, which takes the write off `stalledWrites` when it has its result.
    /// A node that is stopping does not wait: it has promised nothing that rests on the write.
    private func waitForRoom(_ retry: @escaping @Sendable () -> Void) {
        stalledWrites += 1
        if let stopped = stopped.take() { return stopped() }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.fullDiskPause), retry)
    }

    private func refillReserve(after milliseconds: Int64) {
        _ = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) { [weak self] in
            guard let self, !isLost else { return }
            let isTaken = log.world.background.submit(to: .maintenance) { [self] in
                log.reserve.refill()
                loop.execute { self.refillReserve(after: Self.refillPauses.later) }
            }
            if !isTaken { refillReserve(after: Self.refillPauses.later) }
        }
    }

    /// Changes the log's files.
    private func change(_ effect: QuorumEffect, isRepeated: Bool = false) {
        do throws(MetadataLogError) {
            switch effect {
            case .append(let batch):
                // The controller's records are there already.
                guard case .controls(let controls) = batch.content else { return }
                try log.append(controls, epoch: batch.epoch)
            case .copy(let batches): try log.copy(batches.bytes)
            case .truncate(let end):
                isCutting = true
                inBackground { [log] in
                    try log.log.truncate(to: end)
                } then: { [self] in
                    isCutting = isLost
                    run()
                }
            default: preconditionFailure("no change of the log: \(effect)")
            }
        } catch {
            guard error.isNoSpace else { return failed("\(error)") }
            if !isRepeated { log.world.log(.error, "the metadata quorum waits: \(error)") }
            isCutting = true
            waitForRoom { [weak self] in
                guard let self, !isLost else { return }
                stalledWrites -= 1
                isCutting = false
                change(effect, isRepeated: true)
                run()
            }
        }
    }

    private func flush(_ id: FlushID) {
        log.log.commit(upTo: machine.log.end) { [self] error in
            loop.execute { [self] in
                switch error {
                case nil: step(.flushed(id))
                // The log was cut meanwhile. A later sync counts.
                case .offsetOutOfRange: break
                case .io(let error)? where error.isNoSpace:
                    log.reserve.release()
                    let time = loop.now.adding(milliseconds: Self.fullDiskPause)
                    _ = loop.schedule(at: time) { [weak self] in self?.flush(id) }
                case let error?: failed("metadata log: \(error)")
                }
            }
        }
    }

    /// Takes part in nothing more: nobody knows what is on disk.
    package func failed(_ reason: String) {
        if isLost { return }
        (isCutting, isLost) = (true, true)
        announceResignation()
        observer?.logLost(reason)
        reportFailure(reason)
        stopped?()
        stopped = nil
    }

    /// Tells the other voters to elect a new leader, so that they need not wait for a timeout. All other
    /// effects are dropped, because they may rest on what is lost.
    private func announceResignation() {
        guard case .leader = machine.role else { return }
        var last: [QuorumEffect] = []
        machine.step(.resignationAsked, at: loop.now, into: &last)
        for effect in last {
            if case .send(_, _, .endEpoch) = effect { carryOut(effect) }
        }
    }

    /// Runs what blocks, one after another, and `next` on the loop when it is done.
    func inBackground<Result: Sendable>(
        _ body: @escaping @Sendable () throws -> Result,
        then next: @escaping @Sendable (Result) -> Void
    ) {
        let isTaken = log.world.background.submit(to: .quorum) { [self] in
            do {
                let result = try body()
                loop.execute { next(result) }
            } catch {
                loop.execute { self.failed("metadata log: \(error)") }
            }
        }
        if !isTaken { failed("the background queue is too full to write the metadata log") }
    }

    /// The answer with the records that it names.
    private func complete(_ answer: QuorumAnswer) -> QuorumReply {
        var records = Payload.bytes(.empty)
        let start = machine.log.start.endOffset
        if case .records(.stored(let offset), _) = answer.result, offset < machine.log.end {
            do throws(LogError) {
                let slice = try log.log.read(
                    from: offset, upTo: machine.log.end, maxBytes: Self.answerBytes,
                    minOneBatch: true)
                records = slice.payload ?? records
            } catch {
                log.world.log(.error, "metadata log: records for another node: \(error)")
            }
        }
        return QuorumReply(answer: answer, records: records, logStart: start)
    }
}

// MARK: Who is missing

/// Whether this node looks for a leader of the quorum.
private enum LeaderSearch {
    case none
    case begun(TimerToken)
    /// The operator knows.
    case logged
}

extension QuorumDriver {
    /// How long a node is without a leader before it says so, in milliseconds.
    private static let patience: Int64 = 5000

    /// Has it said once when nobody leads for long: at the start, and each time that a majority is lost.
    private func watchLeader() {
        let hasLeader = stopped != nil || machine.hasLeader(at: loop.now)
        switch search {
        case .none where !hasLeader:
            let time = loop.now.adding(milliseconds: Self.patience)
            search = .begun(loop.schedule(at: time) { [weak self] in self?.logMissingVoters() })
        case .begun(let timer) where hasLeader:
            loop.cancel(timer)
            search = .none
        case .logged where hasLeader: search = .none
        default: break
        }
    }

    private func logMissingVoters() {
        search = .logged
        let voters = machine.voters
        if voters.count == 0 {
            return log.world.log(
                .warn, "waiting for the metadata quorum: no controller says who leads it")
        }
        let silent = machine.silentVoters
        let (what, named) =
            silent.isEmpty ? ("these are", voters.voters) : ("no response from", silent)
        let list = named.map { voter in
            voter.endpoints.first.map { "\(voter.id)@\($0.host):\($0.port)" } ?? "\(voter.id)"
        }
        log.world.log(
            .warn,
            "waiting for the metadata quorum: it has no leader, and \(voters.majority) of its "
                + "\(voters.count) voters have to run; \(what) \(list.joined(separator: ", "))")
    }
}
