import ApusPrimitives
import ApusRecordFormat
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("The index of keys")
struct KeyIndexTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    private func partition(
        _ store: LogStore, _ settings: TopicSettings = .keyed()
    ) throws -> LogPartition {
        try store.openTopic("t", settings: settings).partition(0)
    }

    private func reads(_ body: () throws -> Void) rethrows -> Int {
        let before = scene.faults.reads.load(ordering: .relaxed)
        try body()
        return scene.faults.reads.load(ordering: .relaxed) - before
    }

    @Test(
        "a key's history is what a reader finds, whatever the records look like",
        arguments: [true, false], [TopicSettings.Compression.none, .lz4])
    func history(isIndexed: Bool, compression: TopicSettings.Compression) throws {
        var settings = TopicSettings.keyed(segmentBytes: 100_000)
        (settings.indexesKeys, settings.compression) = (isIndexed, compression)
        let partition = try partition(open(), settings)
        try partition.expectHistoriesMatchLog()
        try partition.fill(300)
        try partition.append([
            NewRecord(nil, key: "k1"), NewRecord("", key: "k2"), NewRecord("no key"),
            NewRecord("h", key: "k3", headers: [LogHeader("a", "b"), LogHeader("c", nil)]),
            NewRecord(RecordBytes([UInt8](repeating: 7, count: 70_000)), key: "k4"),
            NewRecord("empty key", key: ""),
        ])
        try partition.fill(200)
        try partition.expectHistoriesMatchLog()
        #expect(try partition.history(forKey: "").records.map(\.value) == ["empty key"])
        #expect(try partition.keyRuns.isEmpty == !isIndexed)
    }

    @Test("a history is read in pages, and from a version on", arguments: [true, false])
    func pages(isIndexed: Bool) throws {
        var settings = TopicSettings.keyed()
        settings.indexesKeys = isIndexed
        let partition = try partition(open(), settings)
        try partition.fill(200)
        let whole = try partition.history(forKey: "k3")
        var (records, version): ([LogRecord], KeyVersion) = ([], KeyVersion(key: "k3"))
        for _ in 0..<9 {
            let page = try partition.history(forKey: "k3", from: version.endOffset, maxRecords: 4)
            #expect(page.records.count == min(4, whole.records.count - records.count))
            records += page.records
            version = page.version
        }
        #expect(records == whole.records && version == whole.version)
        #expect(try partition.history(forKey: "k3", from: .max).version == whole.version)
        #expect(try partition.history(forKey: "k3", from: .min) == whole)
        #expect(try partition.history(forKey: "k3", maxRecords: -1).records.isEmpty)
    }

    @Test("runs are merged, and a key that fills many blocks is found among many others")
    func manyKeys() throws {
        let partition = try partition(open(), .keyed(segmentBytes: 100_000))
        for batch in 0..<100 {
            try partition.append(
                (batch * 100..<batch * 100 + 100).map {
                    NewRecord("\($0)", key: $0 % 2 == 0 ? "hot" : "key-\($0 % 1000)")
                })
        }
        #expect(try partition.keyRuns.count <= 9)
        let hot = try partition.history(forKey: "hot").records
        #expect(hot.map(\.offset) == Array(stride(from: 0, to: 10_000, by: 2)))
        #expect(
            try partition.history(forKey: "hot", from: 4321, maxRecords: 1).records == [hot[2161]])
        for number in stride(from: Int64(1), to: 1000, by: 2) {
            let offsets = try partition.history(forKey: "key-\(number)").records.map(\.offset)
            #expect(offsets == Array(stride(from: number, to: 10_000, by: 1000)))
        }
        let count = try reads { _ = try partition.history(forKey: "key-1") }
        #expect(try count <= 10 + 3 * partition.keyRuns.count, "one read a record, few a run")
    }

    @Test("after a restart the runs are used again", arguments: [true, false])
    func restart(isClean: Bool) throws {
        let runs: [String]
        do {
            let store = try open()
            let partition = try partition(store)
            try partition.fill(400)
            try partition.expectHistoriesMatchLog()
            runs = try partition.keyRuns
            if isClean { try store.close() }
        }
        let partition = try open().topic("t").partition(0)
        #expect(partition.topic.settings.indexesKeys)
        try partition.expectHistoriesMatchLog()
        #expect(try !runs.isEmpty && partition.keyRuns == runs)
    }

    enum Harm: CaseIterable { case removed, emptied, blockChanged, summaryChanged }

    @Test("a run that is lost or damaged is rebuilt", arguments: Harm.allCases)
    func damagedRun(_ harm: Harm) throws {
        let store = try open()
        try partition(store).fill(150)
        let count = try partition(store).keyRuns.count
        try store.close()
        #expect(count > 1)
        for number in 0..<count {
            let store = try open()
            let partition = try partition(store)
            let runs = try partition.keyRuns
            let path = runs[number % runs.count]
            let file = try PosixFileSystem().open(path, .readWrite)
            switch harm {
            case .removed: try PosixFileSystem().remove(path)
            case .emptied: try file.truncate(to: 0)
            case .blockChanged: try file.write(Bytes("damage"), at: 8)
            case .summaryChanged: try file.write(Bytes("damage"), at: file.size() - 50)
            }
            try partition.expectHistoriesMatchLog()
            try store.close()
        }
    }

    @Test("a damaged record is an error, and other keys can still be read")
    func damagedRecord() throws {
        scene.directory.expectDamage()
        let partition = try partition(open(), .keyed(segmentBytes: 1 << 20))
        try partition.append("precious", key: "a")
        try partition.append("fine", key: "b")
        #expect(try partition.history(forKey: "a").records.count == 1)
        let path = partition.core.log.directoryPath + "/00000000000000000000.log"
        try PosixFileSystem().open(path, .readWrite).write(Bytes("x"), at: 70)
        guard case .damaged = storeError({ _ = try partition.history(forKey: "a") }) else {
            Issue.record("the damage went unnoticed")
            return
        }
        #expect(try partition.history(forKey: "b").records.map(\.value) == ["fine"])
    }

    @Test("records that replace truncated ones are indexed", arguments: [true, false])
    func truncation(whileOpen: Bool) throws {
        var store = try open()
        try partition(store).fill(200)
        try partition(store).expectHistoriesMatchLog()
        if !whileOpen {
            try store.close()
            store = try open()
        }
        // As a broker does it, which knows nothing of the index.
        let core = try partition(store).core
        try core.log.truncate(to: Offset(100))
        for number in 0..<150 {
            _ = try core.write(core.batch([NewRecord("new", key: "k\(number % 3)")], .keyed()))
        }
        try partition(store).expectHistoriesMatchLog()
    }

    @Test("aborted records are not in a history, and open ones only once committed")
    func transactions() throws {
        let store = try open()
        let partition = try partition(store)
        for round in 0..<20 {
            try partition.appendUncommitted(NewRecord("aborted", key: "k1"))
            try store.transaction { try $0.append("\(round)", key: "k1", to: partition) }
        }
        try partition.appendUncommitted(NewRecord("open", key: "k1"), isAborted: false)
        #expect(
            try partition.history(forKey: "k1").records.map(\.value) == (0..<20).map { "\($0)" })
        try partition.core.storeLog.endTransaction(.commit)
        #expect(try partition.newestValue(forKey: "k1") == "open")
        try partition.expectHistoriesMatchLog()
    }

    @Test("retention takes records out of histories, and runs off the disk")
    func retention() throws {
        let store = try open()
        let partition = try partition(store)
        try partition.fill(400)
        try partition.deleteRecords(before: 203)
        try partition.expectHistoriesMatchLog()
        try partition.deleteRecords(before: 400)
        try store.runHousekeeping()
        try partition.expectHistoriesMatchLog()
        #expect(try partition.keyRuns.isEmpty)
        try partition.fill(30)
        try partition.expectHistoriesMatchLog()
    }

    @Test("compaction is followed at once, and housekeeping shrinks the index")
    func compaction() throws {
        let store = try open()
        let partition = try partition(store, .keyed(.compact))
        // Equal records: after compaction another one lies exactly where each was.
        for number in 0..<400 { try partition.append("same", key: "k\(number % 7)") }
        func indexSize() throws -> Int {
            try partition.keyRuns.reduce(0) {
                try $0 + (PosixFileSystem().attributes($1)?.size ?? 0)
            }
        }
        let before = try indexSize()
        try partition.append("last", key: "k0", durability: .synced)
        store.compactor.run()
        #expect(try partition.allRecords.count < 100)
        try partition.expectHistoriesMatchLog()
        try store.runHousekeeping()
        try partition.expectHistoriesMatchLog()
        #expect(try indexSize() < before)
        let found = try partition.history(forKey: "k1").records.count
        let count = try reads { _ = try partition.history(forKey: "k1") }
        #expect(try count <= found + partition.keyRuns.count)
    }

    @Test("the index is turned on for existing records, and off again")
    func onAndOff() throws {
        let store = try open()
        var settings = TopicSettings.keyed()
        settings.indexesKeys = false
        let partition = try partition(store, settings)
        try partition.fill(200)
        for _ in 0..<2 {
            try partition.topic.update(.keyed())
            try store.runHousekeeping()
            #expect(try !partition.keyRuns.isEmpty)
            try partition.expectHistoriesMatchLog()
            try partition.topic.update(settings)
            try partition.fill(20)
            try partition.expectHistoriesMatchLog()
            #expect(try partition.keyRuns.isEmpty)
        }
    }

    @Test("on a full disk keys are still read and checked")
    func fullDisk() throws {
        var settings = TopicSettings.keyed()
        settings.indexesKeys = false
        let partition = try partition(open(), settings)
        try partition.fill(200)
        try partition.topic.update(.keyed())
        scene.faults.plan.withLock { $0.room = 0 }
        try partition.expectHistoriesMatchLog()
        #expect(try partition.keyRuns.isEmpty && scene.lines.count("cannot grow") == 1)
        #expect(
            storeError {
                try partition.append([NewRecord("x")], ifUnchanged: KeyVersion(key: "k3"))
            }
                == .unexpectedEndOffset(expected: 0, actual: 200))
        scene.faults.plan.withLock { $0.room = nil }
        try partition.expectHistoriesMatchLog()
        #expect(try !partition.keyRuns.isEmpty)
    }

    @Test("a closed store and a deleted topic say so")
    func ended() throws {
        let store = try open()
        let (first, second) = (try partition(store), try store.createTopic("u", settings: .keyed()))
        try second.partition(0).fill(50)
        try store.deleteTopic("u")
        #expect(storeError { _ = try second.history(forKey: "k1") } == .unknownTopic("u"))
        try store.close()
        #expect(storeError { _ = try first.history(forKey: "k1") } == .closed)
    }
}
