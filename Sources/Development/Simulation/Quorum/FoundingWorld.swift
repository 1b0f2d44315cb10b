internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// Controllers that begin with empty disks, in virtual time: what their processes do until each belongs to
/// a cluster. The first one has the lowest id.
///
/// `@unchecked Sendable`: the agenda runs on the run's own thread.
final class FoundingWorld: @unchecked Sendable {
    /// What outlives a process, in the order in which it is written.
    struct Disk {
        var directoryID: UUID128
        var founders: VoterSet?
        var cluster: String?
    }
    enum Process {
        case down
        case searching(FoundingMachine)
        case writing
        case member
    }
    struct Node {
        var disk: Disk
        var process = Process.down
        var life = 0
        var asked: [QuorumTicket: (from: Int, life: Int, FoundingMachine.Question)] = [:]
    }

    let random: SeededRandomSource
    private let agenda: Agenda
    private(set) var nodes: [Node] = []
    /// Clusters that had a leader at some time.
    private(set) var led: Set<String> = []
    private(set) var refusals: [String] = []
    /// Milliseconds that a message takes at most.
    var slowestMessage = 1
    /// Of a hundred messages, so many are lost.
    var lost = 0
    /// Settings in which a node names others than the rest does.
    var names: [Int: [String]] = [:]
    private let count: Int
    private let hasIDs: Bool
    private var lastTicket: UInt64 = 0
    private var lastDirectory: UInt64 = 0

    /// - Parameter hasIDs: the settings name the nodes by their ids, not by their addresses alone.
    init(seed: UInt64, of count: Int, hasIDs: Bool = true) {
        random = SeededRandomSource(seed: seed)
        agenda = Agenda(seed: seed)
        self.count = count
        self.hasIDs = hasIDs
        nodes = (0..<count).map { _ in Node(disk: emptyDisk()) }
    }

    private func emptyDisk() -> Disk {
        lastDirectory += 1
        return Disk(directoryID: UUID128(high: 7, low: lastDirectory))
    }

    private func voter(_ number: Int) -> QuorumVoter {
        QuorumCluster.voter(
            QuorumReplica(
                id: BrokerID(Int32(number + 1)), directoryID: nodes[number].disk.directoryID))
    }

    /// Whether a majority of those that founded the cluster belongs to it and runs.
    func hasLeader(_ cluster: String) -> Bool {
        let members = nodes.indices.filter { number in
            guard case .member = nodes[number].process else { return false }
            return nodes[number].disk.cluster == cluster
        }
        let founders = members.compactMap { nodes[$0].disk.founders }.first { $0.count > 0 }
        guard let founders else { return false }
        return members.count { founders.contains(voter($0).replica) } >= founders.majority
    }

    /// Whether all belong to one cluster, which has a leader.
    var isOneCluster: Bool {
        let clusters = Set(nodes.map(\.disk.cluster))
        guard clusters.count == 1, let cluster = clusters.first ?? nil else { return false }
        let areMembers = nodes.allSatisfy { if case .member = $0.process { true } else { false } }
        return areMembers && hasLeader(cluster)
    }

    // MARK: Time

    private var now: MonotonicTime { agenda.now }

    func after(milliseconds: Int, _ action: @escaping @Sendable (FoundingWorld) -> Void) {
        at(now.adding(milliseconds: Int64(milliseconds)), action)
    }

    private func at(
        _ time: MonotonicTime, _ action: @escaping @Sendable (FoundingWorld) -> Void
    ) {
        agenda.at(time) { [weak self] in if let self { action(self) } }
    }

    @discardableResult
    func run(milliseconds: Int, until isDone: (FoundingWorld) -> Bool = { _ in false }) -> Bool {
        agenda.run(until: now.adding(milliseconds: Int64(milliseconds))) {
            led.formUnion(Set(nodes.compactMap(\.disk.cluster)).filter(hasLeader))
            return isDone(self)
        }
    }

    // MARK: Processes

