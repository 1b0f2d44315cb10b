import ApusSimulation
import Testing

@Suite("Stream jobs in the simulator")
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
}
