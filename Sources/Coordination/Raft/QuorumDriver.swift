internal import ApusLogEngine
package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Synchronization

/// Hears what the quorum decides, on the quorum's loop.
package protocol QuorumObserver: AnyObject, Sendable {
    /// Everything below the offset is committed.
    func committed(upTo offset: Offset)
    /// This node leads, and everything before its epoch is below `committed`.
    func leadershipBegan(_ epoch: LeaderEpoch, committed: Offset)
    /// What was appended in the epoch and is not committed may be lost.
    func leadershipEnded(_ epoch: LeaderEpoch)
    /// A request of another node has arrived.
    func heard(from node: BrokerID)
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
/// comes back as an event. While the log is being truncated, or waits for room on a full disk or for a
/// descriptor, events wait.
///
/// Members are for `loop` only, unless they are constants or their comment says otherwise.
package final class QuorumDriver: Sendable {
    private enum Notice {
        case committed(Offset)
        case began(LeaderEpoch, committed: Offset)
        case ended(LeaderEpoch)
    }

    private final class State {
        var machine: QuorumMachine
        var meter = QuorumMeter()
        /// The newest epoch whose leader has been logged.
        var loggedEpoch: LeaderEpoch?
        weak var observer: (any QuorumObserver)?
        var events = Queue<QuorumEvent>()
        var effects = Queue<QuorumEffect>()
        var notices = Queue<Notice>()
        var isRunning = false
        /// Events wait, because the log is being truncated, waits for room, or is lost.
        var isPaused = false
        /// Writes that have failed on a full disk and are being retried.
        var stalledWrites = 0
        /// The last leader that announced itself while the machine took no requests for want of room.
        var announced: QuorumRequest.BeginEpoch?
        /// nil once the quorum has stopped or lost its log: no response will come, and a reply may refer to
        /// this driver.
        var replies: [QuorumTicket: @Sendable (QuorumReply) -> Void]? = [:]
        var lastTicket: UInt64 = 0
        var stopped: (@Sendable () -> Void)?
        /// For the machine's deadline.
        let timer: Alarm
        /// Logs that the quorum has no leader, once for each time that it has none.
        let leaderWarning: Alarm
        var hadLeader = true
        var keepAlive: KeepAlive?

        init(_ machine: QuorumMachine, in scope: Scope) {
            self.machine = machine
            (timer, leaderWarning) = (Alarm(in: scope), Alarm(in: scope))
        }
    }

    /// Delay before syncing again after the disk was full.
    private static let fullDiskPause: Int64 = 100
    /// Milliseconds from the start to the first refill of the reserve, and between later ones.
    private static let refillPauses: (first: Int64, later: Int64) = (1000, 10_000)
    /// Bytes of records in one answer.
    static let answerBytes = 8 << 20

    package let loop: any EventLoop
    package let log: MetadataLog
    package let peers: QuorumPeers
    private let reportFailure: @Sendable (String) -> Void
    /// Ends when the metadata log is lost.
    let scope: Scope
    private let bound: LoopBound<State>
    private let committedVersion = Atomic<Int16>(0)

    private var state: State { bound.value }
    package var machine: QuorumMachine { _read { yield state.machine } }
    var observer: (any QuorumObserver)? { state.observer }
    package var isLost: Bool { !scope.isOpen }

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
        scope = Scope(on: loop)
        let machine = QuorumMachine(
            settings: settings, log: found, election: election, random: log.world.random,
            at: loop.now)
        bound = LoopBound(State(machine, in: scope), on: loop)
    }

    /// The quorum's own version, as far as it is committed. From any thread.
    package var kraftVersion: Int16 { committedVersion.load(ordering: .relaxed) }

    // MARK: Inputs

    /// Call this before the first event. From any thread.
    package func setObserver(_ observer: any QuorumObserver) {
        bound.execute { $0.observer = observer }
    }

    /// Begins to take part. Once, from any thread.
    package func start() {
        loop.execute { [self] in
            if machine.settings.sendsKeepAlives { state.keepAlive = KeepAlive(in: scope) }
            step(.timePassed)
            refillReserve(after: Self.refillPauses.first)
            watchForOlderHistory()
        }
    }

    /// Whether this node's metadata stands still, because the disk is full and the reserve is used up, or because
    /// the process has no descriptor left.
    package var isWaitingForRoom: Bool { state.stalledWrites > 0 }

    /// Where requests for the controller go. A node that waits for room needs it to give up its partitions.
    var activeController: QuorumPeer? {
        guard isWaitingForRoom, let announced = state.announced, announced.epoch >= machine.epoch
        else { return machine.knownLeader }
        return announced.leader
    }

    /// Lets another voter lead, if this node leads and there is one. Returns whether it resigned.
    @discardableResult
    package func resign(because reason: String) -> Bool {
        guard case .leader = machine.role, !machine.otherVoters.isEmpty, !state.isPaused else {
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
            if let sender = request.sender { observer?.heard(from: sender) }
            if isWaitingForRoom {
                if case .beginEpoch(let begin) = request { state.announced = begin }
                // Requests must not pile up. The machine's epoch may not be on disk, so it is not named.
                let answer = QuorumAnswer(error: .unknownLeaderEpoch, epoch: .zero, leader: nil)
                return reply(complete(answer))
            }
            if state.replies == nil { return }
            state.lastTicket += 1
            let ticket = QuorumTicket(state.lastTicket)
            state.replies?[ticket] = reply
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
        guard case .leader = machine.role, machine.epoch == epoch, !state.isPaused else {
            return false
        }
        precondition(
            !state.isRunning && state.effects.isEmpty && state.events.isEmpty,
            "records in the middle of an event")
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
            if state.replies == nil { return done() }
            state.stopped = done
            step(.stopAsked)
            noteVotersGone()
        }
    }

    private func finishStopping() {
        state.replies = nil
        state.stopped.take()?()
    }

    /// Between two checks which voters are left.
    private static let voterCheckMilliseconds: Int64 = 50

    /// A successor may stop before it has been elected: nobody would tell.
    private func noteVotersGone() {
        if state.stopped == nil { return }
        for voter in goneVoters { step(.voterGone(voter.id)) }
        scope.schedule(after: Self.voterCheckMilliseconds) { [self] in noteVotersGone() }
    }

    /// Voters whose processes have ended. Ask repeatedly, because it takes a moment to find out.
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
        guard machine.epoch != state.loggedEpoch, machine.voters.count > 1 else { return }
        switch machine.role {
        case .leader, .follower: break
        default: return
        }
        guard let leader = machine.knownLeader else { return }
        state.loggedEpoch = machine.epoch
        log.world.log(
            .info, "node \(leader.id) leads the metadata quorum, in epoch \(machine.epoch)")
    }

    /// What metrics show of this node's part in the quorum. From any thread.
    package func survey(_ body: @escaping @Sendable (QuorumSurvey) -> Void) {
        loop.execute { [self] in body(QuorumSurvey(machine, state.meter, at: loop.now)) }
    }

    // MARK: Events

    package func step(_ event: QuorumEvent) {
        state.events.append(event)
        run()
    }

    private func run() {
        if state.isRunning || state.isPaused { return }
        state.isRunning = true
        while !state.isPaused {
            if let effect = state.effects.popFirst() {
                carryOut(effect)
            } else if let event = state.events.popFirst() {
                var new: [QuorumEffect] = []
                let now = loop.now
                state.machine.step(event, at: now, into: &new)
                state.meter.note(machine, at: now)
                logLeader()
                watchLeader()
                for effect in new { state.effects.append(effect) }
            } else {
                break
            }
        }
        state.isRunning = false
        setTimer()
        while !state.isPaused, let notice = state.notices.popFirst() { tell(notice) }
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
        guard !state.isPaused, let deadline = machine.deadline else { return state.timer.cancel() }
        if state.timer.deadline != deadline {
            state.timer.set(at: deadline) { [self] in step(.timePassed) }
        }
    }

    // MARK: Effects

    private func carryOut(_ effect: QuorumEffect) {
        state.keepAlive?.note(effect, of: self)
        switch effect {
        case .persist(let election): persist(election)
        case .send(let id, let destination, let request):
            let deliver = scope.whileOpen { [self] (outcome: QuorumPeers.Outcome) in
                switch outcome {
                case .success(let answer): step(.answered(id, answer))
                case .failure(let reason): step(.unanswered(id, reason))
                }
            }
            peers.send(
                request, to: destination, among: machine.otherVoters,
                within: machine.settings.requestTimeout, deliver)
        case .answer(let ticket, let answer):
            guard let reply = state.replies?.removeValue(forKey: ticket) else { return }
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
            state.notices.append(.committed(offset))
        case .leadershipBegan(let epoch):
            state.notices.append(.began(epoch, committed: machine.highWatermark ?? .zero))
        case .leadershipEnded(let epoch): state.notices.append(.ended(epoch))
        case .stopped: finishStopping()
        case .reportViolation(let text): log.world.log(.error, "metadata quorum: \(text)")
        case .halt(let reason): halt(reason)
        }
    }

    /// Writes the election's file, and waits for room where there is none: nothing that comes after it
    /// leaves this node before.
    private func persist(_ election: ElectionState, isRepeated: Bool = false) {
        inBackground { [log] () -> Bool in
            do throws(FileError) {
                try log.persist(election)
            } catch {
                if !error.isShortage { throw error }
                if !isRepeated { log.world.log(.error, "the metadata quorum waits: \(error)") }
                return false
            }
            return true
        } then: { [self] isDone in
            if isRepeated { state.stalledWrites -= 1 }
            if isDone { return step(.electionPersisted) }
            waitForRoom { [self] in persist(election, isRepeated: true) }
        }
    }

    /// Calls `retry` after a pause, which takes the write off `stalledWrites` when it has its result.
    /// A node that is stopping does not wait: it has promised nothing that rests on the write.
    private func waitForRoom(_ retry: @escaping () -> Void) {
        state.stalledWrites += 1
        if state.stopped != nil { return finishStopping() }
        scope.schedule(after: Self.fullDiskPause, retry)
    }

    private func refillReserve(after milliseconds: Int64) {
        scope.schedule(after: milliseconds) { [self] in
            let again = { [self] in refillReserve(after: Self.refillPauses.later) }
            let isTaken = scope.submit(to: .maintenance, of: log.world.background) { [log] in
                log.reserve.refill()
            } then: {
                again()
            }
            if !isTaken { again() }
        }
    }

    /// Changes the log's files.
    private func change(_ effect: QuorumEffect, isRepeated: Bool = false) {
        do throws(MetadataLogError) {
            switch effect {
            case .append(let batch):
                // The controller's records are there already.
                guard case .controls(let controls) = batch.content else { return }
                try log.append(controls, epoch: batch.epoch, timestamp: batch.timestamp)
            case .copy(let batches): try log.copy(batches.bytes)
            case .truncate(let end):
                state.isPaused = true
                inBackground { [log] in
                    try log.log.truncate(to: end)
                } then: { [self] in
                    state.isPaused = false
                    run()
                }
            default: preconditionFailure("no change of the log: \(effect)")
            }
        } catch {
            guard error.isShortage else { return failed("\(error)") }
            if !isRepeated { log.world.log(.error, "the metadata quorum waits: \(error)") }
            state.isPaused = true
            waitForRoom { [self] in
                state.stalledWrites -= 1
                state.isPaused = false
                change(effect, isRepeated: true)
                run()
            }
        }
    }

    private func flush(_ id: FlushID) {
        let flushed = scope.callback { [self] (error: LogError?) in
            switch error {
            case nil: step(.flushed(id))
            // The log was truncated meanwhile. A later sync counts.
            case .offsetOutOfRange: break
            case .io(let error)? where error.isShortage:
                if error.isNoSpace { log.reserve.release() }
                scope.schedule(after: Self.fullDiskPause) { [self] in flush(id) }
            case let error?: failed("metadata log: \(error)")
            }
        }
        log.log.commit(upTo: machine.log.end, then: flushed)
    }

    /// Takes part in nothing more: nobody knows what is on disk.
    package func failed(_ reason: String) {
        if isLost { return }
        scope.end()
        state.isPaused = true
        announceResignation()
        observer?.logLost(reason)
        reportFailure(reason)
        finishStopping()
    }

    /// Tells the other voters to elect a new leader, so that they need not wait for a timeout. All other
    /// effects are dropped, because they may rest on what is lost.
    private func announceResignation() {
        guard case .leader = machine.role else { return }
        var last: [QuorumEffect] = []
        state.machine.step(.resignationAsked, at: loop.now, into: &last)
        for effect in last {
            if case .send(_, _, .endEpoch) = effect { carryOut(effect) }
        }
    }

    /// Runs what blocks, one after another, and `next` on the loop when it is done.
    func inBackground<Value: Sendable>(
        _ body: @escaping @Sendable () throws -> Value, then next: @escaping (Value) -> Void
    ) {
        let isTaken = scope.submit(to: .quorum, of: log.world.background) {
            Result(catching: body)
        } then: { [self] result in
            do { next(try result.get()) } catch { failed("metadata log: \(error)") }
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

extension QuorumDriver {
    /// How long a node is without a leader before it says so, in milliseconds.
    private static let patience: Int64 = 5000

    /// Warns if there is no leader for long: at the start, and each time that a majority is lost.
    private func watchLeader() {
        let hasLeader = state.stopped != nil || machine.hasLeader(at: loop.now)
        if exchange(&state.hadLeader, with: hasLeader) == hasLeader { return }
        if hasLeader { return state.leaderWarning.cancel() }
        state.leaderWarning.set(after: Self.patience) { [self] in logMissingVoters() }
    }

    private func logMissingVoters() {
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
        let caveat =
            machine.catchUp.stage == .needed
            ? ". This node came back without its metadata, and does not count until it has caught up"
            : ""
        log.world.log(
            .warn,
            "waiting for the metadata quorum: it has no leader, and \(voters.majority) of its "
                + "\(voters.count) voters have to run; \(what) \(list.joined(separator: ", "))"
                + caveat)
    }
}
