internal import ApusConnections
internal import ApusCoordination
internal import ApusHealing
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusRequests
internal import ApusWireProtocol

/// Reports to the `HealingMachine` on the broker's own work, and carries out its `Fitness`. In a cluster of one broker, it
/// only tells the health check of slow disks.
///
/// Inputs: failed writes, and each second a probe of every log directory and of the threads (`ThreadProbes`), a `LinkPulse`,
/// and a `LinkEcho` when the machine asks for one. Effects:
/// - Replicas leave the in-sync sets (`Withdrawals`), and the health check is told why.
/// - The node resigns as the active controller, or asks to be fenced.
/// - A heartbeat reports a failed directory at once. If it is the metadata log's, the node stops.
///
/// It runs on the quorum's loop, whose own silence the controller notices.
final class WorkWatch: Sendable {
    private final class State {
        /// Each has one element for each log directory.
        var probes: [ProbeWait]
        var paces: [SyncPace]
        var lacksDescriptors: [Bool]
        let survey: PeerSurvey
        let threads: ThreadProbes
        let echo: LinkEcho
        let pulse: LinkPulse
        /// What was carried out last.
        var withdrawal = Withdrawal()
        var offlineCount = 0
        /// Ticks for which the metadata log has waited for room.
        var stalledTicks = 0
        var isStopping = false

        init(
            directoryCount: Int, _ survey: PeerSurvey, _ threads: ThreadProbes, _ echo: LinkEcho,
            _ pulse: LinkPulse
        ) {
            probes = Array(repeating: ProbeWait(), count: directoryCount)
            paces = Array(repeating: SyncPace(), count: directoryCount)
            lacksDescriptors = Array(repeating: false, count: directoryCount)
            self.survey = survey
            self.threads = threads
            self.echo = echo
            self.pulse = pulse
        }
    }

