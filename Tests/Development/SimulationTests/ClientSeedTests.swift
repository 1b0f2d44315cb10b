import ApusSimulation
import ApusTestSupport
import Testing

@Suite("ApusClient in the simulator", .needsOptimiser)
struct ClientSeedTests {
    @Test("its programs lose and repeat nothing, and a seed runs the same way twice")
    func legal() throws {
        let isSame = try isRepeatable {
            let outcome = try ClientSeed(seed: 1).run()
            #expect(outcome.batches > 0)
            return outcome.fingerprint
        }
        #expect(isSame)
    }
}
