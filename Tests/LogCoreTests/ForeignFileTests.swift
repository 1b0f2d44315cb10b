import ApusLogInspection
import ApusPrimitives
import Glibc
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("A user's files in a store's directory")
struct ForeignFileTests {
    private let scene: Scene
    private let files = PosixFileSystem()
    /// Each resembles a name that a log uses.
    private let lookalikes = [
        "00000000000000000000.log.bak", "apus-keys-1f.txt", "mail.deleted", "notes.log",
        "partition.metadata.bak", "report_for_the_first_quarter.tmp", "sales.cleaned", "upload.tmp",
    ]

    init() throws { scene = try Scene() }

    private var path: String { scene.path }
    private var backup: String { scene.directory.path + "/backup" }

    private func open() throws -> LogStore { try LogStore.open(path) }

    private func put(_ names: [String], in folder: String) throws {
        try files.createDirectory(folder)
        for name in names {
            try files.open("\(folder)/\(name)", .replace).write(Bytes(name), at: 0)
        }
    }

    /// Whether the folder has all that `put` has written.
    private func has(_ names: [String], in folder: String) -> Bool {
        names.allSatisfy { (try? files.readAll("\(folder)/\($0)", limit: 100)) == Bytes($0) }
    }

    private func isReadableByOthers(_ path: String) -> Bool {
        var status = stat()
        // The path and the status outlive the call.
        return unsafe stat(path, &status) == 0 && status.st_mode & 0o004 != 0
    }

    private func link(_ name: String, to target: String) throws {
        // Both strings outlive the call.
        try #require(unsafe symlink(target, name) == 0)
    }

    @Test(
        "another program's files with 20 digits in their names stay as they are",
        arguments: ["log", "index", "snapshot"])
    func numberedFiles(kind: String) throws {
        let names = [1, 2].map { "0000000000000000000\($0).\(kind)" }
        try files.createDirectory(path)
        try put(names, in: path + "/wal-1")
        for _ in 1...2 {
            let store = try open()
            #expect(store.topics().isEmpty)
            try store.close()
        }
        #expect(has(names, in: path + "/wal-1"))
    }

    @Test("an empty path is not taken for the working directory")
    func emptyPath() {
        #expect(storeError { _ = try LogStore.open("") }?.description.contains("is empty") == true)
    }

