import ApusPrimitives
import LogCore
import Testing

@Suite("A store whose directory is removed or replaced while it is open")
struct ReplacedDirectoryTests {
    enum Replacement: CaseIterable { case nothing, backup, openedBackup, exactCopy, contents }

    private let directory: TemporaryDirectory
    private let clock = ManualClock()
    private let files = PosixFileSystem()
    private let store: LogStore
    private let topic: Topic

    init() throws {
        directory = try TemporaryDirectory()
        let world = World(
            clock: clock, random: PosixRandom(), files: files, background: BackgroundThreads(),
            log: LogLines())
        store = try LogStore.open(directory.path + "/store", world: world)
        topic = try store.createTopic("t", settings: TopicSettings().withSmallSegments)
        try store.transaction { try $0.append("first", to: topic) }
    }

    /// Returns the new owner of the path, if it has one.
    private func replace(with replacement: Replacement) throws -> LogStore? {
        if replacement == .nothing {
            files.removeTree(store.path)
            return nil
        }
        let copy = directory.path + "/copy"
        if replacement == .exactCopy {
            try TemporaryDirectory.copy(store.path, to: copy)
            let lock = try #require(try files.attributes(store.path + "/.lock"))
            try files.setModified(copy + "/.lock", to: lock.modified)
        } else {
            try store.backup(to: copy)
        }
        if replacement == .contents {
            for name in try files.list(store.path) where !name.hasPrefix(".") {
                files.removeTree(store.path + "/" + name)
                try? files.remove(store.path + "/" + name)
            }
            for name in try files.list(copy) where !name.hasPrefix(".") {
                try files.rename(copy + "/" + name, to: store.path + "/" + name)
            }
            return nil
        }
        try files.rename(store.path, to: directory.path + "/old")
        try files.rename(copy, to: store.path)
        return replacement == .openedBackup ? try LogStore.open(store.path) : nil
    }

    private func tree(_ path: String) throws -> [String: Bytes] {
        guard let kind = try files.attributes(path)?.kind else { return [:] }
        if kind == .file { return [path: try files.readAll(path, limit: 1 << 30)] }
        return try files.list(path).reduce(into: [path: .empty]) { found, name in
            found.merge(try tree(path + "/" + name)) { $1 }
        }
    }

    private func isReplaced(_ error: LogStoreError?) -> Bool {
        guard case .offline(_, let reason) = error else { return false }
        return reason.contains("removed or replaced")
    }

    @Test("it stops acknowledging appends", arguments: Replacement.allCases, [true, false])
    func appends(replacement: Replacement, isSynced: Bool) async throws {
        let owner = try replace(with: replacement)
        clock.advance(by: isSynced ? 1 : 100)
        let error = await #expect(throws: LogStoreError.self) {
            try await topic.append("lost", durability: isSynced ? .synced : .pageCache)
        }
        #expect(isReplaced(error))
        try await owner?.close()
    }

    @Test("it stops acknowledging transactions")
    func transactions() throws {
        _ = try replace(with: .nothing)
        clock.advance(by: 1)
        #expect(isReplaced(storeError { try store.transaction { try $0.append("x", to: topic) } }))
    }

    @Test("it writes nothing to what is at its path now", arguments: Replacement.allCases)
    func unharmed(replacement: Replacement) throws {
        let owner = try replace(with: replacement)
        let before = try tree(store.path)
        let segmentFiller = RecordBytes(String(repeating: "x", count: 900))
        #expect(storeError { try store.createTopic("new") } != nil)
        #expect(isReplaced(storeError { try topic.append(segmentFiller) }))
        #expect(storeError { try store.deleteTopic("t") } != nil)
        #expect(isReplaced(storeError(store.close)))
        let isUnchanged = try tree(store.path) == before
        #expect(isUnchanged)
        try owner?.close()
    }

    @Test("it goes on if its files are only touched")
    func touched() throws {
        try files.setModified(store.path + "/.lock", to: Timestamp(1000))
        clock.advance(by: 100)
        try topic.append("second", durability: .synced)
        try store.close()
        #expect(try LogStore.open(store.path).topic("t").values == ["first", "second"])
    }
}
