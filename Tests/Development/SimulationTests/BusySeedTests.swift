import ApusSimulation
import ApusTestSupport
import Testing

@Suite("A busy server in the simulator", .needsOptimiser)
struct BusySeedTests {
    @Test("whoever wants little gets it soon, whatever others do", arguments: 1...3)
    func legal(seed: UInt64) throws {
        let isRepeated = try isRepeatable {
            let outcome = try BusySeed(seed: seed).run()
            #expect(outcome.batches > 0)
            return outcome.fingerprint
        }
        #expect(isRepeated)
    }

    /// What is noticed of a server that does too much at once, one of these.
    private static func symptoms(of sabotage: Sabotage) -> [String] {
        switch sabotage {
        case .sharedThreads:
            [
                "CreateTopics is not answered", "DeleteTopics is not answered",
                "Produce is not answered",
            ]
        case .copiedGroups: ["one turn of the loop allocates"]
        default: ["ApiVersions is not answered", "Heartbeat is not answered"]
        }
    }

    @Test(
        "a server that keeps others waiting is found out",
        arguments: Sabotage.allCases.filter { $0.isOfWork && $0.isCompiledIn })
    func sabotage(_ sabotage: Sabotage) {
        searchSeeds(for: sabotage, from: 1, limit: 50, symptoms: Self.symptoms(of: sabotage)) {
            try BusySeed(seed: $0, sabotage: $1).run()
        }
    }
}
