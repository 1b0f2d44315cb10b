internal import ApusMetadata
internal import ApusPrimitives

/// A run of a replicated state on one node or three, faults and all, from one number.
///
/// Instances are killed, paused, cut off and deployed, and nodes lose links, power and one disk. Snapshots come every few
/// commands. Then all is well, every instance has to get on, and all that callers have seen has to be linearizable.
package final class StateSeed {
    private enum Fault: CaseIterable {
        case kill, stop, deploy, pause, separate, disconnect
        case killNode, pauseNode, isolateNode, cutPower, wipeDisk
    }

    /// Milliseconds within which the instances have to get on when nothing goes wrong any more.
    private static let healing: Int64 = 90_000

    private let scene: ClusterScene
    private let ledger: StateLedger
    private let instances: [StateInstance]
    private var random: SeededRandom
    private var hasLostDisk = false

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, trace: (@Sendable (String) -> Void)? = nil
    )
        throws(Violation)
    {
        var random = SeededRandom(seed: seed)
        let overrides = [
            "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500",
            "replica.lag.time.max.ms=3000", "controller.quorum.auto.join.enable=true",
            // The state's topics must not depend on these.
            "default.replication.factor=1", "log.acknowledge.after.flush=\(random.chance(2))",
        ]
        let scene = try ClusterScene(
            of: random.chance(5) ? 1 : 3, seed: random.next(), overrides: overrides,
            sabotage: sabotage,
            trace: trace)
        let ledger = StateLedger(judge: scene.judge)
        instances = (1...2 + random.below(2)).map {
            StateInstance("instance\($0)", in: scene, ledger: ledger, sabotage: sabotage)
        }
        self.scene = scene
        self.ledger = ledger
        self.random = random
        for instance in instances {
            instance.hasRival = { [weak self, name = instance.name] in
                self?.instances.contains { $0.name != name && $0.isSureOfLease } ?? false
            }
        }
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { for instance in instances { instance.kill(isSilent: false) } }
        scene.fabric.weather = .calm
        try scene.heal(within: Self.healing)
        try scene.pass(milliseconds: 1000)
        try awaitProgress()
        if random.chance(3) { scene.fabric.weather = Weather() }
        for _ in 0..<4 + random.below(12) {
            try commit(Fault.allCases[random.below(Fault.allCases.count)])
            try scene.drive(
                until: scene.agenda.now.adding(
                    microseconds: Int64(random.below(random.chance(3) ? 4_000_000 : 800_000))))
            if !random.chance(3) { startInstances() }
        }
        try scene.heal(within: Self.healing)
        try awaitProgress()
        // A start from the topics alone.
        for instance in instances { try instance.stop() }
        try awaitProgress()
        let history = ledger.history
        try history.check()
        var outcome = BrokerSeed.Outcome(of: scene, since: start, batches: history.count)
        outcome.milestones = ledger.milestones
        return outcome
    }

    private func startInstances() {
        for instance in instances where instance.process == nil {
            instance.start(seed: random.next(), hasDefaultTimeouts: random.chance(3))
        }
    }

    private func awaitProgress() throws(Violation) {
        startInstances()
        let goals = instances.map { $0.successes + 12 }
        try scene.within(Self.healing, "the instances get on") {
            zip(instances, goals).allSatisfy { $0.successes >= $1 }
        }
    }

    /// A partition whose only in-sync replica loses its disk waits for an operator, because it may lack records.
    private var canLoseDisk: Bool {
        let topics = scene.nodes.image.map { Array($0.topicsByName) } ?? []
        return scene.nodes.count == 3 && scene.nodes.allSatisfy(\.isUp)
            && topics.allSatisfy { $0.partitions.allSatisfy { $0.isr.count > 1 } }
    }

    private func commit(_ fault: Fault) throws(Violation) {
        let instance = instances[random.below(instances.count)]
        let node = scene.nodes[random.below(scene.nodes.count)]
        let time = Int64(random.below(random.chance(2) ? 500 : 7000))
        scene.trace?(.info, "fault: \(fault) (\(instance.name), node \(node.id), \(time) ms)")
        var milestone = Milestone.outages
        switch fault {
        case .kill:
            instance.kill(isSilent: random.chance(2))
            milestone = .kills
        case .stop: return try instance.stop()
        case .deploy:
            try instance.stop()
            instance.isSecondVersion = true
            ledger.hasSecondVersion = true
            milestone = .deployments
        case .pause:
            instance.pause(until: scene.agenda.now.adding(milliseconds: time))
            milestone = .longPauses
        case .separate:
            // It may keep its way to a leader that is cut off from the others.
            let keepsOne = random.chance(2)
            if keepsOne { scene.isolate(node, milliseconds: time) }
            for other in scene.nodes where other !== node || !keepsOne {
                scene.fabric.close(from: instance.name, to: other.host)
                scene.fabric.close(from: other.host, to: instance.name)
            }
            scene.agenda.after(milliseconds: time) { [fabric = scene.fabric] in fabric.openAll() }
        case .disconnect:
            for _ in 0..<3 {
                scene.fabric.cutOne(notices: [.both, .client, .server][random.below(3)])
            }
        case .killNode:
            node.kill()
            scene.agenda.after(milliseconds: time) { node.start() }
        case .pauseNode: node.pause(milliseconds: time)
        case .isolateNode: scene.isolate(node, milliseconds: time)
        case .cutPower:
            for node in scene.nodes {
                node.losePower(random.chance(2) ? .nothing : .random(seed: random.next()))
                scene.agenda.after(milliseconds: time + Int64(random.below(300))) { node.start() }
            }
            if random.chance(2) { for instance in instances { instance.kill(isSilent: true) } }
            milestone = .powerCuts
        case .wipeDisk:
            guard canLoseDisk, !exchange(&hasLostDisk, with: true) else { return }
            node.replaceDisk(with: DiskState())
            scene.agenda.after(milliseconds: time) { node.start() }
            milestone = .wipedDisks
        }
        ledger.milestones[milestone, default: 0] += 1
    }
}
