import ApusPrimitives
import ApusTestSupport
import Glibc
import Testing

/// Scenarios in `Scenarios/`, each a text file that must come out as it is written there.
///
/// To write them again after a change, run the tests with `REWRITE_SCENARIOS=1`, and read the
/// difference.
@Suite("Quorum scenarios come out as written", .needsOptimiser)
struct QuorumScenarioTests {
    private static let folder =
        #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        .joined(separator: "/") + "/Scenarios"

    static let names = [
        "cut-off-node-returns", "leader-loses-disk", "leader-removes-itself", "lost-disk",
        "old-epoch-is-replaced", "one-way-cut", "removed-leader-has-the-record", "three-to-five",
        "too-far-back",
    ]

    @Test("scenario", arguments: names)
    func scenario(name: String) throws {
        let path = "\(Self.folder)/\(name).txt"
        let files = PosixFileSystem()
        let written = try #require(try files.readAll(path, limit: 1 << 20).text)
        let replayed = QuorumScenario.replay(written)
        if unsafe getenv("REWRITE_SCENARIOS") != nil {
            try files.replaceDurably(path, with: Bytes(replayed), directory: Self.folder)
        } else {
            #expect(replayed == written)
        }
    }
}
