import Testing

@testable import ApusSimulation

@Suite("One broken node costs neither writes nor records")
struct BreakageTests {
    /// `simulate breakages` runs all cases. A prime step meets every harm and every kind of file.
    private static let step = 13

    @Test("a sample of the enumeration keeps the promise", arguments: BreakageTarget.all.indices)
    func sample(number: Int) throws {
        let cases = try BreakageCase.all(for: BreakageTarget.all[number])
        #expect(cases.count > 100)
        for (index, one) in cases.enumerated() {
            // The other families have few cases, so all of them run.
            if one.breakage is FileBreakage, index % Self.step != number { continue }
            try one.run()
        }
    }
}
