import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Seeds of a replicated state, and their checker", .needsOptimiser)
struct StateSeedTests {
    @Test(
        "a broken promise is found out",
        arguments: [Sabotage.readWithoutBarrier, .retryAppliedTwice])
    func sabotage(_ sabotage: Sabotage) {
        searchSeeds(for: sabotage, from: 1, limit: 60, symptoms: ["not linearizable"]) {
            try StateSeed(seed: $0, sabotage: $1).run()
        }
    }

    @Test(
        "with default settings, calls go on within seconds beside any node that is paused",
        arguments: 0..<3)
    func pausedNode(index: Int) throws {
        let scene = try ClusterScene(of: 3, seed: 1, overrides: [])
        scene.fabric.weather = .calm
        try scene.heal(within: 60_000)
        try scene.pass(milliseconds: 1000)
        let instance = StateInstance(
            "instance", in: scene, ledger: StateLedger(judge: scene.judge), sabotage: .none)
        defer { instance.kill(isSilent: false) }
        instance.start(seed: 1, hasDefaultTimeouts: true)
        try scene.within(60_000, "the first calls") { instance.successes > 50 }
        scene.nodes[index].pause(milliseconds: 60_000)
        let goal = instance.successes + 10
        try scene.within(8000, "the calls go on") { instance.successes > goal }
    }

    @Test("an instance notices that its broker went back to an older disk while it was paused")
    func rollback() throws {
        let scene = try ClusterScene(of: 1, seed: 1, overrides: [])
        scene.fabric.weather = .calm
        try scene.heal(within: 60_000)
        let node = scene.nodes[0]
        // Each has a ledger of its own, because the lease's numbers may come again.
        let both = ["old", "new"].map {
            StateInstance($0, in: scene, ledger: StateLedger(judge: scene.judge), sabotage: .none)
        }
        defer { for instance in both { instance.kill(isSilent: false) } }
        both[0].expectsLoss = true
        for instance in both { instance.snapshotBytes = [1 << 20] }
        both[0].start(seed: 1, hasDefaultTimeouts: true)
        try scene.within(60_000, "the first calls") { both[0].successes > 20 }
        let backup = node.backUp()
        try scene.within(60_000, "the calls that get lost") { both[0].successes > 40 }
        both[0].pause(until: scene.agenda.now.adding(milliseconds: 20_000))
        node.kill()
        node.restore(backup)
        try scene.heal(within: 60_000)
        both[1].start(seed: 2, hasDefaultTimeouts: true)
        try scene.within(15_000, "the log grows past its old end") { both[1].successes > 100 }
        try scene.within(60_000, "the loss is noticed") { both[0].hasNoticedLoss }
    }

    @Test(
        "a history that some order explains is accepted",
        arguments: [
            // A read overlaps a write, and sees either value.
            "a 1 9 0 1; a 2 3 0 -; a 4 5 1 -; b 6 7 0 -",
            // An unknown write takes effect long after it began, or never.
            "a 1 ? ? 1; a 2 ? ? 2; a 3 4 0 3; a 5 6 1 4",
            "a 1 ? 0 1; a 2 3 0 2; a 4 ? 2 4; a 5 6 4 -",
            "a 1 ? ? 1; a 2 ? ? 2; a 3 4 2 -; a 5 6 1 -",
        ])
    func legal(history: String) throws {
        try RegisterHistory(lines: history.split(separator: ";")).check()
    }

    @Test(
        "any other is refused",
        arguments: [
            // Stale reads.
            "a 1 2 0 1; a 3 4 0 -", "a 1 9 0 1; a 2 3 1 -; a 4 5 0 -",
            // A lost write, a value from nowhere, and a value from the future.
            "a 1 2 0 1; a 3 4 0 2", "a 1 2 7 -", "a 1 2 3 -; a 3 4 0 3",
            // A write that is applied twice.
            "a 1 2 1 1", "a 1 ? ? 1; a 2 3 1 2; a 4 5 1 -",
            "a 1 ? ? 1; a 2 ? ? 2; a 3 4 1 -; a 5 6 2 -; a 7 8 1 -",
            "a 1 ? ? 1; a 2 3 1 -; a 4 5 0 -",
        ])
    func illegal(history: String) throws {
        let parsed = try RegisterHistory(lines: history.split(separator: ";"))
        #expect(throws: Violation.self) { try parsed.check() }
    }
}
