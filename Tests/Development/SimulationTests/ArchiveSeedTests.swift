import ApusSimulation
import ApusTestSupport
import Testing

@Suite("Tiered storage in the simulator", .needsOptimiser)
struct ArchiveSeedTests {
    @Test("the archive stays whole through each event", arguments: ArchiveSeed.Event.allCases)
    func legal(event: ArchiveSeed.Event) throws {
        #expect(try ArchiveSeed(seed: 1, event: event, hasOperator: false).run().batches > 0)
    }

    @Test("a seed replays exactly")
    func replay() throws {
        #expect(try isRepeatable { try ArchiveSeed(seed: 2, event: .restore).run().fingerprint })
    }

    /// Seed 5 has a single node. In seed 1 retention overtakes the archive, so the follower may not need it.
    @Test("a follower fetches as soon as it has installed the archive", arguments: [2, 3, 4, 6, 8])
    func straggler(seed: UInt64) throws {
        // One delay after the last failure, and no second one.
        #expect(try ArchiveSeed(seed: seed).timeStraggler() < 1500)
    }

    /// One for each invariant, with what its checker says.
    private static let symptoms: [Sabotage: String] = [
        .reusedNames: "is written twice", .hastySweep: "needs it", .evictedEpochs: "ends epoch",
        .nearAborts: "against their marker", .shortRestore: "not a prefix",
        .idleSweep: "the garbage",
    ]

    @Test("broken tiering is found out", arguments: Sabotage.allCases.filter(\.isOfArchive))
    func sabotage(_ sabotage: Sabotage) throws {
        let symptom = try #require(Self.symptoms[sabotage])
        let event: ArchiveSeed.Event = sabotage == .shortRestore ? .restore : .nothing
        searchSeeds(for: sabotage, from: 1, limit: 200, symptoms: [symptom]) {
            try ArchiveSeed(seed: $0, sabotage: $1, event: event, hasOperator: false).run()
        }
    }
}
