internal import ApusEvents
internal import ApusPrimitives

/// A run of a generated stream job on a store or a cluster, faults and all, from one number.
///
/// It follows a `JobScript`. Then all is well, and the job has to commit exactly the results of its
/// model, trim the topics of its steps, and end when it is cancelled. After a restore it may refuse to go on,
/// and then has to commit those results after a reset.
package final class JobSeed {
    let script: JobScript
    let scene: ClusterScene
    let site: any JobSite
    let ledger: JobLedger
    let instances: [JobInstance]
    var random: SeededRandom
    private(set) var writer: JobOperator
    var backups: [JobBackup] = []
    /// Whether the instances that start from now on have `closesWindowsAtEnd`.
    var closesWindows = false
    /// For each instance, the writes that are to come before it starts again. nil before its first start.
    private var downtimes: [Int?]
    /// The longest pause after a write, in microseconds.
    private let pace: Int
    /// What the run has come across.
    package internal(set) var milestones: [Milestone: Int] = [:]

    /// Milliseconds within which the job has to get on when nothing goes wrong any more.
    static let healing: Int64 = 60_000

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package convenience init(
        seed: UInt64, sabotage: Sabotage = .none, trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        let script = JobScript(&random)
        try self.init(script, random: random, sabotage: sabotage, trace: trace)
    }

    /// - Parameter random: decides what the script leaves open, such as the timing.
    init(
        _ script: JobScript, random: SeededRandom, sabotage: Sabotage = .none,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = random
        // The node of a store's scene stays down.
        let nodes = max(script.nodes, 1)
        let scene = try ClusterScene(
            of: nodes, seed: random.next(), overrides: ClusterSite.overrides(for: nodes),
            sabotage: sabotage, trace: trace)
        let ledger = JobLedger(
            expecting: script.restore?.resultsBefore ?? script.results, judge: scene.judge)
        site =
            script.nodes == 0
            ? try StoreSite(
                clock: scene.agenda.clock, seed: random.next(), ledger: ledger, trace: scene.trace)
            : ClusterSite(scene.nodes, ledger: ledger)
        self.ledger = ledger
        var settings = script.settings
        settings.sabotage = sabotage
        instances = (1...script.instances).map {
            JobInstance("instance\($0)", script.versions[0], settings, in: scene, ledger: ledger)
        }
        downtimes = instances.map { _ in nil }
        pace = [1, 2000, 20_000, 60_000][random.below(4)]
        writer = Self.makeOperator(scene, site, ledger, seed: random.next())
        (self.script, self.scene, self.random) = (script, scene, random)
        scene.trace?(.info, "\(script.nodes) nodes, \(script.settings), \(script.plan)")
    }

    private static func makeOperator(
        _ scene: ClusterScene, _ site: any JobSite, _ ledger: JobLedger, seed: UInt64
    ) -> JobOperator {
        let process = ClientProcess(
            "operator", on: scene.fabric, judge: scene.judge, trace: scene.trace, seed: seed)
        return JobOperator(process, in: scene, site: site, ledger: ledger)
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer {
            for instance in instances { instance.kill(.processDeath) }
            writer.process.discard()
        }
        scene.fabric.weather = .calm
        try startNodes()
        try writer.create(script.plan.topics)
        writer.observe()
        if random.chance(3) { scene.fabric.weather = Weather() }
        for step in script.steps { try take(step) }
        try finish()
        milestones.merge(script.milestones, uniquingKeysWith: +)
        return BrokerSeed.Outcome(of: scene, since: start, batches: script.results.count)
    }

    // MARK: Phases

    func startNodes() throws(Violation) {
        if script.nodes > 0 { try scene.heal(within: Self.healing) }
    }

    private func take(_ step: JobScript.Step) throws(Violation) {
        switch step {
        case .write(let write):
            try writer.write(write)
            downtimes = downtimes.map { $0.map { max($0 - 1, 0) } }
            if downtimes[0] != nil { try pass(microseconds: random.below(pace)) }
        case .start: downtimes = instances.map { _ in 0 }
        case .fault(let fault):
            try awaitBusyMoment()
            try commit(fault)
        case .awaitExtraInput:
            try startInstances(all: true)
            try scene.within(Self.healing, "the extra input is handled; \(diagnosis)") {
                ledger.hasExtraInput
            }
        case .deploy(let version, let range):
            try awaitBusyMoment()
            scene.trace?(.info, "instances \(range) get \(version)")
            for index in range {
                try instances[index].stop()
                (instances[index].version, downtimes[index]) = (version, 0)
            }
            milestones[
                range.count < instances.count ? .rolledInstances : .deployments, default: 0] +=
                1
        case .catchUp(let milliseconds):
            try startInstances(all: true)
            try awaitSettling()
            try scene.pass(milliseconds: milliseconds)
        case .backUp(let stopsJob): try backUp(stoppingJob: stopsJob)
        case .restore: try restore()
        }
        if ledger.refusal != nil, random.chance(3) { try reset() }
        try startInstances(all: false)
    }

    /// Starts those whose downtime is over, and often waits until they work or wait.
    func startInstances(all: Bool) throws(Violation) {
        let due = instances.indices.filter {
            instances[$0].process == nil && (all || downtimes[$0] == 0)
        }
        for index in due { start(instances[index]) }
        let running = instances.filter { $0.process != nil }
        let isMixed = script.nodes > 0 && running.contains { $0.version != running[0].version }
        if due.isEmpty || random.chance(isMixed ? 10 : 3) { return }
        try awaitSettling()
        if isMixed, running.contains(where: \.isWaiting) {
            milestones[.waitsForAnotherShape, default: 0] += 1
        }
    }

    private func awaitSettling() throws(Violation) {
        try scene.drive(until: scene.agenda.now.adding(milliseconds: 2500)) {
            instances.allSatisfy(\.isSettled)
        }
    }

    func start(_ instance: JobInstance) {
        var job = GeneratedJob(plan: script.plan, version: instance.version, ledger: ledger).make()
        job.closesWindowsAtEnd = closesWindows
        instance.start(job, at: site, seed: random.next())
    }

    /// They start again after the present step, unless they are down for longer.
    func stopInstances() throws(Violation) {
        for instance in instances { instance.process?.stop() }
        for instance in instances { try instance.stop() }
    }

    /// The new one has a new client, and observes nothing yet.
    func replaceOperator() {
        writer.process.discard(isSilent: false)
        writer = Self.makeOperator(scene, site, ledger, seed: random.next())
    }

    // MARK: Faults

    private func pass(microseconds: Int) throws(Violation) {
        try scene.drive(until: scene.agenda.now.adding(microseconds: Int64(microseconds)))
    }

    /// Lets time pass until shortly after a handler has run, if one runs soon.
    func awaitBusyMoment() throws(Violation) {
        let (before, agenda) = (ledger.activity, scene.agenda)
        let limit = agenda.now.adding(milliseconds: [0, 20, 300][random.below(3)])
        try scene.drive(until: limit) { ledger.activity > before }
        let last = agenda.stepCount + random.below(script.nodes == 0 ? 20 : 200)
        try scene.drive(until: agenda.now.adding(milliseconds: 20)) { agenda.stepCount >= last }
    }

    func commit(_ fault: JobFault) throws(Violation) {
        let index = random.below(instances.count)
        let time = Int64(random.below(random.chance(2) ? 300 : 3000))
        let downtime = random.chance(2) ? 0 : random.below(20)
        scene.trace?(.info, "fault: \(fault) (\(instances[index].name), \(time) ms)")
        switch fault {
        case .kill:
            try kill(
                index, leaving: random.chance(3) ? lossOfPower() : .processDeath, for: downtime)
        case .cutPower where script.nodes == 0:
            try kill(index, leaving: lossOfPower(), for: downtime)
        case .cutPower:
            let isWholeSite = random.chance(2)
            disturbCluster(with: fault, instances[index], for: time)
            for index in instances.indices where isWholeSite {
                try kill(index, leaving: lossOfPower(), for: downtime)
            }
        case .cancel:
            try instances[index].stop()
            downtimes[index] = downtime
        case .stopAll:
            for instance in instances { try instance.stop() }
            downtimes = instances.map { _ in 10 + downtime }
        case .pause:
            instances[index].process?.pause(until: scene.agenda.now.adding(milliseconds: time))
            instances[index].hasSeenOutage = script.nodes > 0
            if script.nodes > 0, time > ClusterSite.sessionMilliseconds {
                milestones[.longPauses, default: 0] += 1
            }
        case .failHandler:
            ledger.failsOnce = !script.plan.skipsFailedRecords && !script.plan.hasLoop
        case .disconnect, .separate, .killNode, .pauseNode:
            if script.nodes > 0 { disturbCluster(with: fault, instances[index], for: time) }
        }
    }

    /// What a disk keeps of its unsynced changes when it loses power.
    private func lossOfPower() -> Survival {
        random.chance(2) ? .nothing : .random(seed: random.next())
    }

    private func kill(_ index: Int, leaving survival: Survival, for downtime: Int) throws(Violation)
    {
        for index in script.nodes == 0 ? instances.indices : index..<index + 1
        where instances[index].process != nil {
            instances[index].kill(survival)
            downtimes[index] = downtime
            milestones[.kills, default: 0] += 1
        }
        guard let store = site as? StoreSite else { return }
        if survival != .processDeath { milestones[.powerCuts, default: 0] += 1 }
        replaceOperator()
        try store.recover(from: store.content.after(survival), seed: random.next())
        writer.observe()
    }

    private func disturbCluster(with fault: JobFault, _ instance: JobInstance, for time: Int64) {
        for instance in instances { instance.hasSeenOutage = true }
        let (fabric, node) = (scene.fabric, scene.nodes[random.below(scene.nodes.count)])
        switch fault {
        case .killNode:
            node.kill()
            scene.agenda.after(milliseconds: time) { node.start() }
        case .cutPower: cutPower(of: random.chance(3) ? [node] : scene.nodes, for: time)
        case .pauseNode: node.pause(milliseconds: time)
        case .separate:
            let host = instance.name
            for node in scene.nodes {
                fabric.close(from: host, to: node.host)
                fabric.close(from: node.host, to: host)
            }
            scene.agenda.after(milliseconds: time) { fabric.openAll() }
        default:
            for _ in 0..<3 { fabric.cutOne(notices: [.both, .client, .server][random.below(3)]) }
        }
        milestones[.outages, default: 0] += 1
    }

    private func cutPower(of nodes: [SimulatedNode], for time: Int64) {
        milestones[.powerCuts, default: 0] += 1
        for node in nodes {
            node.losePower(lossOfPower())
            scene.agenda.after(milliseconds: time + Int64(random.below(300))) { node.start() }
        }
    }
}
