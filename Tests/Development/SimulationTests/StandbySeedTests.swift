import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Seeds of a standby, and their checker", .needsOptimiser)
struct StandbySeedTests {
    @Test(
        "a broken promise is found out",
        arguments: [
            (Sabotage.offsetCopiedEarly, ["ahead of its records"]),
            (.unheldCommits, ["has two results", "has a result in partition"]),
        ])
    func sabotage(_ sabotage: Sabotage, symptoms: [String]) {
        searchSeeds(for: sabotage, from: 1, limit: 60, symptoms: symptoms) {
            try StandbySeed(seed: $0, sabotage: $1).run()
        }
    }
}
