internal import ApusPrimitives
internal import Testing

@testable internal import ApusClusterBackup

@Suite("Files that a backup's manifest does not list") struct UnlistedFileTests {
    @Test("only those with a name that a backup gives are removed")
    func foreignFiles() throws {
        let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
        let directory = try ClusterBackupDirectory(writing: "/backup", files)
        try directory.commit(ClusterBackup(clusterID: "c"), written: [])
        let others = ["07.batches", "7.old.batches", "mine.batches"]
        for name in others + ["7.batches"] {
            _ = try files.open("/backup/records/" + name, .replace)
        }
        try directory.removeUnlisted()
        #expect(try files.list("/backup/records") == others)
    }
}
