import ApusSimulation
import ApusTestSupport
import Testing

@Suite("Share groups in the simulator", .needsOptimiser)
struct ShareSeedTests {
    @Test("every record is finished, and a seed runs the same way twice")
    func legal() throws {
        let isSame = try isRepeatable {
            let outcome = try ShareSeed(seed: 5).run()
            #expect(outcome.batches > 0)
            return outcome.fingerprint
        }
        #expect(isSame)
    }

    /// How a sabotage is noticed, and a seed that is quick to find it.
    private static func symptoms(of sabotage: Sabotage) -> (words: [String], first: UInt64) {
        switch sabotage {
        case .forgottenRanges: (["was confirmed"], 4)
        case .shortLocks: (["holds it", "that it holds"], 2)
        case .releaseAsAcceptance: (["nobody has accepted it", "is lost"], 1)
        case .droppedLetters: (["has no dead letter"], 3)
        case .offsetsUsedAgain: (["has changed", "another value", "is lost", "the lag of"], 15)
        default: (["falls from"], 1)
        }
    }

    @Test(
        "a broken share group is found out",
        arguments: Sabotage.allCases.filter {
            $0.isOfShares || $0 == .offsetsUsedAgain && $0.isCompiledIn
        })
    func sabotage(_ sabotage: Sabotage) {
        let (words, first) = Self.symptoms(of: sabotage)
        searchSeeds(for: sabotage, from: first, limit: 200, symptoms: words) {
            try ShareSeed(seed: $0, sabotage: $1).run()
        }
    }
}
