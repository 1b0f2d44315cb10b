internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Nodes of a metadata quorum, each the shipping `QuorumMachine` with a disk and a clock of its own.
///
/// It is the driver of every machine. Messages, syncs and starts take time, and `rules` sees all.
///
/// `@unchecked Sendable`: the agenda runs on the run's own thread.
final class QuorumCluster: Scene, @unchecked Sendable {
    let agenda: Agenda
    let judge: Judge
    let random: SeededRandomSource
    var nodes: [BrokerID: QuorumNode] = [:]
    var network = QuorumNetwork()
    var rules: QuorumRules
    var tampering = QuorumTampering()
    /// Disks that are gone, as they were.
    var lostDisks: [QuorumReplica: QuorumDisk] = [:]
    /// All that were ever taken: a node may have fetched one that is gone from its source since.
    var snapshots: [SnapshotID: QuorumDisk.Snapshot] = [:]
    /// What the nodes do, in words, where somebody listens.
    var trace: ((String) -> Void)?
    /// Milliseconds that a sync takes at most.
    var slowestSync = 2
    /// So many batches fit into the answer to a Fetch.
    var batchesInAnswer = 8
    /// Nodes that stop by themselves are started again.
    var restartsStoppedNodes = false
    /// Does not start until `endFaults`, even if an earlier fault has scheduled its start.
    var keptDown: BrokerID?
    /// Controllers without a vote ask for one.
    var joinsByItself = false
    /// Ports of nodes that do not have the usual one, from their next start on.
    var ports: [BrokerID: UInt16] = [:]
    /// Of a thousand elections, votes and commits, so many are followed by a loss of power.
    var crashesAtMilestones = 0
    /// What requests from outside the quorum came to.
    var outcomes: [QuorumTicket: ErrorCode] = [:]
    /// The voters that requests from outside the quorum asked to remove.
    var removals: [QuorumTicket: BrokerID] = [:]
    /// Why nodes have halted.
    var halts: [BrokerID: String] = [:]
    /// The voters by configuration; empty where they are in the log.
    let configured: VoterSet
    private var lastTicket: UInt64 = 1 << 32
    private var lastValue: UInt64 = 0
    private var newestStep = (time: MonotonicTime(nanoseconds: 0), count: 0)

    /// - Parameters:
    ///   - voters: have the ids from 1 on.
    ///   - observers: controllers without a vote; they have the ids after those.
    ///   - brokers: have the ids after those.
    ///   - isStatic: `kraft.version` 0.
    init(seed: UInt64, voters: Int, observers: Int = 0, brokers: Int = 0, isStatic: Bool = false) {
        random = SeededRandomSource(seed: seed)
        agenda = Agenda(seed: seed)
        judge = Judge(clock: agenda.clock, trace: nil)
        rules = QuorumRules(judge: judge)
        let members = (1...voters).map { number in
            Self.voter(
                QuorumReplica(
                    id: BrokerID(Int32(number)),
                    directoryID: isStatic ? .zero : UUID128(high: 1, low: UInt64(number))))
        }
        configured = VoterSet(isStatic ? members : [])
        let founding = isStatic ? [] : [ControlRecord.kraftVersion(1), .voters(members)]
        for number in 1...(voters + observers + brokers) {
            let id = BrokerID(Int32(number))
            let replica = QuorumReplica(id: id, directoryID: UUID128(high: 1, low: UInt64(number)))
            let disk = QuorumDisk(replica: replica, founding: number <= voters ? founding : [])
            nodes[id] = QuorumNode(id: id, isController: number <= voters + observers, disk: disk)
        }
    }

    static func endpoints(of id: BrokerID, port: UInt16 = 9093) -> [QuorumVoter.Endpoint] {
        [QuorumVoter.Endpoint(name: "CONTROLLER", host: "node-\(id)", port: port)]
    }

    /// Where the node is from its next start on.
    func endpoints(of id: BrokerID) -> [QuorumVoter.Endpoint] {
        Self.endpoints(of: id, port: ports[id] ?? 9093)
    }

    static func voter(_ replica: QuorumReplica) -> QuorumVoter {
        QuorumVoter(
            id: replica.id, directoryID: replica.directoryID, endpoints: endpoints(of: replica.id),
            kraftVersions: 0...1)
    }

    var ids: [BrokerID] { nodes.keys.sorted() }
    var now: MonotonicTime { agenda.now }