    @Test("a folder that is only named like a partition is no topic, and stays as it is")
    func folders() throws {
        let full = ["invoices-2024", "t-00", "to-delete", "plans-future", "cat-stray"]
        for folder in full { try put(lookalikes, in: "\(path)/\(folder)") }
        try put([], in: path + "/empty-3")
        try put([], in: path + "/lost+found")
        try put(lookalikes.dropFirst() + [".lock"], in: path)
        for _ in 0..<2 {
            let store = try open()
            try store.openTopic("t").append("own")
            try store.runHousekeeping()
            #expect(store.topics().map(\.name) == ["t"])
            #expect(store.directory.logCount == 1 && store.directory.strayLogs.isEmpty)
            #expect(try ReadOnlyStore.open(path).topics().map(\.name) == ["t"])
            try store.close()
        }
        for folder in full { #expect(try files.list("\(path)/\(folder)") == lookalikes) }
        #expect(try files.list(path + "/empty-3").isEmpty)
        #expect(has(lookalikes.dropFirst() + [".lock"], in: path))
        try files.removeDirectory(path + "/empty-3")
        guard case .root(_, let partitions) = try InspectionTarget(path, files: files) else {
            Issue.record("not taken for a log directory")
            return
        }
        #expect(partitions.count == 1)
    }

    @Test(
        "a user's folder keeps its rights",
        arguments: ["letter.txt", "invoices-2024/march.pdf", "cat-stray/photo"])
    func rights(file: String) throws {
        let folders = [path] + file.split(separator: "/").dropLast().map { "\(path)/\($0)" }
        for folder in folders {
            try files.createDirectory(folder)
            // The string outlives the call.
            try #require(unsafe chmod(folder, 0o755) == 0)
        }
        try put([file], in: path)
        try open().close()
        #expect(folders.allSatisfy(isReadableByOthers))
    }

    @Test("recovery, key indexes and a deletion leave a user's files in a partition's folder")
    func insidePartition() throws {
        var settings = TopicSettings()
        settings.indexesKeys = true
        try open().createTopic("t", settings: settings).append("own", key: "k")
        try put(lookalikes, in: path + "/t-0")
        try put([], in: path + "/t-0/drafts.tmp")
        let store = try open()
        #expect(try store.topic("t").partition(0).newestValue(forKey: "k") == "own")
        #expect(has(lookalikes, in: path + "/t-0"))
        try store.deleteTopic("t")
        store.directory.removeDeletedFiles()
        let left = try #require(try files.list(path).first { $0.hasSuffix("-delete") })
        #expect(try files.list("\(path)/\(left)") == (lookalikes + ["drafts.tmp"]).sorted())
        try store.createTopic("t").append("new")
        try store.close()
        #expect(try open().topic("t").values == ["new"] && has(lookalikes, in: "\(path)/\(left)"))
    }

    @Test("a partition is refused if a user's folder or file has its name")
    func creation() throws {
        try put([], in: path + "/t-0")
        try put(lookalikes, in: path + "/t-1")
        try put(["file-0"], in: path)
        let store = try open()
        func isRefused(_ body: () throws -> Void) -> Bool {
            storeError(body)?.description.contains("files that are not a log's") == true
        }
        #expect(isRefused { try store.createTopic("t", partitions: 2) })
        #expect(isRefused { try store.createTopic("file") })
        #expect(try files.list(path + "/t-0").isEmpty)
        // An empty folder has nothing to lose, and may be a mount point.
        let topic = try store.createTopic("t")
        #expect(isRefused { try topic.addPartitions(upTo: 2) })
        try store.close()
        #expect(try open().topics().map(\.partitionCount) == [1])
        #expect(try files.list(path + "/t-1") == lookalikes && has(["file-0"], in: path))
    }

    @Test(
        "any file of a log shows that its folder is one",
        arguments: [
            "partition.metadata.tmp", "leader-epoch-checkpoint", "00000000000000000000.log",
            "00000000000000000007.log.deleted",
        ])
    func proof(name: String) throws {
        scene.directory.expectDamage()
        try put(["README"], in: scene.partitionPath)
        try scene.write(.empty, to: name)
        #expect(try scene.open().log(scene.partition) != nil)
    }

    @Test("a folder that has lost all its files is a log if a checkpoint lists it")
    func emptied() throws {
        scene.directory.expectDamage()
        let (directory, log) = try scene.create()
        try log.append("a")
        try directory.close()
        for name in try scene.names() { try files.remove("\(scene.partitionPath)/\(name)") }
        #expect(try scene.open().log(scene.partition) != nil)
    }

    @Test("a log moves into the empty folder that an interrupted creation has left")
    func move() throws {
        let (_, source) = try scene.create()
        try put([], in: backup + "/t-0")
        let target = try scene.open(copy: backup)
        let copy = try target.createCopy(
            .init(
                partition: scene.partition, topicID: source.topicID,
                configuration: scene.configuration))
        #expect(try target.adopt(copy, of: source).topicID == source.topicID)
    }

    @Test("a link is its partition's folder, unless it leads to another partition")
    func links() throws {
        try open().createTopic("t").append("own")
        let moved = scene.directory.path + "/disk-2"
        try files.rename(path + "/t-0", to: moved)
        try link(path + "/t-0", to: moved)
        try put(lookalikes, in: scene.directory.path + "/papers")
        try link(path + "/papers-1", to: scene.directory.path + "/papers")
        try open().createTopic("u")
        try link(path + "/newest-0", to: "u-0")
        let store = try open()
        #expect(store.topics().map(\.name) == ["t", "u"])
        #expect(try store.topic("t").values == ["own"])
        #expect(storeError { try store.createTopic("newest") } != nil)
        try store.deleteTopic("t")
        store.directory.removeDeletedFiles()
        #expect(try files.list(moved).isEmpty)
        #expect(try !files.list(path).contains { $0.hasPrefix("t-0") })
        #expect(try files.list(path + "/papers-1") == lookalikes)
        for name in ["papers-1", "newest-0"] { try files.remove("\(path)/\(name)") }
    }

    @Test("a backup removes only what a backup has written")
    func backups() throws {
        let store = try open()
        for name in ["gone", "t"] { try store.createTopic(name).append("own") }
        try store.backup(to: backup)
        let folders = ["", "/t-0", "/uploads-1"]
        for folder in folders + ["/gone-0"] { try put(lookalikes, in: backup + folder) }
        try put(["upload.tmp"], in: backup + "/uploads-2")
        try put([], in: backup + "/empty-1")
        try link(backup + "/live-0", to: path + "/t-0")
        try store.deleteTopic("gone")
        try store.backup(to: backup)
        #expect(try ReadOnlyStore.open(backup).topics().map(\.name) == ["t"])
        try LogStore.open(backup).close()
        try store.backup(to: backup)

        try store.createTopic("uploads", partitions: 2)
        let refusal = storeError { try store.backup(to: backup) }
        #expect(refusal?.description.contains("uploads-1 is not a part of the backup") == true)
        let left = try #require(try files.list(backup).first { $0.hasPrefix("gone-0.") })
        for folder in folders + ["/" + left] { #expect(has(lookalikes, in: backup + folder)) }
        #expect(has(["upload.tmp"], in: backup + "/uploads-2"))
        #expect(try files.list(backup + "/empty-1").isEmpty)
        try store.close()
        #expect(try open().topic("t").values == ["own"])
        try files.remove(backup + "/live-0")
    }

    @Test("removing a store leaves a user's files, and what a link leads to")
    func removal() throws {
        try LogStore.open(backup).createTopic("other").append("kept")
        try open().createTopic("t", partitions: 2).append("own")
        for folder in ["", "/t-1", "/papers-1"] {
            try put(Array(lookalikes.dropFirst()), in: path + folder)
        }
        try link(path + "/other-0", to: backup + "/other-0")
        try StoreFiles(in: path, files).remove(sparing: [".lock"])
        let expected = lookalikes.dropFirst() + [".lock", "other-0", "papers-1", "t-1"]
        #expect(try files.list(path) == expected.sorted())
        #expect(try files.list(path + "/t-1") == Array(lookalikes.dropFirst()))
        try files.remove(path + "/other-0")
        #expect(try LogStore.open(backup).topic("other").values == ["kept"])
    }

    @Test(
        "what Kafka and Apus leave half done is a log's",
        arguments: [
            "00000000000000000005.index.cleaned.tmp", "00000000000000000005.log.swap.deleted",
            "00000000000000000005.snapshot.install.tmp", "quorum-state.tmp", "apus-archive.tmp",
            "00000000000000000063-0000000001-8811.checkpoint.part",
            "00000000000000000063-0000000001.checkpoint.fetched.part",
            "00000000000000000063-0000000001.checkpoint.deleted",
            "00000000000000000005.log.AAAAAAAAAAEAAAAAAAAAAg.tmp",
        ])
    func halfDone(name: String) { #expect(OwnFileName.isOfLog(name)) }
}
