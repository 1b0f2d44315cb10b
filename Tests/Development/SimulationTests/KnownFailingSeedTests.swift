import ApusSimulation
import Testing

/// docs/reference/limits.md has each of these defects. Any change of the server can send a seed another way, so
/// none of them has to fail.
@Suite("Seeds that are known to fail")
struct KnownFailingSeedTests {
    @Test(
        "producers are remembered after a full disk has lost its last segment, and then its power")
    func emptySnapshot() throws {
        try known("a full disk leaves the snapshot empty", saying: "producer's sequence") {
            _ = try ArchiveSeed(seed: 270_106_011_015).run()
        }
    }

    @Test("two nodes go on after a power cut that follows a replica's move to another directory")
    func movedReplica() throws {
        try known("the list of synced logs is written again later", saying: "with two nodes") {
            _ = try TransactionSeed(seed: 270_106_011_339, isInterleaved: true).run()
        }
    }

    private func known(_ cause: Comment, saying words: String, _ run: () throws -> Void) throws {
        try withKnownIssue(cause, isIntermittent: true, run) { issue in
            issue.error.map { "\($0)".contains(words) } ?? false
        }
    }
}