    /// A node that has won an election, whether or not anything is committed yet.
    var leader: BrokerID? {
        ids.first { id in
            if case .leader = nodes[id]?.machine?.role { true } else { false }
        }
    }

    /// The node that may decide now; the newest, if an old one has not noticed yet.
    var active: QuorumNode? {
        ids.compactMap { nodes[$0] }.filter { $0.machine != nil && $0.activeEpoch != nil }
            .max { ($0.activeEpoch ?? LeaderEpoch.none) < ($1.activeEpoch ?? LeaderEpoch.none) }
    }

    func somethingHappened() {}

    /// Notes that a machine is stepped. It may not ask for that again and again at one time.
    func countStep() {
        newestStep = newestStep.time == now ? (now, newestStep.count + 1) : (now, 1)
        if newestStep.count > 10_000 { rules.fail("a machine wants to be stepped without end") }
    }
}

// MARK: Time

extension QuorumCluster {
    func after(milliseconds: Int, _ action: @escaping @Sendable (QuorumCluster) -> Void) {
        after(microseconds: milliseconds * 1000, action)
    }

    func after(microseconds: Int, _ action: @escaping @Sendable (QuorumCluster) -> Void) {
        at(MonotonicTime(nanoseconds: now.nanoseconds + Int64(microseconds) * 1000), action)
    }

    private func at(
        _ time: MonotonicTime, _ action: @escaping @Sendable (QuorumCluster) -> Void
    ) {
        agenda.at(time) { [weak self] in if let self { action(self) } }
    }

    /// Lets time pass until a rule is broken, the condition holds, or the time is over. Returns
    /// whether the condition holds.
    @discardableResult
    func run(milliseconds: Int, until isDone: (QuorumCluster) -> Bool = { _ in false }) -> Bool {
        run(microseconds: milliseconds * 1000, until: isDone)
    }

    @discardableResult
    func run(microseconds: Int, until isDone: (QuorumCluster) -> Bool = { _ in false }) -> Bool {
        let end = MonotonicTime(nanoseconds: now.nanoseconds + Int64(microseconds) * 1000)
        agenda.run(until: end) { rules.violation != nil || isDone(self) }
        return rules.violation == nil && isDone(self)
    }

    /// Sees to it that the node's machine is stepped when it wants to be.
    func plan(_ id: BrokerID) {
        guard let node = nodes[id], let deadline = node.machine?.deadline else { return }
        let time = max(deadline.adding(milliseconds: -node.clockLead), now)
        // The machine is asked again when the time has come, so a later deadline needs no entry.
        if let planned = node.wakeTime, planned <= time { return }
        nodes[id]?.wakeTime = time
        let life = node.life
        at(time) { $0.wake(id, life: life) }
    }

    private func wake(_ id: BrokerID, life: Int) {
        guard let node = nodes[id], node.life == life, node.wakeTime == now else { return }
        nodes[id]?.wakeTime = nil
        if let deadline = node.machine?.deadline, deadline > node.time(at: now) { return plan(id) }
        step(id, .timePassed)
    }
}

// MARK: Processes

extension QuorumCluster {
    func startAll() { for id in ids { start(id) } }

    func start(_ id: BrokerID) {
        if keptDown == id { return }
        if nodes[id]?.disk.canStart == false {
            trace?("\(id) cannot start: the beginning of its log is damaged")
            // Where the others are too few, its operator has a copy.
            if canSpareDisk(of: id) { loseDisk(of: id) } else { nodes[id]?.disk.restoreSnapshots() }
        }
        guard var node = nodes[id], node.machine == nil else { return }
        node.disk = tampering.disk(node.disk)
        if lostDisks.keys.contains(where: { $0.id == id }) {
            node.disk = tampering.replacedDisk(node.disk)
        }
        node.disk.recover()
        var settings = QuorumSettings(
            replica: node.replica, endpoints: node.isController ? endpoints(of: id) : [],
            isController: node.isController)
        settings.snapshotPieceBytes = 8
        settings.joinsByItself = joinsByItself
        settings.startTime = Timestamp(now.nanoseconds / 1_000_000 + Int64(id.rawValue))
        node.machine = QuorumMachine(
            settings: settings, log: node.disk.log(configured: configured),
            election: node.disk.election, random: random, at: node.time(at: now))
        node.life += 1
        node.wakeTime = nil
        node.refuses = false
        nodes[id] = node
        trace?("\(id) starts: \(node.machine?.role.name ?? "")")
        step(id, .timePassed)
    }

