import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Races that are too rare for seeds", .needsOptimiser)
struct RaceScenarioTests {
    private static let races = Sabotage.allCases.filter(\.isScripted)

    @Test("the script of a race passes", arguments: races)
    func guarded(_ race: Sabotage) throws {
        try RaceScript(sabotage: .none).play(race)
    }

    @Test("the script fails its check without the guard", arguments: races.filter(\.isCompiledIn))
    func sabotage(_ race: Sabotage) throws {
        let symptom = try #require(throws: RaceScript.Symptom.self) {
            try RaceScript(sabotage: race).play(race)
        }
        // scripts/races looks for this line.
        print("\(race): its script, \(symptom)")
    }
}
