import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Stream jobs in the simulator", .needsOptimiser)
struct JobSeedTests {
    @Test(
        "a generated job equals its model on a store and on a broker, and a seed runs the same way twice"
    )
    func legal() throws {
        var reached: Set<Milestone> = []
        var seed: UInt64 = 0
        while !reached.isSuperset(of: [.stores, .brokers, .steps, .kills]) {
            seed += 1
            try #require(seed <= 20, "the seeds reach only \(reached)")
            let isSame = try isRepeatable {
                let run = try JobSeed(seed: seed)
                let outcome = try run.run()
                reached.formUnion(run.milestones.keys)
                return outcome.fingerprint
            }
            #expect(isSame, "seed \(seed)")
        }
    }

    @Test("the forty seeds of CI cut the power of a store and of brokers")
    func powerCuts() {
        let cut = (1...40 as ClosedRange<UInt64>).map { seed in
            var random = SeededRandom(seed: seed)
            return JobScript(&random)
        }.filter { script in
            script.steps.contains { if case .fault(.cutPower) = $0 { true } else { false } }
        }
        #expect(cut.contains { $0.nodes == 0 })
        #expect(cut.contains { $0.nodes > 0 })
    }

    @Test("seeds reach restores, wrong timestamps, quiet inputs and the end of the input")
    func milestones() throws {
        var wanted: Set<Milestone> = [
            .restoredDisks, .restoredStates, .restoredInputs, .restoredOutputs, .restoredPositions,
            .continuedAfterRestore, .resetsAfterRestore, .futureRecords,
            .futureRecordsWithTolerance, .quietResults, .resultsByTheClock, .resultsAtTheEnd,
            .severalThreads, .aggregates, .outerJoins,
        ]
        for seed: UInt64 in 1...200 where !wanted.isEmpty {
            var random = SeededRandom(seed: seed)
            let script = JobScript(&random)
            // A store costs a fraction of a broker.
            guard script.nodes == 0 else { continue }
            let outcomes: [Milestone] =
                script.restore == nil ? [] : [.continuedAfterRestore, .resetsAfterRestore]
            if wanted.isDisjoint(with: outcomes + script.milestones.keys) { continue }
            let run = try JobSeed(script, random: random)
            _ = try run.run()
            wanted.subtract(run.milestones.keys)
        }
        #expect(wanted.isEmpty)
    }

    @Test(
        "a job that ignores its progress is found out",
        .enabled(if: Sabotage.ignoredProgress.isCompiledIn))
    func sabotage() {
        searchSeeds(for: Sabotage.ignoredProgress, from: 5, limit: 200, symptoms: ["the restore"]) {
            try JobSeed(seed: $0, sabotage: $1).run()
        }
    }
}