    /// Ends a process at once. With the power goes what was not synced, and nobody answers.
    func crash(_ id: BrokerID, losingPower: Bool) {
        guard var node = nodes[id], node.machine != nil else { return }
        trace?("\(id) \(losingPower ? "loses power" : "is killed")")
        let waiting = node.asked.sorted { $0.key.rawValue < $1.key.rawValue }.map(\.value)
        node.disk.crash(losingPower: losingPower, random)
        node.machine = nil
        node.activeEpoch = nil
        node.asked = [:]
        node.waiting = nil
        node.life += 1
        node.refuses = !losingPower
        nodes[id] = node
        guard !losingPower else { return }
        for asked in waiting {
            after(microseconds: 200) {
                $0.step(asked.from, life: asked.life, .unanswered(asked.id, .disconnected))
            }
        }
    }

    /// The process does nothing for a while. Its machine takes what is sent to it.
    func pause(_ id: BrokerID, milliseconds: Int) {
        guard let node = nodes[id], node.machine != nil, node.waiting == nil else { return }
        trace?("\(id) does nothing for \(milliseconds) ms")
        nodes[id]?.waiting = []
        after(milliseconds: milliseconds) { if $0.nodes[id]?.life == node.life { $0.goOn(id) } }
    }

    /// Ends a pause.
    func goOn(_ id: BrokerID) {
        guard let events = nodes[id]?.waiting else { return }
        nodes[id]?.waiting = nil
        for event in events + [.timePassed] { step(id, event) }
    }

    /// The node's clock jumps ahead, and nobody else's.
    func advanceClock(of id: BrokerID, milliseconds: Int) {
        trace?("the clock of \(id) jumps by \(milliseconds) ms")
        nodes[id]?.clockLead += Int64(milliseconds)
        plan(id)
    }

    /// Replaces the disk of a node that is down.
    func loseDisk(of id: BrokerID) {
        guard let node = nodes[id], node.machine == nil else { return }
        trace?("\(id) gets an empty disk")
        lostDisks[node.replica] = node.disk
        let next = UUID128(high: node.replica.directoryID.high + 1, low: UInt64(id.rawValue))
        nodes[id]?.disk = QuorumDisk(
            replica: QuorumReplica(id: id, directoryID: next), founding: [])
    }
}

// MARK: What comes from outside

extension QuorumCluster {
    /// The controller of the active node decides on a few records.
    func propose(recordCount: Int32 = 1) {
        // A full disk refuses them before the machine hears of them.
        guard let node = active, let epoch = node.activeEpoch, !node.disk.isFull else { return }
        lastValue += 1
        var writer = ByteWriter()
        writer.write(lastValue)
        step(
            node.id,
            .proposed(.init(epoch: epoch, recordCount: recordCount, content: writer.finish())))
    }

    /// Sends a request as a tool for operators does. Its outcome will stand in `outcomes`.
    @discardableResult
    func ask(_ request: QuorumRequest, of id: BrokerID) -> QuorumTicket {
        lastTicket += 1
        let ticket = QuorumTicket(lastTicket)
        if case .removeVoter(let voter) = request { removals[ticket] = voter.id }
        step(id, .request(ticket, request))
        return ticket
    }

    /// A node's own snapshot of everything that it knows to be committed.
    func takeSnapshot(on id: BrokerID, trimming: Bool) {
        guard let node = nodes[id], let end = node.machine?.highWatermark, end > .zero,
            node.waiting == nil, !node.disk.isFull,
            // A node applies what is in its log. The machine is ahead while its effects wait for an election state.
            end <= node.disk.end,
            end > node.disk.snapshots.last?.stored.id.endOffset ?? .zero,
            let epoch = rules.epoch(before: end)
        else { return }
        let state = node.machine?.log.voters.state(below: end)
        let controls: [ControlRecord] =
            state.map { $0.kraftVersion == 0 ? [] : [.kraftVersion(1), .voters($0.voters.voters)] }
            ?? []
        let stored = StoredSnapshot(id: SnapshotID(endOffset: end, epoch: epoch), size: 20)
        let snapshot = tampering.snapshot(.init(stored: stored, controls: controls))
        nodes[id]?.disk.add(snapshot)
        snapshots[stored.id] = snapshot
        step(id, .snapshotTaken(stored))
        guard trimming else { return }
        nodes[id]?.disk.trim(to: snapshot)
        step(id, .logTrimmed(to: stored.id))
    }
}
