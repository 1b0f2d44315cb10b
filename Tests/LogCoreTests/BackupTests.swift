import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

/// The values of all topics, by partition, and the positions of all cursors.
func contents(of store: LogStore) throws -> [String: [String]] {
    var contents: [String: [String]] = [:]
    for topic in store.topics() {
        for partition in topic.partitions {
            let name = "\(topic.name)-\(partition.index)"
            var reader = partition.reader()
            var values: [String] = []
            while let record = try reader.next() { values.append(record.value?.string ?? "-") }
            contents[name] = values
            for cursor in try store.cursorNames() {
                let position = try store.cursor(named: cursor).position(of: partition)
                contents["\(cursor) in \(name)"] = position.map { ["\($0)"] }
            }
        }
    }
    return contents
}

extension TopicSettings {
    /// These settings with segments of a few records.
    var withSmallSegments: TopicSettings {
        var settings = self
        settings.segmentBytes = 1024
        return settings
    }
}

@Suite("Backups of a store")
struct BackupTests {
    private let scene: Scene
    private let store: LogStore
    private let backup: String
    private let files = PosixFileSystem()

    init() throws {
        scene = try Scene()
        store = try LogStore.open(scene.path, world: scene.world)
        backup = scene.directory.path + "/backup"
    }

    private func fill(_ topic: Topic, _ numbers: Range<Int>) throws {
        for number in numbers {
            try topic.append(
                RecordBytes("\(number) " + String(repeating: "x", count: 200)), key: "\(number % 3)"
            )
        }
    }

    /// Opens a copy of the backup, so that the backup itself stays as it is.
    private func restored() throws -> [String: [String]] {
        let copy = scene.directory.path + "/restored"
        try TemporaryDirectory.copy(backup, to: copy)
        defer { files.removeTree(copy) }
        let store = try LogStore.open(copy, world: scene.world)
        #expect(store.recovery.findings.isEmpty)
        let found = try contents(of: store)
        try store.close()
        verifySound(copy, isCompacted: true)
        return found
    }

    private func refusal(_ path: String, by store: LogStore? = nil) -> String {
        storeError { try (store ?? self.store).backup(to: path) }?.description ?? ""
    }

    @Test("a backup has the records, settings, log starts and cursors")
    func everything() throws {
        let topic = try store.createTopic("t", settings: TopicSettings().withSmallSegments)
        let other = try store.createTopic("u", partitions: 2)
        try fill(topic, 0..<20)
        try topic.partition(0).deleteRecords(before: 2)
        try store.cursor(named: "c").commit(7, in: topic.partition(0))
        try store.transaction { transaction in
            for partition in other.partitions { try transaction.append("both", to: partition) }
        }
        try store.backup(to: backup)
        let expected = try contents(of: store)
        try fill(topic, 20..<30)
        verifySound(backup)
        #expect(try restored() == expected)
        #expect(expected["t-0"]?.count == 18 && expected["c in t-0"] == ["7"])
        #expect(try LogStore.open(backup).topic("t").settings == topic.settings)
    }

    @Test("a repeated backup copies only what is new")
    func incremental() throws {
        let topic = try store.createTopic("t", settings: TopicSettings().withSmallSegments)
        try fill(topic, 0..<40)
        #expect(try store.backup(to: backup).copiedBytes > 8000)
        #expect(try store.backup(to: backup).copiedBytes == 0)
        try topic.append("one more")
        #expect(try store.backup(to: backup).copiedBytes < 200)
        try fill(topic, 40..<50)
        #expect(try store.backup(to: backup).copiedBytes < 4000)
        #expect(try restored() == contents(of: store))
    }

    @Test("closed segments are linked, and writing to either store leaves the other alone")
    func linked() async throws {
        let source = try await LogStore.open(scene.directory.path + "/source")
        let topic = try await source.createTopic("t", settings: TopicSettings().withSmallSegments)
        try fill(topic, 0..<20)
        let summary = try await source.backup(to: backup)
        #expect(summary.linkedBytes > 4000 && summary.copiedBytes < 2000)
        let expected = try contents(of: source)
        try fill(topic, 20..<30)
        let copy = try await LogStore.open(backup)
        #expect(try contents(of: copy) == expected)
        try fill(await copy.topic("t"), 100..<110)
        #expect(try contents(of: source)["t-0"]?.map { $0.prefix(3) }.last == "29 ")
        try await source.close()
        verifySound(source.path)
    }

    @Test("a repeated backup follows retention, compaction, and topics that come and go")
    func changes() throws {
        var expiring = TopicSettings().withSmallSegments
        expiring.retentionBytes = 2000
        let topics = try [
            store.createTopic("expiring", settings: expiring),
            store.createTopic("table", settings: TopicSettings.compacted.withSmallSegments),
            store.createTopic("gone"), store.createTopic("again"),
        ]
        for topic in topics { try fill(topic, 0..<30) }
        try store.backup(to: backup)
        try store.runHousekeeping()
        try store.deleteTopic("gone")
        try store.deleteTopic("again")
        try fill(store.createTopic("again"), 50..<90)
        try store.backup(to: backup)
        let expected = try contents(of: store)
        #expect(expected["table-0"]?.count ?? 30 < 10 && expected["expiring-0"]?.count ?? 30 < 20)
        #expect(try restored() == expected)
        #expect(try files.attributes(backup + "/gone-0") == nil)
    }

