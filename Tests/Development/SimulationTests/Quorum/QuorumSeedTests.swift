import ApusSimulation
import ApusTestSupport
import Testing

@Suite("A quorum in the simulator", .needsOptimiser)
struct QuorumSeedTests {
    @Test("keeps its rules through any faults, and works again after them")
    func legal() {
        for seed in Array(1...40 as ClosedRange<UInt64>) + [270_106_008_798] {
            #expect(throws: Never.self, "seed \(seed)") { try QuorumSeed(seed: seed).run() }
        }
    }

    @Test("a run can be repeated")
    func repeated() throws {
        let first = try QuorumSeed(seed: 7).run()
        #expect(first.batches > 0)
        #expect(try QuorumSeed(seed: 7).run().fingerprint == first.fingerprint)
    }

    /// A seed that finds each. Other code draws other numbers, so one of the next 2,000 will do.
    private static let seeds: [QuorumSabotage: UInt64] = [
        .forgottenVote: 62, .unsyncedCommit: 1, .countedCommit: 4, .secondVote: 1, .deepCut: 4,
        .forgottenDisk: 7, .staleLeader: 1, .votelessSnapshot: 7, .changedRecord: 3,
        .hungElection: 1, .skippedCatchUp: 65,
    ]

    /// The rules would be worth nothing if they never caught anybody. A seed may break another one first:
    /// what a broken node sends makes others complain, too.
    @Test(
        "a broken quorum is caught", arguments: QuorumSabotage.allCases.filter { $0 != .none })
    func sabotage(_ sabotage: QuorumSabotage) throws {
        let first = try #require(Self.seeds[sabotage])
        searchSeeds(for: sabotage, from: first, limit: 2000, symptoms: [sabotage.crime]) {
            try QuorumSeed(seed: $0, sabotage: $1).run()
        }
    }
}
