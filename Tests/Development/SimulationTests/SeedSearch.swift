import ApusSimulation
import ApusTestSupport
import Testing

/// A list of ways to break something, with one that does nothing.
protocol Breakage: Sendable {
    static var none: Self { get }
}
extension Sabotage: Breakage {}
extension QuorumSabotage: Breakage {}

/// Runs one seed after another, and records an issue unless one of them shows the sabotage and passes without it.
///
/// Any change to the server changes what a seed does. So `first` is only a hint that keeps the search
/// short, and `limit` is far more seeds than the sabotage should need.
///
/// - Parameter symptoms: the violation must contain one of these; nil for any violation.
func searchSeeds<Kind: Breakage>(
    for sabotage: Kind, from first: UInt64, limit: UInt64, symptoms: [String]? = nil,
    sourceLocation: SourceLocation = #_sourceLocation, run: (UInt64, Kind) throws -> Any
) {
    var others: [String] = []
    for seed in first..<first + limit {
        do {
            _ = try run(seed, sabotage)
        } catch {
            guard symptoms?.contains(where: { "\(error)".contains($0) }) ?? true else {
                others.append("seed \(seed): \(error)")
                continue
            }
            #expect(
                throws: Never.self, "seed \(seed) also fails without \(sabotage)",
                sourceLocation: sourceLocation
            ) { try run(seed, .none) }
            return
        }
    }
    Issue.record(
        "\(sabotage) is not found in \(limit) seeds; other violations: \(others.prefix(5))",
        sourceLocation: sourceLocation)
}

@Suite("The search for a seed that shows a sabotage", .needsOptimiser)
struct SeedSearchTests {
    @Test(
        "goes on past other violations, and repeats the first symptom's seed without the sabotage")
    func found() {
        var runs: [String] = []
        searchSeeds(for: Sabotage.lostTimer, from: 5, limit: 10, symptoms: ["seed 7"]) {
            runs.append("\($0) \($1)")
            if $1 != .none { throw Violation("seed \($0)") }
            return ()
        }
        #expect(runs == ["5 lostTimer", "6 lostTimer", "7 lostTimer", "7 none"])
    }

    @Test("a seed that also fails without the sabotage proves nothing")
    func failsAnyway() {
        withKnownIssue {
            searchSeeds(for: Sabotage.lostTimer, from: 1, limit: 10) { _, _ in
                throw Violation("always")
            }
        } matching: { issue in
            issue.comments.first?.rawValue.hasPrefix("seed 1 also fails without") == true
        }
    }
}