    private let storage: Storage
    private let member: MetadataMember
    private let heartbeats: Heartbeats
    private let healer: Healer
    private let withdrawals: LoopBound<Withdrawals>
    /// The index of the directory with the metadata log.
    private let home: Int
    /// On the quorum's loop; ends at `stop`.
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }
    private var view: CurrentView { healer.view }
    private var isActive: Bool { member.feed.newest.brokers.count > 1 }
    private var online: [Int] {
        storage.directories.indices.filter { !storage.directories[$0].isOffline }
    }

    init(
        _ storage: Storage, _ member: MetadataMember, _ heartbeats: Heartbeats, _ healer: Healer,
        _ partitions: PartitionSet, epoch: BrokerEpoch
    ) {
        scope = Scope(on: member.quorum.loop)
        let threads = ThreadProbes(
            loops: healer.network.loops, background: storage.world.background, in: scope
        ) { storage.directories.reduce(0) { $0 &+ $1.upkeepSteps } }
        let network = member.security.brokers(over: member.peers.network.sockets)
        let survey = PeerSurvey(view: partitions.view, network: network)
        let echo = LinkEcho(view: partitions.view, network: network, loops: healer.network.loops)
        let pulse = LinkPulse(view: partitions.view, network: network)
        self.storage = storage
        self.member = member
        self.heartbeats = heartbeats
        self.healer = healer
        withdrawals = LoopBound(
            Withdrawals(
                node: member.quorum.log.replica.id, epoch: epoch, storage: storage, cluster: member,
                partitions: partitions), on: scope.loop)
        home = storage.directories.firstIndex { $0.log(MetadataLog.partition) != nil } ?? 0
        bound = LoopBound(
            State(directoryCount: storage.directories.count, survey, threads, echo, pulse),
            on: scope.loop)
    }

    func start() {
        let changed: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            scope.execute { self.reconcile() }
        }
        for directory in storage.directories { directory.onTrouble(changed) }
        member.feed.follow { _, _ in changed() }
        scope.execute { [self] in tick(due: scope.loop.now) }
    }

    /// The broker is about to stop: all its replicas leave the in-sync sets.
    func withdraw() {
        scope.execute { [self] in
            state.isStopping = true
            reconcile()
        }
    }

    func stop() {
        scope.execute { [self] in
            scope.end()
            state.survey.close()
            state.echo.close()
            state.pulse.close()
        }
    }

    // MARK: Observing

    private func tick(due: MonotonicTime) {
        let next = scope.loop.now.adding(milliseconds: HealingLimits.tickMilliseconds)
        scope.schedule(at: next) { [self] in tick(due: next) }
        for (index, directory) in storage.directories.enumerated() {
            if directory.isOffline { state.probes[index] = ProbeWait() }
            state.probes[index].tick()
            state.paces[index].note(state.probes[index])
        }
        guard isActive else { return probeBusyDisks() }
        state.stalledTicks = member.quorum.isWaitingForRoom ? state.stalledTicks + 1 : 0
        state.threads.tick()
        state.echo.wait.tick()
        // The survey's connections stand ready, because a TLS handshake needs large packets.
        if state.pulse.tick() { state.survey.connect() }
        var waits = WorkWaits()
        waits.disks = state.probes
        waits.loop = state.threads.slowestLoop
        waits.flushLane = state.threads.wait(for: .durability)
        waits.echo = state.echo.wait
        waits.roundTripMilliseconds = state.echo.roundTripMilliseconds
        waits.hasSlowFrames = state.echo.takeSlowFrames() || state.pulse.isLate
        waits.stalledTicks = max(state.stalledTicks, state.threads.laneTicks)
        waits.isMetadataLogHeldUp = state.stalledTicks + state.threads.wait(for: .quorum).ticks > 0
        waits.lateMilliseconds = scope.loop.now.milliseconds(since: due)
        healer.observe(.directories(directoryFacts))
        let fitness = healer.observe(.workTick(waits)).work
        for index in online where !state.probes[index].isRunning {
            probe(index, checksRoom: fitness.directories[index].isDueForRoomCheck)
        }
        if fitness.link.needsEcho {
            state.echo.start(isThorough: fitness.link.narrowMilliseconds != nil)
        }
        if waits.echo.ticks > 0 { state.survey.connect() }
        if fitness.needsSurvey {
            survey(atTicks: fitness.longestTicks, wantsEchoes: fitness.link.wantsEchoes)
        }
        reconcile()
    }

    /// A lone broker lets an idle disk rest. It begins to probe when a tick finds a sync in progress.
    private func probeBusyDisks() {
        for index in online where !state.probes[index].isRunning {
            if state.paces[index].isSuspect || storage.directories[index].oldestSync != nil {
                probe(index, checksRoom: false)
            }
        }
        view.liveness.report(online.compactMap(slowSyncs))
    }

    private var directoryFacts: [DirectoryFacts] {
        storage.directories.enumerated().map { index, directory in
            var facts = DirectoryFacts()
            facts.isOnline = !directory.isOffline
            facts.holdsMetadataLog = index == home
            facts.isFull = directory.isFull
            facts.lacksDescriptors = state.lacksDescriptors[index]
            facts.oldestSync = directory.oldestSync?.number
            return facts
        }
    }

    private func probe(_ index: Int, checksRoom: Bool) {
        let directory = storage.directories[index]
        let isTaken = scope.submit(to: .probing, of: storage.world.background) {
            defer { if checksRoom { directory.checkRoom() } }
            return directory.probe()
        } then: { [self] hasDescriptor in
            state.lacksDescriptors[index] = !hasDescriptor
            state.probes[index].end(at: scope.loop.now)
            reconcile()
        }
        if isTaken { state.probes[index].begin(at: scope.loop.now) }
    }

    private func survey(atTicks ticks: Int, wantsEchoes: Bool) {
        state.survey.run(wantsEchoes: wantsEchoes) { [self] reports in
            guard scope.isOpen, isActive else { return }
            let quorum = member.quorum
            let votes = (
                quorum.machine.otherVoters.map(\.id), quorum.machine.voters.majority,
                quorum.machine.isVoter
            )
            observeStanding()
            let fitness = healer.observe(.workSurvey(reports, votes, askedAtTicks: ticks)).work
            if ticks == HealingLimits.hangTicks, !fitness.givesWay {
                storage.world.log(
                    .warn,
                    "a log directory or a thread has not responded for \(ticks) s; this broker keeps its "
                        + "partitions until most other brokers, and a quorum, are known to work"
                )
            }
            reconcile()
        }
    }

    private func observeStanding() {
        let isReplaceable =
            view.liveness.verdict.work.isStalled
            && (withdrawals.value.hasSuccessors || view.now.hasUnseenSuccessor(view.liveness))
        healer.observe(
            .standing(
                isFenced: heartbeats.isFenced, hasLeft: withdrawals.value.hasLeft,
                isReplaceable: isReplaceable))
    }

    // MARK: Acting

    private func reconcile() {
        // Another thread may change it meanwhile.
        let isActive = isActive
        let verdict = healer.observe(isActive ? .directories(directoryFacts) : .onlyBroker)
        let fitness = verdict.work
        if let reason = fitness.reasonToResign { member.quorum.resign(because: reason) }
        if isActive { logChanges(fitness) } else { state.stalledTicks = 0 }
        state.withdrawal = fitness.withdrawal
        state.withdrawal.isStopping = state.isStopping && isActive
        withdrawals.value.reconcile(state.withdrawal)
        observeStanding()
        view.liveness.report(isActive ? troubles(fitness) : online.compactMap(slowSyncs))
        let offlineCount = isActive ? storage.offlineCount : state.offlineCount
        if verdict.wantsFence != heartbeats.wantsFence || offlineCount != state.offlineCount {
            heartbeats.wantsFence = verdict.wantsFence
            state.offlineCount = offlineCount
            heartbeats.beat()
        }
        if isActive, let failure = storage.directories[home].failure {
            member.quorum.failed("the log directory of the metadata log is offline: \(failure)")
        }
    }

    /// What the health check is told.
    private func troubles(_ fitness: Fitness) -> [BrokerTrouble] {
        var found = state.threads.stalls
        for index in online {
            let (path, ticks) = (storage.directories[index].path, state.probes[index].ticks)
            if ticks >= HealingLimits.hangTicks {
                found.append(BrokerTrouble(.stalled, path, Int64(ticks)))
            } else if let seconds = fitness.directories[index].hungSyncSeconds,
                let file = storage.directories[index].oldestSync?.path
            {
                found.append(BrokerTrouble(.stalled, "the sync of \(file)", Int64(seconds)))
            } else if let mean = fitness.directories[index].waits.slowMean {
                let kind: BrokerTrouble.Kind =
                    withdrawals.value.hasSyncedReplica(in: index) ? .slow : .slowWithoutHarm
                found.append(BrokerTrouble(kind, path, mean))
            } else if let trouble = slowSyncs(index) {
                found.append(trouble)
            }
        }
        let parts = [
            ("the process", fitness.pauses.slowMean), ("an event loop", fitness.loops.slowMean),
            (BrokerTrouble.linkName, fitness.link.narrowMilliseconds),
        ]
        for case (let name, let wait?) in parts { found.append(BrokerTrouble(.slow, name, wait)) }
        let lacksDescriptors = online.contains { state.lacksDescriptors[$0] }
        return found + (lacksDescriptors ? [BrokerTrouble(.outOfDescriptors, "")] : [])
    }

    private func slowSyncs(_ index: Int) -> BrokerTrouble? {
        state.paces[index].slowMean.map {
            BrokerTrouble(.slowSyncs, storage.directories[index].path, $0)
        }
    }

    private func logChanges(_ fitness: Fitness) {
        func log(_ level: LogLevel, _ index: Int, _ text: String) {
            storage.world.log(level, "log directory \(storage.directories[index].path) \(text)")
        }
        let (before, now) = (state.withdrawal, fitness.withdrawal)
        let leave = "leave the in-sync sets that can do without them"
        for index in now.unwritable where !before.unwritable.contains(index) {
            guard let trouble = fitness.trouble(of: index) else { continue }
            log(.warn, index, "\(describe(trouble)): its replicas \(leave)")
        }
        for index in now.slow where !before.slow.contains(index) {
            log(.warn, index, "is much slower than its peers: replicas of synced topics \(leave)")
        }
        for index in before.unwritable + before.slow
        where !(now.unwritable + now.slow).contains(index) && online.contains(index) {
            log(.info, index, "can be written again: its replicas catch up")
        }
    }

    private func describe(_ trouble: Fitness.Trouble) -> String {
        switch trouble {
        case .hangs: "does not respond"
        case .isFull: "is full"
        case .lacksDescriptors: "has no file descriptor left"
        case .isStalled:
            "is not served, because \(state.threads.stalls.first?.name ?? "the metadata log") stands still"
        case .stutters: "is served slowly, because this broker keeps pausing"
        case .hasNarrowLink: "is served slowly, because this broker's network link is narrow"
        }
    }
}
