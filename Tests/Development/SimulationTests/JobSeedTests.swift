import ApusSimulation
import Testing

@Suite("Stream jobs in the simulator")
struct JobSeedTests {
    @Test("the model does not expect an order of windows that close together, after an earlier tie")
    func twoTies() throws { #expect(try JobSeed(seed: 8_500_837).run().batches > 0) }

    @Test("a run to the end is not expected to read past an open transaction")
    func openTransaction() throws { #expect(try JobSeed(seed: 12_500_867).run().batches > 0) }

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
