internal import ApusMetadata
internal import ApusPrimitives

/// A run in which things go wrong as its plan has it.
protocol TroubledSeed: AnyObject, SendableMetatype {
    associatedtype Fault: PlannedFault
    associatedtype Stage: Scene
    var scene: Stage { get }
    var plan: FaultPlan<Fault> { get }
    var random: SeededRandom { get set }
    /// Makes something go wrong, and sees to it that it passes.
    func commit(_ fault: Fault)
}

extension TroubledSeed {
    /// Lets things go wrong for as long as the plan says.
    func suffer() throws(Violation) {
        let agenda = scene.agenda
        let end = agenda.now.adding(milliseconds: plan.duration)
        while agenda.now < end {
            let pause = plan.pace.lowerBound + Int64(random.below(plan.pace.count))
            try scene.drive(until: min(end, agenda.now.adding(milliseconds: pause)))
            guard agenda.now < end, let fault = plan.next(&random) else { continue }
            scene.judge.note(.disruption)
            commit(fault)
        }
    }

    /// Calls `body` after so many milliseconds, if the run exists then.
    func later(_ milliseconds: Int64, _ body: @escaping @Sendable (Self) -> Void) {
        let reference = SeedReference(self)
        scene.agenda.after(milliseconds: milliseconds) {
            if let seed = reference.seed { body(seed) }
        }
    }
}

/// A run of nodes that go down and come back.
protocol NodesSeed: TroubledSeed {
    /// Nothing goes wrong any more, and all nodes are started.
    var isHealed: Bool { get }
}

extension NodesSeed {
    /// Starts a node when it is down, and looks again until then.
    func startLater(_ node: SimulatedNode) {
        let pause = Int64(random.below([30, 1000, 10_000][random.below(3)]))
        later(pause) { seed in
            if seed.isHealed { return }
            if node.isDown { node.start() }
            if !node.isUp { seed.startLater(node) }
        }
    }
}

extension NodesSeed where Stage == ClusterScene {
    /// Kills a node, and starts it again as the leader of one of its partitions with two replicas dies.
    func provokeUncleanElection(_ node: SimulatedNode) {
        node.kill()
        later(Int64(1200 + random.below(1500))) { seed in
            if seed.isHealed { return }
            let partitions = seed.scene.nodes.image?.topicsByName.flatMap(\.partitions) ?? []
            let shared = partitions.filter {
                $0.replicas.count == 2 && $0.replicas.contains(BrokerID(Int32(node.id)))
            }
            let id = shared.randomElement(using: &seed.random)?.leader.rawValue
            for leader in seed.scene.nodes where Int32(leader.id) == id {
                leader.kill()
                seed.later(2500) { $0.startLater(leader) }
            }
            node.start()
            seed.startLater(node)
        }
    }
}

/// What is put on the agenda by a run acts while the run exists.
///
/// `@unchecked Sendable`: the agenda runs on the run's own thread.
final class SeedReference<Seed: AnyObject>: @unchecked Sendable {
    weak var seed: Seed?
    init(_ seed: Seed) { self.seed = seed }
}
