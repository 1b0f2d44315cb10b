internal import ApusPrimitives

/// A run of a metadata quorum, faults and all, from one number.
///
/// Phases:
/// - controllers with empty disks find each other, and found a cluster;
/// - the nodes of a quorum start, and one may go during the first election;
/// - records are decided on while things go wrong;
/// - all is well but for one voter, and the others have to get on without it;
/// - all is well, and every node has to catch up.
///
/// `QuorumRules` holds at every moment, and its first breach ends the run.
package final class QuorumSeed: TroubledSeed {
    /// How one run differs from another, beside its faults.
    struct Character {
        /// Nodes come back after so many milliseconds at most.
        let longestOutage: Int
        /// Whoever comes to lead is soon killed, in place of all other faults. So each leader finds what
        /// another one left unfinished.
        let isHunt: Bool
        /// Messages come late or twice all the time, and whoever has promised something often loses its power.
        /// So a request may find a voter that has voted before.
        let isLate: Bool
        /// `kraft.version` 0: directory ids do not tell a replica from one that has lost its disk.
        let isStatic: Bool

        init(_ random: inout SeededRandom) {
            longestOutage = [300, 1000, 3000][random.below(3)]
            isHunt = random.chance(8)
            isLate = !isHunt && random.chance(6)
            isStatic = random.chance(4)
        }
    }

    let scene: QuorumCluster
    let character: Character
    let plan: FaultPlan<QuorumFault>
    var random: SeededRandom
    /// No more faults.
    private(set) var isHealed = false

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: QuorumSabotage = .none,
        trace: (@Sendable (String) -> Void)? = nil
    ) {
        var random = SeededRandom(seed: seed)
        character = Character(&random)
        let voters = character.isHunt ? 3 : [1, 3, 3, 3, 5][random.below(5)]
        scene = QuorumCluster(
            seed: random.next(), voters: voters,
            observers: character.isHunt ? 0 : random.below(3), brokers: random.below(3),
            isStatic: character.isStatic)
        scene.restartsStoppedNodes = true
        scene.joinsByItself = random.chance(4)
        scene.crashesAtMilestones = character.isHunt ? 0 : [0, 5, 100, 300][random.below(4)]
        if character.isLate {
            (scene.network.doubled, scene.network.late) = (300, 300)
            scene.crashesAtMilestones = 300
        }
        scene.batchesInAnswer = [1, 8][random.below(2)]
        scene.tampering = sabotage.tampering
        if let trace {
            let log = TraceLog(scene.agenda.clock, trace)
            scene.trace = { log.write(.info, $0) }
        }
        plan = FaultPlan(
            pace: [1...200, 1...400, 100...2000][random.below(3)],
            duration: Int64(3000 + random.below(7000)), &random)
        self.random = random
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.now
        try FoundingWorld.run(seed: random.next())
        begin()
        if character.isStatic, !character.isHunt {
            later(Int64(random.below(Int(plan.duration)))) {
                if !$0.isHealed { $0.emptyDiskBesideLaggingVoters() }
            }
        }
        if character.isHunt { hunt() } else { try suffer() }
        isHealed = true
        sparing()
        scene.healAndExpectProgress()
        try scene.requireLegal()
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: scene.rules.batchCount)
    }

    /// The nodes start one after the other, and one may go during the first election.
    private func begin() {
        let span = [1, 100, 1000][random.below(3)]
        for id in scene.ids { scene.after(milliseconds: random.below(span)) { $0.start(id) } }
        if random.chance(3) {
            let id = scene.ids[random.below(scene.ids.count)]
            later(Int64(random.below(span + 100))) { $0.take(id, .losePower) }
        }
        keepProposing()
    }

    private func keepProposing() {
        scene.propose(recordCount: Int32(1 + random.below(3)))
        later(Int64(1 + random.below(100))) { if !$0.isHealed { $0.keepProposing() } }
    }

    private func hunt() {
        let end = scene.now.adding(milliseconds: plan.duration)
        var absent = scene.ids[0]
        scene.run(milliseconds: 1000)
        scene.crash(absent, losingPower: false)
        while scene.now < end, scene.run(milliseconds: 20_000, until: { $0.leader != nil }) {
            scene.run(microseconds: random.below(6000))
            guard let leader = scene.leader else { continue }
            scene.crash(leader, losingPower: false)
            scene.start(absent)
            absent = leader
        }
    }
}
