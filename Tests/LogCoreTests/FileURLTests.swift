import ApusPrimitives
import Glibc
import LogCore
import Testing

@Suite("A file: URL in place of a path")
struct FileURLTests {
    private let directory: TemporaryDirectory
    private let files = PosixFileSystem()

    init() throws { directory = try TemporaryDirectory() }

    /// Runs `body` in the test's directory, where a URL that is taken for a path would leave a folder.
    private func inDirectory(_ body: () throws -> Void) throws {
        let before = try #require(PosixProcess.workingDirectory())
        defer { _ = unsafe chdir(before) }
        #expect(unsafe chdir(directory.path) == 0)
        try body()
    }

    @Test(
        "each spelling opens the directory that it names",
        arguments: [
            "file://HERE/a%20%C3%A9+", "file:HERE/a%20%c3%a9+/", "FILE://localhostHERE/a é+",
            "file:a%20é%2B",
        ])
    func spellings(pattern: String) throws {
        let url = pattern.replacing("HERE", with: directory.path)
        try inDirectory {
            let store = try LogStore.open(url)
            #expect(store.path == directory.path + "/a é+")
            #expect(try ReadOnlyStore.open(url).path == store.path)
            #expect(storeError { try LogStore.detach(url) } == .locked(path: store.path + "/.lock"))
            try store.close()
        }
        #expect(try files.list(directory.path) == ["a é+"])
    }

    @Test("a backup and a restore go to the directory that the URL names")
    func copies() throws {
        let archive = ArchiveSettings(DirectoryObjectStore(directory.path + "/archive"))
        var options = LogStore.Options()
        options.archive = archive
        try inDirectory {
            let store = try LogStore.open("store", options: options)
            try store.createTopic("t").append("one")
            try store.backup(to: "file://\(directory.path)/the%20backup")
            try store.close()
            try LogStore.restore(from: archive, to: "file://\(directory.path)/the%20copy")
        }
        #expect(try files.list(directory.path) == ["archive", "store", "the backup", "the copy"])
        for name in ["the backup", "the copy"] {
            #expect(try LogStore.open(directory.path + "/" + name).topic("t").values == ["one"])
        }
    }

    @Test("a store that is in a folder named like the URL keeps opening")
    func storeUnderTheSpelling() throws {
        let url = "file://\(directory.path)/a%20b"
        try inDirectory {
            let old = try LogStore.open("./" + url)
            try old.createTopic("t").append("one")
            try old.close()
            #expect(try LogStore.open(url).topic("t").values == ["one"])
            #expect(try ReadOnlyStore.open(url).topics().map(\.name) == ["t"])
        }
        #expect(try files.list(directory.path) == ["file:"])
    }

    @Test(
        "a URL that names no directory of this machine is refused, and nothing is created",
        arguments: [
            ("file://data/store", "another host"), ("file:store?mode=ro", "query"),
            ("file:store#1", "fragment"), ("file:100%", "%25"), ("file:a%00b", "zero byte"),
            ("file:a%FF", "UTF-8"), ("file:", "empty"), ("file://localhost", "empty"),
        ])
    func refusals(url: String, reason: String) throws {
        try inDirectory {
            let error = storeError { _ = try LogStore.open(url) }
            #expect(error?.description.contains(reason) == true, "\(String(describing: error))")
        }
        #expect(try files.list(directory.path) == [])
    }
}