    @Test("what is written during a backup is not in it")
    func writersGoOn() throws {
        let topic = try store.createTopic(
            "t", partitions: 2, settings: TopicSettings().withSmallSegments)
        try fill(topic, 0..<10)
        try store.backup(to: backup)
        try fill(topic, 10..<20)
        let expected = try contents(of: store)
        scene.faults.plan.withLock { [store, backup] plan in
            plan.onDiskWait = { path in
                guard path.hasPrefix(backup), path.contains(".log") else { return }
                #expect(throws: Never.self) {
                    try store.transaction { transaction in
                        for partition in topic.partitions {
                            try transaction.append("x", to: partition)
                        }
                    }
                    try store.cursor(named: "c").reset(to: .latest, in: topic)
                }
            }
        }
        try store.backup(to: backup)
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        #expect(try contents(of: store) != expected)
        #expect(try restored() == expected)
    }

    @Test("backups beside a writing thread hold whole transactions, and appends in their order")
    func besideThread() async throws {
        let topic = try await store.createTopic("t", partitions: 4)
        let isDone = Atomic(false)
        let write = { @Sendable [store] () throws in
            while !isDone.load(ordering: .relaxed), try topic.partition(0).endOffset < 2000 {
                try store.transaction { transaction in
                    for index in 0..<2 { try transaction.append("x", to: topic.partition(index)) }
                }
                for index in 2..<4 { try topic.partition(index).append("y") }
            }
        }
        async let writer: Void = DiskQueue(width: 1).run(write)
        defer { isDone.store(true, ordering: .relaxed) }
        for _ in 0..<5 {
            try await store.backup(to: backup)
            let counts = try restored().sorted { $0.key < $1.key }.map(\.value.count)
            #expect(counts[0] == counts[1] && counts[1] >= counts[2] && counts[2] >= counts[3])
            #expect(counts[0] - counts[3] <= 1)
        }
        isDone.store(true, ordering: .relaxed)
        try await writer
    }

    @Test("a topic that is replaced during a backup makes it start again")
    func deletedMeanwhile() throws {
        for name in ["a", "b"] { try fill(store.createTopic(name), 0..<2) }
        let isFirst = Atomic(true)
        scene.faults.plan.withLock { [store, backup] plan in
            plan.onDiskWait = { path in
                guard path.hasPrefix(backup + "/a-0"), isFirst.exchange(false, ordering: .relaxed)
                else { return }
                #expect(throws: Never.self) {
                    try store.deleteTopic("b")
                    try store.createTopic("b").append(
                        RecordBytes(String(repeating: "n", count: 900)))
                }
            }
        }
        try store.backup(to: backup)
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        #expect(try restored() == contents(of: store))
        #expect(try restored()["b-0"]?.count == 1)
    }

    @Test("a full disk leaves the last backup, and the store goes on", arguments: [0, 100, 1500])
    func fullDisk(room: Int) throws {
        let topic = try store.createTopic("t", settings: TopicSettings().withSmallSegments)
        try fill(topic, 0..<4)
        try store.backup(to: backup)
        let expected = try contents(of: store)
        try fill(topic, 4..<20)
        scene.faults.plan.withLock { $0.room = room }
        #expect(refusal(backup).hasPrefix("no space is left for \(backup)"))
        scene.faults.plan.withLock { $0.room = nil }
        #expect(try !files.list(backup + "/t-0").contains { $0.hasSuffix(".tmp") })
        #expect(try restored() == expected)
        try fill(topic, 20..<21)
        try store.backup(to: backup)
        #expect(try restored() == contents(of: store))
    }

    @Test("a first backup that failed does not open as an empty store")
    func unfinished() throws {
        try fill(store.createTopic("t"), 0..<10)
        scene.faults.plan.withLock { $0.room = 500 }
        #expect(refusal(backup).hasPrefix("no space"))
        scene.faults.plan.withLock { $0.room = nil }
        #expect(storeError { _ = try restored() }?.description.contains("did not finish") == true)
        try store.backup(to: backup)
        #expect(try restored() == contents(of: store))
    }

    @Test("a backup that has lost a file says so, and the next backup mends it")
    func lostFile() throws {
        try fill(store.createTopic("t", settings: TopicSettings().withSmallSegments), 0..<10)
        try store.backup(to: backup)
        try files.remove(backup + "/t-0/00000000000000000000.log")
        #expect(storeError { _ = try restored() }?.description.contains("is missing") == true)
        try store.backup(to: backup)
        #expect(try restored() == contents(of: store))
    }

    @Test("a damaged file list removes nothing")
    func damagedManifest() throws {
        try fill(store.createTopic("t"), 0..<2)
        try store.backup(to: backup)
        let manifest = try files.open(backup + "/apus-backup", .readWrite)
        try manifest.truncate(to: manifest.size() / 2)
        #expect(refusal(backup).contains("not the file list"))
        #expect(storeError { _ = try LogStore.open(backup) }?.description == refusal(backup))
        try files.remove(backup + "/apus-backup")
        #expect(try restored() == contents(of: store))
    }

    @Test("a backup that was opened can be repeated until it is written to")
    func opened() throws {
        let topic = try store.createTopic("t")
        try fill(topic, 0..<30)
        try store.backup(to: backup)
        var copy = try LogStore.open(backup, world: scene.world)
        #expect(storeError { try store.backup(to: backup) } == .locked(path: backup))
        try copy.close()
        try fill(topic, 30..<31)
        #expect(try store.backup(to: backup).copiedBytes < 1000)
        copy = try LogStore.open(backup, world: scene.world)
        #expect(try contents(of: copy) == contents(of: store))
        try copy.topic("t").append("only here")
        try copy.close()
        #expect(refusal(backup).contains("records have changed"))
        #expect(try restored()["t-0"]?.last == "only here")
    }

    @Test("nothing is overwritten that is not this store's backup")
    func refusals() throws {
        try fill(store.createTopic("t"), 0..<2)
        #expect(refusal("").contains("the path is empty"))
        for path in [scene.path, scene.path + "//./inner-1"] {
            #expect(refusal(path).contains("outside the store"))
        }
        #expect(refusal(scene.directory.path).contains("neither empty nor a backup"))
        #expect(try refusal(backup, by: .inMemory()).contains("in memory"))
        #expect(try files.list(scene.directory.path) == ["logs"])
        try store.backup(to: backup)
        let empty = try LogStore.open(scene.directory.path + "/empty", world: scene.world)
        #expect(refusal(backup, by: empty).contains("another store"))
        #expect(refusal(scene.path, by: empty).contains("neither empty nor a backup"))
        try files.createDirectory(backup + "/notes-1")
        for name in ["README", "notes-1/README"] {
            _ = try files.open(backup + "/" + name, .create)
        }
        try store.backup(to: backup)
        #expect(try files.list(backup).contains("README"))
        #expect(try files.list(backup + "/notes-1") == ["README"])
        try store.close()
        #expect(storeError { try store.backup(to: backup) } == .closed)
    }

    @Test("a restored store may replace the backup that it came from, and older ones")
    func restoredStore() throws {
        try fill(store.createTopic("t"), 0..<2)
        let older = scene.directory.path + "/older"
        try store.backup(to: older)
        try fill(store.topic("t"), 2..<4)
        try store.backup(to: backup)
        let path = scene.directory.path + "/successor"
        try TemporaryDirectory.copy(backup, to: path)
        let successor = try LogStore.open(path, world: scene.world)
        try fill(successor.topic("t"), 5..<9)
        for target in [backup, older] { try successor.backup(to: target) }
        #expect(try restored() == contents(of: successor))
        try fill(store.topic("t"), 9..<20)
        #expect(refusal(backup).contains("would lose records"))
    }

    @Test(
        "a copy that cp made during a transaction is reported",
        arguments: [
            ("t-1", "t-1 ends at 2, but a committed transaction reaches to 3"),
            ("__cursors-0", "t-0 has a transaction that ends at 3"),
            ("u-0", "u-0 ends at 0, but cursor c is at 1"),
        ])
    func tornCopy(copiedFirst: String, finding: String) throws {
        let topic = try store.createTopic("t", partitions: 2)
        let other = try store.createTopic("u")
        func transact() throws {
            try store.transaction { transaction in
                for partition in topic.partitions { try transaction.append("x", to: partition) }
            }
        }
        try transact()
        let (early, copy) = (scene.directory.path + "/early", scene.directory.path + "/copy")
        try TemporaryDirectory.copy(scene.path + "/" + copiedFirst, to: early)
        try transact()
        try other.append("y")
        try store.cursor(named: "c").commit(1, in: other.partition(0))
        try TemporaryDirectory.copy(scene.path, to: copy)
        #expect(try LogStore.open(copy, world: scene.world).recovery.findings.isEmpty)
        files.removeTree(copy)
        try TemporaryDirectory.copy(scene.path, to: copy)
        files.removeTree(copy + "/" + copiedFirst)
        // The journal would fill in what is missing, but a copy may catch it empty.
        files.removeTree(copy + "/apus-journal")
        try files.rename(early, to: copy + "/" + copiedFirst)
        let first = try LogStore.open(copy, world: scene.world).recovery.findings.first
        #expect(first?.isDamage == true && first?.description.contains(finding) == true)
        #expect(scene.lines.contains(finding))
    }
}
