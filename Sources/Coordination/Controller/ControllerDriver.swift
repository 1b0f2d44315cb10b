package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol
internal import Synchronization

/// The cluster's controller, which decides while this node leads the metadata quorum.
///
/// States: *inactive*; *waking*, until everything that earlier leaders committed is known here;
/// *active*; *stopped*, for good. Requests wait in *waking*; in *inactive* and *stopped* they are refused.
///
/// The active controller decides on what it has decided before, committed or not, so requests do not
/// wait for each other. Each is answered when its records are committed, and where the node is a broker,
/// too, published there: whoever asks this broker next sees them. What is not committed when leadership ends is refused,
/// for nobody knows what becomes of it.
package final class ControllerDriver: QuorumObserver, ControllerAccess, Sendable {
    private enum Phase: Equatable {
        case inactive
        case waking(LeaderEpoch)
        case active(LeaderEpoch)
        case stopped(String)
    }

    /// Something to decide. Exactly one of the two answers it: what `decide` returned, or `refuse`.
    private struct Job {
        let decide: () throws(MetadataLogError) -> (@Sendable () -> Void)?
        let refuse: @Sendable (Refusal) -> Void
    }

    /// A decision that is not committed yet.
    private struct Uncommitted {
        let end: Offset
        let answer: @Sendable () -> Void
        let refuse: @Sendable (Refusal) -> Void
    }

    private final class State {
        var phase = Phase.inactive
        /// From the start of *waking* to the end of *active*.
        var leadership: Scope?
        /// These three are nil unless active.
        var machine: ControllerMachine?
        var upkeep: ClusterUpkeep?
        var sessionTimer: Alarm?
        /// Also nil where `broker.silence.timeout.ms` is off.
        var silenceWatch: SilenceWatch?
        var sessions: BrokerSessions
        /// Brokers that have sent this controller a request since it became active.
        var heard: Set<BrokerID> = []
        var watch: BrokerWatch?
        var elections: ComparedElections?
        /// Jobs that wait until the controller is active.
        var early: [Job] = []
        var uncommitted = OffsetWaits<Uncommitted>()

        init(sessionTimeout: Int64) { sessions = BrokerSessions(timeout: sessionTimeout) }
    }

    /// Requests that may wait for an answer; one more is refused.
    private static let limit = 10_000

    private let quorum: QuorumDriver
    private let feed: MetadataFeed
    private let world: World
    private let settings: ControllerSettings
    private let schema: any ConfigurationSchema
    /// Lives as long as this controller does, so it has no session.
    let ownBroker: BrokerID?
    private let failed: @Sendable (String) -> Void
    private let intervals: ControllerIntervals

    private let bound: LoopBound<State>
    private let mutations = MutationThrottle()
    private let waitingCount = Atomic<Int>(0)
    private let decides = Atomic<Bool>(false)
    private let uncleanCount = Atomic<Int>(0)

    private var loop: any EventLoop { quorum.loop }
    private var state: State { bound.value }

    /// nil on a node that can have no peers.
    private var elections: ComparedElections? {
        if state.elections == nil, !settings.isAlone {
            state.elections = ComparedElections(
                controller: self, survey: LogEndSurvey(network: quorum.peers.network),
                log: world.log)
        }
        return state.elections
    }

    /// - Parameters:
    ///   - ownBroker: the broker in this process, if there is one.
    ///   - failed: called when the metadata log cannot be written.
    package init(
        quorum: QuorumDriver, feed: MetadataFeed, world: World, settings: ControllerSettings,
        schema: any ConfigurationSchema, intervals: ControllerIntervals, ownBroker: BrokerID?,
        failed: @escaping @Sendable (String) -> Void
    ) {
        self.quorum = quorum
        self.feed = feed
        self.world = world
        self.settings = settings
        self.schema = schema
        self.ownBroker = ownBroker
        self.failed = failed
        self.intervals = intervals
        bound = LoopBound(State(sessionTimeout: intervals.session), on: quorum.loop)
    }

    /// Watches the brokers' processes, too. Call this before anything else.
    ///
    /// - Parameter network: the quorum's.
    package func watchBrokers(over network: any Network) {
        bound.execute { [self] state in
            state.watch = BrokerWatch(network: network, own: ownBroker) { [weak self] id, epoch in
                self?.fenceGone(id, epoch)
            }
        }
        feed.follow { [weak self] before, now in
            // The comparison costs nothing if the brokers have not changed.
            if now.brokers == before.brokers { return }
            self?.bound.execute { $0.watch?.update(now.brokers) }
        }
    }

    /// Whether it is active. From any thread.
    package var isActive: Bool { decides.load(ordering: .relaxed) }

    /// How often it has elected a leader that was out of sync. From any thread.
    package var uncleanElections: Int { uncleanCount.load(ordering: .relaxed) }

    // MARK: Requests

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func call<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        guard let election = request as? ElectLeadersRequest, election.isUnclean, !settings.isAlone
        else { return decide(request, from: origin, answer) }
        loop.execute { [self] in
            elections?.nameLeaders(in: election) { [self] result in
                switch result {
                case .success(let named): decide(named as? Request ?? request, from: origin, answer)
                case .failure(let refusal): answer(.failure(refusal))
                }
            }
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func decide<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        submit(
            isPlanned: request.isPlanned,
            { [self] machine, context in
                if let heartbeat = request as? BrokerHeartbeatRequest { awaitHandover(heartbeat) }
                return mutations.apply(
                    to: request.decide(machine, context, from: origin), on: request, from: origin,
                    in: machine.image, at: loop.now)
            }, answer: answer,
            decided: { [self] response in
                if let broker = request.livingBroker(response) {
                    state.heard.insert(broker)
                    heard(from: broker)
                    renewSession(of: broker)
                }
            })
    }

    /// As `submit`. If `isPlanned`, leaders that the decision would replace hand over first (`PlannedDecision`).
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func submit<Response: Sendable>(
        isPlanned: Bool,
        _ decide: @escaping @Sendable (ControllerMachine, DecisionContext) -> Decision<Response>,
        answer: @escaping @Sendable (Result<Response, Refusal>) -> Void,
        decided: @escaping @Sendable (Response) -> Void = { _ in }
    ) {
        guard isPlanned, !settings.isAlone else {
            return submit(decide, answer: answer, decided: decided)
        }
        PlannedDecision(
            controller: self, network: quorum.peers.network, log: world.log, decide: decide,
            answer: answer, decided: decided
        ).submit()
    }

    /// Decides, has the records committed and published, and then calls `answer`. From any thread.
    ///
    /// - Parameters:
    ///   - decide: pure; gets the machine as all decisions before it left it.
    ///   - decided: called on the quorum's loop after the decision.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func submit<Response: Sendable>(
        _ decide: @escaping @Sendable (ControllerMachine, DecisionContext) -> Decision<Response>,
        answer: @escaping @Sendable (Result<Response, Refusal>) -> Void,
        decided: @escaping @Sendable (Response) -> Void = { _ in }
    ) {
        let count = waitingCount.add(1, ordering: .relaxed).newValue
        let finish: @Sendable (Result<Response, Refusal>) -> Void = { [self] result in
            waitingCount.subtract(1, ordering: .relaxed)
            answer(result)
        }
        if count > Self.limit {
            let text = "\(Self.limit) requests wait for the controller"
            return finish(.failure(Refusal(.requestTimedOut, text)))
        }
        loop.execute { [self] in
            run(
                Job(
                    decide: { [self] () throws(MetadataLogError) in
                        guard let response = try carryOut(decide) else { return nil }
                        decided(response)
                        return { finish(.success(response)) }
                    },
                    refuse: { finish(.failure($0)) }))
        }
    }

    private func run(_ job: Job) {
        switch state.phase {
        case .inactive: job.refuse(Self.notController)
        case .stopped(let reason): job.refuse(Refusal(.kafkaStorageError, reason))
        case .waking: state.early.append(job)
        case .active:
            do throws(MetadataLogError) {
                guard let answer = try job.decide() else { return job.refuse(Self.notController) }
                // A decision without records may rest on others that are not committed yet.
                let end = quorum.nextOffset
                state.uncommitted.append(
                    Uncommitted(end: end, answer: answer, refuse: job.refuse), until: end)
                release(upTo: quorum.machine.highWatermark ?? .zero)
            } catch {
                // The caller retries at the next controller.
                if error.isShortage, quorum.resign(because: "\(error)") {
                    return job.refuse(Self.notController)
                }
                // What the log does not take refuses this job alone, as long as the log is as it was.
                if let refusal = error.refusal { return job.refuse(refusal) }
                stop("\(error)")
                job.refuse(Refusal(.kafkaStorageError, "\(error)"))
                failed("\(error)")
            }
        }
    }

    private static let notController = Refusal(
        .notController, "this node is not the active controller")

    /// One decision: its records are appended and become the machine's state. Returns nil where this
    /// node does not lead any more.
    ///
    /// Records that need not stand together may lie in several batches. Where the log does not take one
    /// of these, the ones before it count.
    private func carryOut<Response>(
        _ decide: (ControllerMachine, DecisionContext) -> Decision<Response>
    ) throws(MetadataLogError) -> Response? {
        guard case .active(let epoch) = state.phase, let (decision, batches) = try plan(decide)
        else {
            return nil
        }
        if decision.writesVoters { quorum.step(.dynamicVotersAsked) }
        for batch in batches {
            let base = quorum.nextOffset
            guard try quorum.append(batch, epoch: epoch) else { return nil }
            do throws(MetadataReplayError) {
                try state.machine?.replay(batch.records, at: base, epoch: epoch)
            } catch {
                throw .replay(error)
            }
        }
        // An append may end the leadership. Then another leader's records can be committed at these offsets.
        #if APUS_SABOTAGE
        if state.phase != .active(epoch), !isSabotaged("decisionAfterLeadership") { return nil }
        #else
        if state.phase != .active(epoch) { return nil }
        #endif
        for case .partitionChange(let change) in decision.records
        where change.leaderRecoveryState == LeaderRecoveryState.recovering.rawValue
            && (change.leader >= 0 || change.replicas != nil)
        {
            uncleanCount.add(1, ordering: .relaxed)
        }
        // Who acts on changes follows the committed records.
        _ = state.machine?.takeChanges()
        let records = batches.lazy.flatMap(\.records)
        if records.contains(where: { state.machine?.callsForUpkeep($0) == true }) {
            state.upkeep?.scheduleCheck()
        }
        let topics = Array(records.filter(\.mayChangeDurability).map(\.configuredTopic))
        if topics.isEmpty { return decision.response }
        let names = Set(topics.compactMap { $0?.exact }).sorted().map(\.text)
        updateDurability(of: topics.contains(nil) ? nil : names)
        return state.phase == .active(epoch) ? decision.response : nil
    }

    /// Follows a decision at once, so that its response waits for these records too. If the log refuses them, the next
    /// upkeep tries again.
    ///
    /// - Parameter topics: nil for all.
    func updateDurability(of topics: [String]? = nil) {
        let implied: Void? = try? carryOut { machine, _ in machine.implyMinimums(for: topics) }
        let lines = try? carryOut { machine, _ in machine.syncInternalTopics(after: topics) }
        if topics != nil, implied == nil || lines == nil { state.upkeep?.scheduleCheck() }
        for line in lines ?? [] { world.log(.info, line) }
    }

    /// Apart from `carryOut`, which changes the machine: with two owners of it, each replay would copy.
    private func plan<Response>(
        _ decide: (ControllerMachine, DecisionContext) -> Decision<Response>
    ) throws(MetadataLogError) -> (Decision<Response>, [MetadataLogCodec.Batch])? {
        guard let machine = state.machine else { return nil }
        let (sessions, heard, now) = (state.sessions, state.heard, loop.now)
        let (voters, own) = (quorum.machine.voters, quorum.machine.settings.replica.id)
        let decision = decide(
            machine,
            DecisionContext(
                random: world.random, nextOffset: quorum.nextOffset,
                isLiving: { sessions.isLiving($0, at: now) }, isHeard: heard.contains,
                doubtful: state.silenceWatch?.doubtful ?? [], controller: own,
                otherVoters: { voters.without(own).voters.map(\.id) },
                kraftVersion: quorum.machine.log.voters.kraftVersion,
                unreadyVoters: { [quorum] in quorum.machine.unreadyVoters },
                balancerStatus: state.upkeep?.balancer?.status ?? []))
        let batches = MetadataLogCodec.batches(
            of: decision.records, at: machine.image.metadataVersion)
        if decision.isAtomic, batches.count > 1 {
            throw .changeTooLarge(bytes: batches.reduce(0) { $0 + $1.size })
        }
        return (decision, batches)
    }

    /// Answers what is committed. Where there is a broker, too, it is published first: a client that asks
    /// this node next sees it.
    private func release(upTo committed: Offset) {
        while let first = state.uncommitted.popFirst(upTo: committed) {
            if ownBroker == nil {
                first.answer()
            } else {
                feed.whenApplied(first.end) { _ in first.answer() }
            }
        }
    }

    // MARK: The quorum

    package func committed(upTo offset: Offset) {
        feed.advance(to: offset)
        release(upTo: offset)
    }

    package func leadershipBegan(_ epoch: LeaderEpoch, committed: Offset) {
        if case .stopped = state.phase { return }
        let leadership = Scope(on: loop)
        exchange(&state.leadership, with: leadership)?.end()
        state.phase = .waking(epoch)
        feed.whenApplied(
            committed, leadership.callback { [self] in activate(epoch, $0, in: leadership) })
    }

    private func activate(_ epoch: LeaderEpoch, _ replay: MetadataReplay, in leadership: Scope) {
        let machine = ControllerMachine(from: replay, settings: settings, schema: schema)
        do throws(ActivationError) {
            let activation = try machine.activate()
            state.machine = machine
            state.phase = .active(epoch)
            state.sessionTimer = Alarm(in: leadership)
            let balancer =
                settings.isAlone
                ? nil
                : BalanceDriver(
                    for: self, in: leadership, network: quorum.peers.network, world: world)
            state.upkeep = ClusterUpkeep(
                for: self, in: leadership, elections: elections, balancer: balancer,
                log: world.log, intervals)
            decides.store(true, ordering: .relaxed)
            let others = machine.image.brokers.values.filter { $0.id != ownBroker && !$0.isFenced }
            state.sessions.begin(others.map(\.id), heard: quorum.machine.lastHeard, at: loop.now)
            watchSessions()
            watchSilences(in: leadership)
            submitFirst(activation)
            for (id, epoch) in state.watch?.allGone ?? [] { fenceGone(id, epoch) }
            for job in exchange(&state.early, with: []) { run(job) }
            state.upkeep?.start()
        } catch {
            stop("\(error)")
            failed("\(error)")
        }
    }

    private func submitFirst(_ activation: Decision<Void>) {
        run(
            Job(
                decide: { [self] () throws(MetadataLogError) in
                    guard try carryOut({ _, _ in activation }) != nil else { return nil }
                    return {}
                },
                refuse: { _ in }))
    }

    package func leadershipEnded(_ epoch: LeaderEpoch) {
        guard state.phase == .waking(epoch) || state.phase == .active(epoch) else { return }
        deactivate(.inactive, Self.notController)
    }

    package func heard(from node: BrokerID) {
        state.silenceWatch?.hear(node)
    }

    package func logBegins(with snapshot: MetadataSnapshot) { feed.goOn(from: snapshot) }

    package func logLost(_ reason: String) { stop(reason) }

    private func deactivate(_ next: Phase, _ refusal: Refusal) {
        state.phase = next
        state.leadership.take()?.end()
        (state.machine, state.upkeep, state.sessionTimer, state.heard) = (nil, nil, nil, [])
        state.silenceWatch = nil
        decides.store(false, ordering: .relaxed)
        let waiting = exchange(&state.early, with: [])
        for decision in state.uncommitted.popAll() { decision.refuse(refusal) }
        for job in waiting { job.refuse(refusal) }
    }

    private func stop(_ reason: String) {
        deactivate(.stopped(reason), Refusal(.kafkaStorageError, reason))
    }

    // MARK: Brokers

    private func watchSilences(in leadership: Scope) {
        guard let timeout = intervals.silence else { return }
        let watch = SilenceWatch(
            for: self, ownBroker: ownBroker, in: leadership, timeout: timeout, log: world.log
        ) {
            [weak self] in self?.state.machine?.image
        }
        state.silenceWatch = watch
        if let last = quorum.machine.lastHeard { watch.inherit(last.leader, lastHeard: last.time) }
    }

    private func renewSession(of broker: BrokerID) {
        guard case .active = state.phase, broker != ownBroker else { return }
        state.sessions.renew(broker, at: loop.now)
        watchSessions()
    }

    /// A broker sends no heartbeat after the one that asks to stop, and a short session would end during its hold.
    private func awaitHandover(_ heartbeat: BrokerHeartbeatRequest) {
        guard heartbeat.wantShutDown else { return }
        let end = loop.now.adding(milliseconds: HoldWritesRequest.holdMilliseconds)
        state.sessions.prolong(BrokerID(heartbeat.brokerId), until: end)
    }

    private func watchSessions() {
        guard let deadline = state.sessions.deadline else { return }
        state.sessionTimer?.set(noLaterThan: deadline) { [self] in fenceSilentBrokers() }
    }

    private func fenceSilentBrokers() {
        guard let image = state.machine?.image else { return }
        for id in state.sessions.takeExpired(at: loop.now) {
            guard let broker = image.broker(id), !broker.isFenced else { continue }
            fence(id, broker.epoch, "is silent")
        }
        watchSessions()
    }

    private func fenceGone(_ id: BrokerID, _ epoch: BrokerEpoch) {
        guard let broker = state.machine?.image.broker(id), broker.epoch == epoch, !broker.isFenced
        else {
            return
        }
        fence(id, epoch, "has ended")
    }

    private func fence(_ id: BrokerID, _ epoch: BrokerEpoch, _ reason: String) {
        world.log(.warn, "broker \(id) \(reason): it is fenced, and leads nothing any more")
        submit(
            { machine, _ in
                let fencing = try? machine.fenceBroker(id, epoch: epoch)
                return fencing ?? Decision(())
            },
            answer: { [self] result in
                // Refused, as on a full disk: it is fenced when this session has ended, too.
                if case .failure = result { loop.execute { [self] in renewSession(of: id) } }
            })
    }
}
