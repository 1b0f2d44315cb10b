import ApusPrimitives
import ApusTestDoubles
import Glibc
import Testing

@Suite("A directory whose parent a killed process may have created")
struct DirectoryNameTests {
    private struct FailingRoot: FileFaults {
        let code: CInt
        let disk = Scene().world.files

        func locate(_ path: String) -> (disk: any FileSystem, path: String) { (disk, path) }

        func before(_ call: FileCall, _ path: String) throws(FileError) {
            guard case .synchronizeDirectory = call, path == "/" else { return }
            throw FileError(operation: "sync", path: path, code: code)
        }
    }

    @Test(
        "it is not created if the sync of the parent's name fails, unless that sync is forbidden",
        arguments: [(EIO, false), (EMFILE, false), (EACCES, true), (EROFS, true)])
    func failedSync(code: CInt, isCreated: Bool) throws {
        let files = FaultyFileSystem(FailingRoot(code: code))
        try files.createDirectory("/mnt")
        let error = failure { try files.createDirectoryDurably("/mnt/backup") }
        #expect((error == "no error") == isCreated)
        #expect(try (files.attributes("/mnt/backup") != nil) == isCreated)
    }
}
