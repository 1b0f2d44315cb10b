import ApusSimulation
import ApusTestSupport
import Testing

@Suite("Transactions in the simulator", .needsOptimiser)
struct TransactionSeedTests {
    @Test(
        "transactions are whole, once, and end, whatever goes wrong",
        arguments: [1, 2, 4, 5, 10, 270_105_001_650] as [UInt64])
    func legal(seed: UInt64) throws {
        #expect(try TransactionSeed(seed: seed).run().batches > 0)
    }

    /// What is noticed of broken transactions, one of these.
    private static let symptoms = [
        "nobody has asked to commit it", "is there in part", "is there twice", "is lost",
        "was left out", "one too many", "are held up", "every worker commits transactions",
        ", now it is", "at offset", "has no gap",
    ]

    private static let switches: [Sabotage] = [
        .unfencedAfterLoss, .hangingTransactionsStay, .unsyncedCoordinators, .offsetsUsedAgain,
        .gapAfterPowerCut,
    ]

    /// A seed that is quick to find it.
    private static func firstSeed(of sabotage: Sabotage) -> UInt64 {
        switch sabotage {
        case .forgottenTransactions: 2
        case .offsetsUsedAgain: 6
        case .keptEpoch: 3
        case .unfencedAfterLoss, .hangingTransactionsStay, .gapAfterPowerCut: 4
        case .offsetsOutside: 5
        default: 1
        }
    }

    @Test(
        "broken transactions are found out",
        arguments: Sabotage.allCases.filter(\.isOfTransactions) + switches.filter(\.isCompiledIn))
    func sabotage(_ sabotage: Sabotage) {
        searchSeeds(
            for: sabotage, from: Self.firstSeed(of: sabotage), limit: 200, symptoms: Self.symptoms
        ) { try TransactionSeed(seed: $0, sabotage: $1).run() }
    }
}