    func start(_ number: Int) {
        guard case .down = nodes[number].process else { return }
        nodes[number].life += 1
        nodes[number].asked = [:]
        if nodes[number].disk.cluster != nil {
            nodes[number].process = .member
            return
        }
        // A founding that was cut short.
        nodes[number].disk.founders = nil
        let all = (0..<count).map { "node-\($0 + 1)" }
        let others = (0..<count).filter { !hasIDs || $0 != number }
        let candidate = FoundingCandidate(
            voter: voter(number), process: UUID128(high: random.next(), low: random.next()),
            controllers: names[number] ?? all)
        let machine = FoundingMachine(
            candidate,
            among: others.map {
                NamedController(address: all[$0], id: hasIDs ? BrokerID(Int32($0 + 1)) : nil)
            }, isNamed: hasIDs, random: random, at: now)
        nodes[number].process = .searching(machine)
        step(number, .timePassed)
    }

    func crash(_ number: Int) {
        nodes[number].life += 1
        nodes[number].process = .down
    }

    /// Replaces the disk of a node that is down.
    func loseDisk(of number: Int) { nodes[number].disk = emptyDisk() }

    /// For what concerns one process, and nobody if that is gone.
    private func step(_ number: Int, _ event: FoundingMachine.Event, life: Int) {
        if nodes[number].life == life { step(number, event) }
    }

    private func step(_ number: Int, _ event: FoundingMachine.Event) {
        guard case .searching(var machine) = nodes[number].process else { return }
        var effects: [FoundingMachine.Effect] = []
        machine.step(event, at: now, into: &effects)
        nodes[number].process = .searching(machine)
        for effect in effects { perform(effect, on: number) }
        guard case .searching(let machine) = nodes[number].process, let deadline = machine.deadline
        else { return }
        let life = nodes[number].life
        at(max(deadline, now)) { $0.step(number, .timePassed, life: life) }
    }

    private func perform(_ effect: FoundingMachine.Effect, on number: Int) {
        switch effect {
        case .ask(let question): ask(question, from: number)
        case .answer(let ticket, let candidate):
            guard let asked = nodes[number].asked.removeValue(forKey: ticket) else { return }
            deliver(.answered(asked.2, .empty(candidate)), to: asked.from, life: asked.life)
        case .waiting: break
        case .decided(.found(let cluster, let founders)): write(founders, cluster, on: number)
        case .decided(.follow(let cluster)), .decided(.catchUp(let cluster)):
            write(VoterSet([]), cluster, on: number)
        case .decided(.giveUp(let reason)):
            refusals.append(reason)
            crash(number)
        }
    }

    private func write(_ founders: VoterSet, _ cluster: String, on number: Int) {
        let life = nodes[number].life
        nodes[number].process = .writing
        after(milliseconds: 1 + random.below(10)) { world in
            if world.nodes[number].life != life { return }
            world.nodes[number].disk.founders = founders
            world.after(milliseconds: 1 + world.random.below(10)) { world in
                if world.nodes[number].life != life { return }
                world.nodes[number].disk.cluster = cluster
                world.nodes[number].process = .member
            }
        }
    }

    // MARK: Messages

    private func ask(_ question: FoundingMachine.Question, from number: Int) {
        let targets = (0..<count).filter { !hasIDs || $0 != number }
        let (target, life) = (targets[question.controller], nodes[number].life)
        after(milliseconds: random.below(slowestMessage + 1)) { world in
            switch world.nodes[target].process {
            case _ where world.random.below(100) < world.lost, .down, .writing:
                world.after(milliseconds: world.random.pick([1, 2000])) {
                    $0.step(number, .unanswered(question), life: life)
                }
            case .searching:
                world.lastTicket += 1
                let ticket = QuorumTicket(world.lastTicket)
                world.nodes[target].asked[ticket] = (number, life, question)
                world.step(target, .asked(ticket, by: BrokerID(Int32(number + 1))))
            case .member:
                let disk = world.nodes[target].disk
                let cluster = FoundCluster(
                    id: disk.cluster ?? "", founders: disk.founders ?? VoterSet([]),
                    kraftVersion: 1, hasLeader: world.hasLeader(disk.cluster ?? ""))
                world.deliver(.answered(question, .cluster(cluster)), to: number, life: life)
            }
        }
    }

    private func deliver(_ event: FoundingMachine.Event, to number: Int, life: Int) {
        after(milliseconds: random.below(slowestMessage + 1)) {
            $0.step(number, event, life: life)
        }
    }
}
