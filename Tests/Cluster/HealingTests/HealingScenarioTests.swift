import ApusPrimitives
import Glibc
import Testing

/// To write the scenarios again after a change, run the tests with `REWRITE_SCENARIOS=1`, and read the difference.
@Suite("Self-healing scenarios come out as written")
struct HealingScenarioTests {
    private static let folder =
        #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        .joined(separator: "/") + "/Scenarios"

    @Test("scenario", arguments: try PosixFileSystem().list(folder).sorted())
    func scenario(name: String) throws {
        let path = "\(Self.folder)/\(name)"
        let files = PosixFileSystem()
        let written = try #require(try files.readAll(path, limit: 1 << 20).text)
        let replayed = HealingScenario.replay(written)
        if unsafe getenv("REWRITE_SCENARIOS") != nil {
            try files.replaceDurably(path, with: Bytes(replayed), directory: Self.folder)
        } else {
            #expect(replayed == written)
        }
    }
}
