import ApusSimulation
import Testing

/// Runs one seed after another, and records an issue unless one of them shows the sabotage.
///
/// Any change to the server changes what a seed does. So `first` is only a hint that keeps the search
/// short, and `limit` is far more seeds than the sabotage should need.
///
/// - Parameter symptoms: the violation must contain one of these; nil for any violation.
func searchSeeds(
    for sabotage: some Sendable, from first: UInt64, limit: UInt64, symptoms: [String]? = nil,
    sourceLocation: SourceLocation = #_sourceLocation, run: (UInt64) throws -> BrokerSeed.Outcome
) {
    var others: [String] = []
    for seed in first..<first + limit {
        do {
            _ = try run(seed)
        } catch {
            if symptoms?.contains(where: { "\(error)".contains($0) }) ?? true { return }
            others.append("seed \(seed): \(error)")
        }
    }
    Issue.record(
        "\(sabotage) is not found in \(limit) seeds; other violations: \(others.prefix(5))",
        sourceLocation: sourceLocation)
}

@Suite("The search for a seed that shows a sabotage")
struct SeedSearchTests {
    @Test("goes on past other violations, and stops at the first symptom")
    func found() {
        var seeds: [UInt64] = []
        searchSeeds(for: "a sabotage", from: 5, limit: 10, symptoms: ["seed 7"]) { seed in
            seeds.append(seed)
            throw Violation("seed \(seed)")
        }
        #expect(seeds == [5, 6, 7])
    }
}
