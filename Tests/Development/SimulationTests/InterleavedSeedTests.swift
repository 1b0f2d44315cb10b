import ApusSimulation
import ApusTestSupport
import Testing

@Suite("A cluster with interleaved threads", .needsOptimiser)
struct InterleavedSeedTests {
    @Test("keeps its promises, and a run can be repeated")
    func legal() throws {
        #expect(
            try isRepeatable { try ClusterSeed(seed: 1, isInterleaved: true).run().fingerprint })
    }
}
