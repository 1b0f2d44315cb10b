import ApusPrimitives
import ApusTestSupport
import Dispatch
import Glibc
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("What a backup keeps, refuses and shows to a reader")
struct BackupSafetyTests {
    private let scene: Scene
    private let store: LogStore
    private let root: String
    private let backup: String
    private let files = PosixFileSystem()
    private let segment = "/t-0/00000000000000000000.log"

    init() throws {
        scene = try Scene()
        store = try LogStore.open(scene.path, world: scene.world)
        root = scene.directory.path
        backup = root + "/backup"
    }

    /// Appends 200 batches, about 15 KB.
    private func fill(first: RecordBytes = "first", segmentBytes: Int = 1 << 20) throws {
        var settings = TopicSettings()
        settings.segmentBytes = segmentBytes
        let topic = try store.openTopic("t", settings: settings)
        try topic.append(first, timestamp: 1)
        for number in 1..<200 { try topic.append("row \(number)", timestamp: 1) }
    }

    private func isDamage(_ body: () throws -> Void) -> Bool {
        if case .damaged = storeError(body) { true } else { false }
    }

    @Test("a topic that is created again with the same sizes replaces the old one")
    func recreated() throws {
        try fill(first: "price=10", segmentBytes: 10_000)
        try store.backup(to: backup)
        try store.deleteTopic("t")
        try fill(first: "price=99", segmentBytes: 10_000)
        try store.backup(to: backup)
        #expect(try LogStore.open(backup).topic("t").values.first == "price=99")
    }

    @Test("damage in the store does not replace the good copy")
    func damagedSource() throws {
        scene.directory.expectDamage()
        try fill()
        try store.backup(to: backup)
        let file = try files.open(scene.path + segment, .readWrite)
        try file.write(Bytes(String(repeating: "\0", count: 512)), at: file.size() - 512)
        try store.topic("t").append("more")
        #expect(isDamage { try store.backup(to: backup) })
        #expect(try LogStore.open(backup).topic("t").values.count == 200)
    }

    private func flip(_ path: String, at position: Int) throws {
        let file = try files.open(path, .readWrite)
        try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
    }

    @Test(
        "the next backup replaces a file that has a damaged byte",
        arguments: [("log", 7), ("log", 15), ("log", 69), ("index", 3), ("timeindex", 7)],
        [10_000, 1 << 20])
    func damagedBackup(place: (kind: String, position: Int), segmentBytes: Int) throws {
        try fill(segmentBytes: segmentBytes)
        try store.close()
        let reopened = try LogStore.open(scene.path, world: scene.world)
        try reopened.backup(to: backup)
        let path = backup + segment.dropLast(3) + place.kind
        let sound = try files.readAll(path, limit: 1 << 20)
        try flip(path, at: place.position)
        try reopened.backup(to: backup)
        let isHealed = try files.readAll(path, limit: 1 << 20) == sound
        #expect(isHealed)
    }

    @Test("backups go on past old damage in the store, unless their copy is damaged too")
    func oldDamage() throws {
        scene.directory.expectDamage()
        try fill()
        try store.backup(to: backup)
        try flip(scene.path + segment, at: 69)
        try store.topic("t").append("more", timestamp: 1)
        try store.backup(to: backup)
        verifySound(backup)
        #expect(scene.lines.contains("the backup keeps its sound copy"))
        try flip(backup + segment, at: 70)
        #expect(isDamage { try store.backup(to: backup) })
    }

    @Test(
        "a restored store does not replace a newer backup, however far it has come since",
        arguments: [0, 1, 5], [true, false])
    func newerBackup(appends: Int, hasHistory: Bool) throws {
        try store.createTopic("t").append("old")
        try store.backup(to: root + "/restored")
        try store.topic("t").append("only in the backup")
        try store.backup(to: backup)
        if !hasHistory {
            var manifest = try #require(try BackupManifest.read(in: backup, files))
            manifest.entries["apus-backup-history"] = nil
            try BackupDirectory(path: backup, files: files).save(manifest)
        }
        let restored = try LogStore.open(root + "/restored", world: scene.world)
        for _ in 0..<appends {
            try restored.topic("t").append("new")
            try restored.backup(to: root + "/elsewhere")
        }
        let error = storeError { try restored.backup(to: backup) }
        #expect(error?.description.contains("would lose records") == true)
        try store.backup(to: backup)
        #expect(try LogStore.open(backup).topic("t").values == ["old", "only in the backup"])
    }

    @Test(
        "a store that has lost records does not replace the backup that has them",
        arguments: [0, 1, 5])
    func lostRecords(appends: Int) throws {
        scene.directory.expectDamage()
        try fill()
        let size = try files.open(scene.path + segment, .read).size()
        // A later timestamp would roll the segment.
        try store.topic("t").append("only in the backup", timestamp: 1)
        try store.backup(to: backup)
        try store.close()
        try files.open(scene.path + segment, .readWrite).truncate(to: size)
        // With it the store would notice the loss itself.
        try files.remove(scene.path + "/recovery-point-offset-checkpoint")
        let shorter = try LogStore.open(scene.path, world: scene.world)
        for _ in 0..<appends { try shorter.topic("t").append("new") }
        let error = storeError { try shorter.backup(to: backup) }
        #expect(error?.description.contains("would lose records") == true)
        #expect(try LogStore.open(backup).topic("t").values.last == "only in the backup")
    }

