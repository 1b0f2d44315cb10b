import ApusPrimitives
import ApusTestSupport
import Glibc
import Testing

/// `REWRITE_SCENARIOS=1` writes the results into the files. Read the difference afterwards.
@Suite("A replica's scenarios come out as written")
struct ReplicaScenarioTests {
    private static let folder = inRepository("Tests/ReplicationTests/Scenarios")

    @Test("scenario", arguments: try PosixFileSystem().list(folder).sorted())
    func scenario(name: String) throws {
        let (files, path) = (PosixFileSystem(), "\(Self.folder)/\(name)")
        let written = try #require(try files.readAll(path, limit: 1 << 20).text)
        let replayed = ReplicaScenario.replay(written)
        guard unsafe getenv("REWRITE_SCENARIOS") != nil else { return #expect(replayed == written) }
        try files.replaceDurably(path, with: Bytes(replayed), directory: Self.folder)
    }
}
