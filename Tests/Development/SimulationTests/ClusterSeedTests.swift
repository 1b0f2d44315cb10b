import ApusSimulation
import ApusTestSupport
import Testing

@Suite("A cluster in the simulator", .needsOptimiser)
struct ClusterSeedTests {
    @Test("what clients are promised is kept, whatever goes wrong, and a run can be repeated")
    func legal() throws {
        let isRepeated = try isRepeatable {
            let outcome = try ClusterSeed(seed: 1).run()
            #expect(outcome.batches > 0)
            return outcome.fingerprint
        }
        #expect(isRepeated)
    }

    /// Where random runs find it out soon, with a seed that did; `BrokenReplicationTests` has the others.
    private static let findings: [(Sabotage, first: UInt64)] = [
        (.endAsWatermark, 1), (.lonelyAcknowledgement, 18), (.unawaitedMember, 106),
        (.formerProgress, 103), (.anonymousCopies, 5), (.uncomparedLogs, 12),
        (.presumedProgress, 1), (.sentAsConfirmed, 5),
        (.ignoredMinimum, 1), (.unsyncedCoordinators, 1),
        (.shownBeforeSync, 1), (.handoverWithoutHold, 1),
    ]

    @Test("broken replication is found out", arguments: findings.filter(\.0.isCompiledIn))
    func sabotage(_ sabotage: Sabotage, first: UInt64) {
        searchSeeds(for: sabotage, from: first, limit: 400) {
            try ClusterSeed(seed: $0, sabotage: $1).run()
        }
    }

    @Test(
        "a known loss without a gap is found out",
        .enabled(if: Sabotage.offsetsUsedAgain.isCompiledIn))
    func missingGap() {
        searchSeeds(for: Sabotage.offsetsUsedAgain, from: 1, limit: 20, symptoms: [", now it is"]) {
            try ClusterSeed(seed: $0, sabotage: $1, incident: .lostReplicas).run()
        }
    }
}
