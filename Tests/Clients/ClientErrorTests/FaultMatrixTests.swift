import ApusClient
import ApusTestSupport
import ApusWireProtocol
import Foundation
import Testing

/// Each API that the client sends, with each fault, once and for ever, on each release.
///
/// By default it runs a sample. `APUS_CLIENT_FAULTS=all` runs every case, `rows` one code for each
/// row of the table at each site, and any other text the cases whose descriptions contain it.
@Suite("Every fault in every response", .needsOptimiser) struct FaultMatrixTests {
    private static let choice = ProcessInfo.processInfo.environment["APUS_CLIENT_FAULTS"]

    private static func chosen(_ cases: [FaultCase]) -> [FaultCase] {
        if let choice, choice != "rows" {
            return cases.filter { choice == "all" || "\($0)".contains(choice) }
        }
        var seen: Set<String> = []
        let rows = cases.filter {
            let kind = $0.rowNumber.map { "\($0)" } ?? "\($0.plan.fault)"
            return seen.insert("\($0.plan.site) \(kind) \($0.plan.isLasting)").inserted
        }
        return choice == nil ? stride(from: 0, to: rows.count, by: 7).map { rows[$0] } : rows
    }

    @Test(
        "the client never skips silently, never waits silently, and never dies of what passes",
        .serialized, arguments: Program.all, Release.allCases)
    func rule(_ program: Program, _ release: Release) throws {
        let cases = Self.chosen(try FaultCase.all(of: program, on: release))
        for one in cases {
            if let problem = try one.run() { Issue.record("\(one): \(problem)") }
        }
        if Self.choice != nil { print("\(program) on \(release): \(cases.count) cases") }
    }

    @Test("every API that the client's sources name is tried") func coverage() throws {
        var tried: Set<APIKey> = []
        for program in Program.all {
            for release in Release.allCases {
                tried.formUnion(try FaultCase.sites(of: program, on: release)?.map(\.api) ?? [])
            }
        }
        let folder = repository.appendingPathComponent("Sources/Clients/Client").path
        let text = try FileManager.default.subpathsOfDirectory(atPath: folder)
            .filter { $0.hasSuffix(".swift") }
            .map { try String(contentsOfFile: "\(folder)/\($0)", encoding: .utf8) }.joined()
        let words = Set(text.utf8.split { $0 < 65 }.map { String(decoding: $0, as: UTF8.self) })
        let named = APIKey.allCases.filter { words.contains("\($0.name)Request") }
        #expect(named.count > 50)
        #expect(named.filter { !tried.contains($0) } == [])
    }
}

let repository = URL(fileURLWithPath: repositoryRoot)
