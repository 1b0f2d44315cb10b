internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusServer
internal import ApusSettings

/// A machine of a cluster: a disk, and, while it runs, the shipping server code in a process of its
/// own, as broker, controller or both.
///
/// States: *down*, with what is on the disk; *starting*; *up*; *stopping*. Inputs: `start`, `stop`,
/// `kill`, `losePower`, `pause`. Starting and stopping take the time they need, while the other nodes go on: the
/// process has a thread that sleeps where it waits. A start that fails leads to *down*.
///
/// The death of the process takes nothing from the disk: what it wrote is in the machine's memory. A loss of
/// power takes what was not synced, also when the process had died before.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class SimulatedNode: @unchecked Sendable {
    private final class Run: Sendable {
        let disk: SimulatedDisk
        let lifetime: Lifetime
        let background: SimulatedBackground
        let network: SimulatedNetwork
        /// Something was wrong with its disk: it may fail, give up, and end uncleanly.
        let hadTrouble = Flag()
        let hadFailedDisk = Flag()
        let hadSlowDisk = Flag()

        init(
            disk: SimulatedDisk, lifetime: Lifetime, background: SimulatedBackground,
            network: SimulatedNetwork
        ) {
            (self.disk, self.lifetime) = (disk, lifetime)
            (self.background, self.network) = (background, network)
        }
    }
    private enum State {
        case down(DiskState)
        case starting(Run, SimulatedThread)
        case up(Run, any RunningNode)
        case stopping(Run, SimulatedThread)
    }
    /// What a thread came to.
    private final class Outcome: @unchecked Sendable {
        var process: (any RunningNode)?
        var failure: String?
    }

    let id: Int
    private(set) var host: String
    private let overrides: [String]
    private let fabric: Fabric
    private let judge: Judge
    private var configuration: BrokerConfiguration
    private let sabotage: Sabotage
    private let seed: UInt64
    private let trace: (any LogSink)?
    private var state: State
    private let pauses: PausePlan?
    /// How often it was started.
    private(set) var runs: UInt64 = 0
    private(set) var powerLossCount = 0
    /// What it had written, synced or not, when it last lost power.
    private(set) var contentAtPowerLoss = DiskState()
    /// When its last pause ended, or will.
    private var pauseEnd = MonotonicTime(nanoseconds: 0)

    private var agenda: Agenda { fabric.agenda }

    /// What its last process that was up knew of the cluster last.
    private var lastImage: MetadataImage? {
        didSet { lastOffset = lastImage?.provenance.offset ?? .none }
    }
    private var lastOffset = Offset.none
    private var stoppingBroker: Broker?
    private let clock: NodeClock
    /// Bytes that its files may have; nil for any number.
    private var capacity: Int?
    /// Milliseconds that a sync takes; nil for as long as on others.
    private var slowSyncs: ClosedRange<Int64>?
    /// One read of a segment in so many fails.
    private var failingReads: Int?
    private var isDiskFailed = false
    private var isDiskHanging = false
    private var isStalled = false
    private var syncHang: SyncHang?
    /// Ends the pauses that come again and again.
    private var stutterEnd: Flag?
    /// What the work of each process costs that starts from now on.
    var costs = WorkCosts.machine
    /// Called when its process says that it cannot go on.
    var whenGivenUp: @Sendable () -> Void = {}
    var afterPowerLoss: () -> Void = {}
    /// These observe the disk of each process that starts from now on.
    var whenDiscarding: Discard.Observer?
    var whenAppending: SimulatedDisk.AppendObserver?
    /// Gives each process that starts from now on its bucket.
    var makeObjectStore: ((Lifetime, _ trace: (any LogSink)?) -> any ObjectStore)?

    private var broker: Broker? {
        if case .up(_, let process) = state { process as? Broker } else { nil }
    }

    /// What its broker knows of the cluster; nil if that was never up.
    var image: MetadataImage? { broker?.image ?? lastImage }

    /// As `image`, which stands still once the node stops. A stopping broker serves on for a while.
    var servedImage: MetadataImage? { stoppingImage ?? image }

    /// nil unless the node is stopping.
    var stoppingImage: MetadataImage? { stoppingBroker?.image }

    /// Of the last record in `image`.
    var metadataOffset: Offset { broker?.metadataOffset ?? lastOffset }

    /// Where clients reach it.
    var endpoint: Endpoint { Endpoint(host: host, port: 9092) }

    /// A node whose disk belongs to the cluster, and has nothing else.
    ///
    /// - Parameters:
    ///   - hosts: of the voters, which are numbered from 1 on.
    ///   - brokerHost: makes it a broker only, with an empty disk.
    ///   - overrides: settings, `key=value`.
    ///   - site: tells the clusters of one scene apart.
    ///   - pauses: nil if turns and jobs run whole.
    init(
        _ id: Int, voters hosts: [String], brokerHost: String? = nil, site: UInt64 = 0,
        overrides: [String],
        sabotage: Sabotage, pauses: PausePlan?, fabric: Fabric, judge: Judge, seed: UInt64,
        trace: (any LogSink)?
    ) throws(Violation) {
        self.id = id
        let host = brokerHost ?? hosts[id - 1]
        self.host = host
        self.pauses = pauses
        self.overrides = overrides
        self.fabric = fabric
        self.judge = judge
        self.sabotage = sabotage
        self.seed = seed &+ UInt64(id) << 32
        clock = NodeClock(fabric.agenda.clock)
        self.trace = trace.map { NodeLog(name: host, log: $0) }
        let settings = NodeSettings(id, hosts: hosts, brokerHost: brokerHost, overrides: overrides)
        configuration = try settings.configuration()
        let disk = SimulatedDisk(clock: fabric.agenda.clock)
        let world = SimulatedWorld(disk: disk, clock: fabric.agenda.clock, seed: self.seed).world
        if brokerHost == nil { try settings.format(world, site: site) }
        state = .down(disk.state.after(.processDeath))
    }

    var isUp: Bool {
        if case .up = state { return true }
        return false
    }

    /// Until when its start or its stop is busy. A step takes its whole time, even if the disk gets well meanwhile.
    var busyUntil: MonotonicTime? {
        switch state {
        case .starting(_, let thread), .stopping(_, let thread): thread.busyUntil
        case .up, .down: nil
        }
    }

    var isDown: Bool {
        if case .down = state { return true }
        return false
    }

    /// What is on its disk now.
    var content: DiskState {
        if case .down(let content) = state { content } else { run?.disk.state ?? DiskState() }
    }

    // MARK: Starting and stopping

    /// Starts the process. Does nothing unless the node is down.
    func start() {
        guard case .down(let content) = state else { return }
        fabric.setDark(host, false)
        runs += 1
        judge.note(.processStart)
        let run = makeRun(content)
        let world = World(
            clock: clock, random: SeededRandomSource(seed: seed &* 31 &+ runs),
            files: run.disk, background: run.background,
            log: OfflineWatch(log: trace ?? SilentLog(), wentOffline: run.hadFailedDisk))
        let outcome = Outcome()
        let network = sabotage.wrapped(run.network, node: Int32(id))
        let failed: @Sendable (String) -> Void = { [weak self, agenda, judge, id] reason in
            if run.lifetime.isOver { return }
            judge.require(
                judge.excuse(.failedDisk, if: run.hadTrouble.isSet),
                "node \(id) gives up: \(reason)")
            agenda.after(milliseconds: 0) { [weak self] in self?.whenGivenUp() }
        }
        let objects = makeObjectStore?(run.lifetime, trace)
        let thread = SimulatedThread(agenda.clock) { [configuration] in
            do throws(StartError) {
                if configuration.roles.contains(.broker) {
                    outcome.process = try Broker.start(
                        configuration, world: world, network: network, objects: objects,
                        failed: failed)
                } else {
                    outcome.process = try ControllerNode(
                        configuration, world: world, network: network, failed: failed)
                }
            } catch {
                outcome.failure = "\(error)"
            }
        }
        state = .starting(run, thread)
        thread.run(on: agenda, run.lifetime) { [weak self] in self?.started(run, outcome) }
    }

    private func makeRun(_ content: DiskState) -> Run {
        let interleaving = pauses.map { Interleaving(host, plan: $0, agenda: agenda) }
        let disk = SimulatedDisk(
            content, seed: seed &+ runs, defects: sabotage.disk, clock: agenda.clock,
            costs: costs,
            willCall: { interleaving?.willCallDisk() })
        disk.observeDiscards(whenDiscarding)
        disk.observeAppends(whenAppending)
        let lifetime = Lifetime(interleavedBy: interleaving)
        let background = SimulatedBackground(agenda: agenda, lifetime: lifetime)
        let network = SimulatedNetwork(
            fabric: fabric, host: host, lifetime: lifetime, loops: 2, seed: seed &+ runs,
            costs: costs, isSettled: { background.isIdle })
        let run = Run(disk: disk, lifetime: lifetime, background: background, network: network)
        trouble(run)
        return run
    }

    private func started(_ run: Run, _ outcome: Outcome) {
        if run.lifetime.isOver { return }
        if let process = outcome.process {
            state = .up(run, process)
            trace?(.info, "is up")
        } else {
            trace?(.warn, "does not start: \(outcome.failure ?? "")")
            end(run, nil)
        }
    }

    /// Stops the process in the clean way. One that starts ends at once, as with a signal.
    func stop() {
        guard case .up(let run, let process) = state else {
            if case .starting = state { kill() }
            return
        }
        trace?(.info, "stops")
        (lastImage, stoppingBroker) = (image, broker)
        let thread = SimulatedThread(agenda.clock) { [judge, id] in
            let isClean = process.stop()
            judge.require(
                isClean || run.lifetime.isOver
                    || judge.excuse(.failedDisk, if: run.hadTrouble.isSet),
                "node \(id) does not stop cleanly")
        }
        state = .stopping(run, thread)
        thread.run(on: agenda, run.lifetime) { [weak self] in
            if run.lifetime.isOver { return }
            self?.trace?(.info, "has stopped")
            self?.end(run, nil)
        }
    }

    /// The process ends where it stands, and its machine says so to most of its peers.
    func kill() {
        switch state {
        case .down: return
        case .up(let run, _): end(run, nil)
        case .starting(let run, let thread), .stopping(let run, let thread): end(run, thread)
        }
        trace?(.info, "is killed")
    }

    /// The machine goes dark, and tells nobody. `survival` says what is on its disk then.
    func losePower(_ survival: Survival) {
        contentAtPowerLoss = content
        switch state {
        case .down(let content): state = .down(content.after(survival))
        case .up(let run, _): end(run, nil, survival)
        case .starting(let run, let thread), .stopping(let run, let thread):
            end(run, thread, survival)
        }
        powerLossCount += 1
        judge.note(.powerCut)
        afterPowerLoss()
        fabric.setDark(host, true)
        trace?(.info, "loses its power: \(survival)")
    }

    /// Changes what is on the disk, as an operator does by hand. The node may be running.
    func change(_ body: (inout DiskState) -> Void) {
        run?.disk.edit(body)
        guard case .down(var content) = state else { return }
        body(&content)
        state = .down(content)
    }

    /// A snapshot of its disk, as a file system takes one. The node may be running.
    func backUp() -> DiskState { content.after(.everything) }

    /// Replaces what is on the disk with a backup, and reboots the machine. The node must be down.
    func restore(_ backup: DiskState) {
        precondition(isDown, "node \(id) is restored while it runs")
        var restored = backup
        restored.powerLossCount = max(backup.powerLossCount, content.powerLossCount) + 1
        state = .down(restored)
        trace?(.info, "is restored from a backup")
    }

    /// The machine goes dark, and gets another disk, which knows nothing of its cluster.
    func replaceDisk(with content: DiskState) {
        losePower(.nothing)
        restore(content)
        lastImage = nil
    }

    /// Edits its listeners and `controller.quorum.voters`. The node must be down.
    ///
    /// - Parameter hosts: of all nodes, in the order of their ids.
    func relocate(among hosts: [String]) throws(Violation) {
        precondition(isDown, "node \(id) is moved while it runs")
        configuration = try NodeSettings(id, hosts: hosts, overrides: overrides).configuration()
        host = hosts[id - 1]
        trace?(.info, "moves to \(host)")
    }

    /// Takes a line out of its file, from its next start on.
    ///
    /// - Parameter hosts: of all nodes, in the order of their ids.
    func removeSetting(_ name: String, among hosts: [String]) throws(Violation) {
        configuration = try NodeSettings(id, hosts: hosts, overrides: overrides, omitted: name)
            .configuration()
    }

    private func end(
        _ run: Run, _ thread: SimulatedThread?, _ survival: Survival = .processDeath
    ) {
        (lastImage, stoppingBroker) = (image, nil)
        if run.disk.refusedForRoom > 0 { judge.note(.exitAfterFullDisk) }
        state = .down(run.disk.state.after(survival))
        // Whatever still runs of it finds no disk.
        run.disk.release()
        run.lifetime.end()
        // First, because a sleeping turn may be in the middle of using a connection.
        run.lifetime.interleaving?.finish()
        run.network.die(isSilent: survival != .processDeath)
        run.background.finish()
        thread?.finish()
    }

    // MARK: Trouble with the machine

    /// There is room for so many bytes more on its disk, and no sync is quicker than that. A file that is
    /// deleted or truncated afterwards, such as a reserve, frees its bytes.
    func trouble(spare bytes: Int?, slowSyncs: ClosedRange<Int64>?) {
        capacity = bytes.map { content.usedBytes + $0 }
        self.slowSyncs = slowSyncs
        if let run { trouble(run) }
    }

    /// Each sync of a file or directory takes so long until `repair`, also after a restart.
    func slowDisk(syncMilliseconds: Int64) {
        slowSyncs = syncMilliseconds...syncMilliseconds
        if let run { trouble(run) }
        trace?(.info, "has syncs of \(syncMilliseconds) ms")
    }

    /// The disk of one of its log directories says that it has no room, until the process ends. Writes succeed.
    func reportNoRoom(in directory: String) { run?.disk.faults.directoryWithoutRoom = directory }

    /// Every call to its disk fails with an I/O error until `repair`, also after a restart.
    func failDisk() {
        isDiskFailed = true
        if let run { trouble(run) }
        trace?(.info, "has a failed disk")
    }

    /// One read of a segment in so many fails until `repair`, also after a restart; nil for none.
    func failReads(oneIn: Int?) {
        failingReads = oneIn
        if let run { trouble(run) }
        trace?(.info, oneIn.map { "fails one read in \($0)" } ?? "reads again")
    }

    /// Every thread that calls its disk stalls until `repair`, also after a restart. See `DiskHang`.
    func hangDisk() {
        isDiskHanging = true
        judge.note(.pause)
        if let run { trouble(run) }
        trace?(.info, "has a disk that hangs")
    }

    /// Every thread of its process that syncs this file stalls until `repair`. Threads must be interleaved.
    func hangSyncs(of path: String) -> SyncHang {
        let hang = SyncHang(path: path)
        syncHang = hang
        let interleaving = run?.lifetime.interleaving
        run?.disk.faults.willSync = { if $0 == hang.path { interleaving?.wait(for: hang) } }
        trace?(.info, "hangs in syncs of \(path)")
        return hang
    }

    /// Its process's event loops. The last one is the quorum's.
    var loops: [SimulatedLoop] { run?.network.allLoops ?? [] }
    var loopCount: Int { loops.count }

    /// One event loop of its process stands still until `repair`.
    func stall(loop index: Int) {
        isStalled = true
        judge.note(.pause)
        run?.network.allLoops[index].stall()
        trace?(.info, "has a stalled event loop \(index)")
    }

    func index(of loop: SimulatedLoop) -> Int? { run?.network.allLoops.firstIndex { $0 === loop } }

    /// The threads of one lane of its process stand still until `repair`.
    func stall(lane: BackgroundLane) {
        isStalled = true
        judge.note(.pause)
        run?.background.stall(lane)
        trace?(.info, "has a stalled lane \(lane)")
    }

    /// Its process can open no file and no socket until `repair`.
    ///
    /// - Parameter bySockets: connections get each descriptor that becomes free, so only files fail.
    func useUpDescriptors(bySockets: Bool = false) {
        setOutOfDescriptors(true)
        if bySockets { run?.network.isOutOfDescriptors = false }
        trace?(.info, "is out of descriptors")
    }

    /// It makes and accepts no new connection until `repair`. Those that it has go on.
    func stopConnecting() {
        run?.network.isOutOfDescriptors = true
        trace?(.info, "cannot connect")
    }

    private func setOutOfDescriptors(_ isOut: Bool) {
        run?.disk.faults.isOutOfDescriptors = isOut
        run?.network.isOutOfDescriptors = isOut
    }

    /// Nothing is wrong with its disk, its threads and its clock any more.
    func repair() {
        if isDiskHanging || isStalled { pauseEnd = max(pauseEnd, agenda.now) }
        if exchange(&isStalled, with: false) {
            for loop in run?.network.allLoops ?? [] { loop.resume() }
            run?.background.resume()
        }
        stutterEnd.take()?.set()
        syncHang.take()?.end.set()
        setOutOfDescriptors(false)
        (isDiskFailed, isDiskHanging, failingReads) = (false, false, nil)
        trouble(spare: nil, slowSyncs: nil)
        clock.set(skewMilliseconds: 0)
    }

    /// Its process has met a failed disk. As in Kafka, only a new process uses that disk again.
    var needsRestart: Bool { run?.hadFailedDisk.isSet ?? false }

    /// Its process has met a disk that was full, slow or broken.
    var hadDiskTrouble: Bool { run.map { $0.hadTrouble.isSet || $0.hadSlowDisk.isSet } ?? false }

    /// A write of its process has found no room.
    var hasRunOutOfRoom: Bool { run?.disk.refusedForRoom ?? 0 > 0 }

    /// Allows its process to give up, and calls `body` when it does.
    func expectToGiveUp(_ body: @escaping @Sendable () -> Void) {
        run?.hadTrouble.set()
        whenGivenUp = body
    }

    /// What it says the time to be jumps.
    func setClock(aheadBy milliseconds: Int64) { clock.set(skewMilliseconds: milliseconds) }

    private var run: Run? {
        switch state {
        case .down: nil
        case .starting(let run, _), .up(let run, _), .stopping(let run, _): run
        }
    }

    private func trouble(_ run: Run) {
        run.disk.faults.capacity = capacity
        run.disk.faults.slowSyncs = slowSyncs
        run.disk.faults.isFailed = isDiskFailed
        run.disk.faults.failingSegmentReads = failingReads
        if slowSyncs != nil { run.hadSlowDisk.set() }
        if isDiskFailed { run.hadFailedDisk.set() }
        let hang = run.lifetime.diskHang
        run.disk.faults.hang = isDiskHanging ? hang : nil
        if isDiskHanging { hang.begin() } else { hang.end(on: agenda) }
        if capacity != nil || failingReads != nil || isDiskFailed || isDiskHanging {
            run.hadTrouble.set()
        }
    }

    /// The process does nothing for so many milliseconds.
    func pause(milliseconds: Int64) {
        judge.note(.pause)
        setPause(until: agenda.now.adding(milliseconds: milliseconds))
        trace?(.info, "pauses for \(milliseconds) ms")
    }

    /// Pauses for so many milliseconds at the start of every `period`, until `repair`.
    func pause(milliseconds: Int64, every period: Int64) {
        let end = Flag()
        exchange(&stutterEnd, with: end)?.set()
        stutter(milliseconds, every: period, until: end)
    }

    private func stutter(_ milliseconds: Int64, every period: Int64, until end: Flag) {
        if end.isSet { return }
        pause(milliseconds: milliseconds)
        agenda.after(milliseconds: period) { [weak self] in
            self?.stutter(milliseconds, every: period, until: end)
        }
    }

    /// Pauses for half a second from now. A paused thread sleeps until the end that it saw, so a pause of unknown
    /// length has to be renewed in steps.
    func prolongPause() {
        if pauseEnd <= agenda.now { judge.note(.pause) }
        setPause(until: agenda.now.adding(milliseconds: 500))
    }

    /// Ends a pause.
    func goOn() { setPause(until: agenda.now) }

    /// Whether it was paused since then, or may have been stalled.
    func hasPaused(since time: MonotonicTime) -> Bool {
        isDiskHanging || isStalled || pauseEnd >= time
    }

    private func setPause(until time: MonotonicTime) {
        // Threads that are already asleep keep the later end.
        pauseEnd = max(pauseEnd, time)
        run?.lifetime.pause(until: time)
    }
}