    @Test("a store whose disk is put back does not replace a backup that has a newer topic")
    func olderDisk() throws {
        try store.createTopic("t").append("old")
        try store.backup(to: backup)
        try store.close()
        try TemporaryDirectory.copy(scene.path, to: root + "/older")
        let later = try LogStore.open(scene.path, world: scene.world)
        try later.createTopic("new").append("only in the backup")
        try later.backup(to: backup)
        let older = try LogStore.open(root + "/older", world: scene.world)
        #expect(storeError { try older.backup(to: backup) } != nil)
        #expect(try LogStore.open(backup).topic("new").values == ["only in the backup"])
    }

    @Test("it has the note of which cursors a broker has adopted")
    func adoptedCursors() throws {
        try fill()
        try store.cursor(named: "c").commit(1, in: store.topic("t").partition(0))
        try store.close()
        let directory = try scene.open()
        try #require(try StoredCursors(in: directory, newTo: "one")).noteAdoption()
        try directory.close()
        try LogStore.open(scene.path, world: scene.world).backup(to: backup)
        let notes = try [scene.path, backup].map {
            try files.readAll($0 + "/apus-groups", limit: 1000)
        }
        #expect(notes[0] == notes[1])
    }

    @Test(
        "no spelling of a path leads into the store",
        arguments: ["other/../logs/b-1", "link/b-1", "inner/b-1", "new/../logs/b-1", "logs/b-1\0"])
    func inside(path: String) throws {
        try fill()
        try files.createDirectory(root + "/other")
        try #require(unsafe symlink(scene.path, root + "/link") == 0)
        try #require(unsafe symlink(scene.path + "/t-0", root + "/inner") == 0)
        let error = storeError { try store.backup(to: root + "/" + path) }
        #expect(error?.description.hasPrefix("cannot back up") == true)
        #expect(try !(files.list(scene.path) + files.list(scene.path + "/t-0")).contains("b-1"))
        for link in ["/link", "/inner"] { try files.remove(root + link) }
    }

    @Test("a path may lead through the store and out of it")
    func outside() throws {
        try fill()
        try store.backup(to: scene.path + "/../backup")
        #expect(try LogStore.open(backup).topic("t").values.count == 200)
    }

    @Test("a read-only store refuses a first backup that did not finish")
    func unfinished() throws {
        try fill()
        scene.faults.plan.withLock { $0.room = 500 }
        #expect(storeError { try store.backup(to: backup) } != nil)
        scene.faults.plan.withLock { $0.room = nil }
        #expect(isDamage { _ = try ReadOnlyStore.open(backup) })
    }

    @Test("a close does not wait for a backup before it ends the store")
    func closing() throws {
        try fill()
        let closer = DispatchGroup()
        let wasClosed = Mutex<Bool?>(nil)
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { [store] _ in
                guard wasClosed.withLock({ exchange(&$0, with: $0 ?? false) }) == nil else {
                    return
                }
                DispatchQueue.global().async(group: closer) { try? store.close() }
                let deadline = ContinuousClock.now + .seconds(HangDeadline.seconds)
                let isOpen = { HeldLocks.asAnotherThread { (try? store.topic("t")) != nil } }
                while isOpen(), .now < deadline { sched_yield() }
                let isClosed = !isOpen()
                wasClosed.withLock { $0 = isClosed }
            }
        }
        _ = try? store.backup(to: backup)
        closer.wait()
        #expect(wasClosed.withLock { $0 } == true)
    }

    @Test("wherever a backup stops, a read-only store refuses it or sees whole transactions")
    func interrupted() throws {
        let topic = try store.createTopic("t", partitions: 2)
        func transact() throws {
            try store.transaction { transaction in
                for partition in topic.partitions { try transaction.append("x", to: partition) }
            }
        }
        // How many records each partition has; nil if the backup is refused.
        let counts = { @Sendable [backup] () -> [Int]? in
            guard let store = try? ReadOnlyStore.open(backup) else { return nil }
            var counts = [0, 0]
            var reader = try? store.topic("t").snapshotReader()
            while let record = try? reader?.next() { counts[record.partition] += 1 }
            return counts
        }
        try transact()
        try store.backup(to: backup)
        try transact()
        let seen = Mutex<Set<[Int]?>>([])
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { _ in
                let found = counts()
                seen.withLock { _ = $0.insert(found) }
            }
        }
        try store.backup(to: backup)
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        #expect(seen.withLock { $0 } == [[1, 1], nil, [2, 2]])
        #expect(counts() == [2, 2])
    }
}
