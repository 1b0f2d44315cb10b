import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("A store on a disk that fails")
struct EmbeddedFaultTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    @Test("a full disk refuses the append and nothing else; with room it goes on")
    func fullDisk() throws {
        let store = try open()
        let topic = try store.createTopic("t")
        try topic.append("before")
        scene.faults.plan.withLock { $0.room = 10 }
        guard
            case .storageFull = storeError({
                try topic.append("lost")
            })
        else {
            Issue.record("there was room")
            return
        }
        guard
            case .storageFull = storeError({
                try store.createTopic("u")
            })
        else {
            Issue.record("there was room")
            return
        }
        scene.faults.plan.withLock { $0.room = nil }
        try topic.append("after")
        #expect(try topic.values == ["before", "after"])
        try store.createTopic("u")
        try store.close()
    }

    @Test(
        "a topic that a full disk kept from being deleted whole is gone when its name is used again"
    )
    func deletionOnFullDisk() throws {
        let store = try open()
        let old = try store.createTopic("t", partitions: 2)
        try old.append((0..<10).map { NewRecord("old", key: RecordBytes("\($0)")) })
        try store.cursor(named: "reader").reset(to: .latest, in: old)
        scene.faults.plan.withLock { $0.hasNoRoomForNames = true }
        guard case .incomplete(_, cause: .storageFull) = storeError({ try store.deleteTopic("t") })
        else {
            Issue.record("there was room")
            return
        }
        #expect(storeError { _ = try store.topic("t") } == .unknownTopic("t"))
        scene.faults.plan.withLock { $0.hasNoRoomForNames = false }
        let new = try store.createTopic("t", partitions: 2)
        #expect(try new.values == [])
        #expect(try store.cursor(named: "reader").position(of: new.partition(0)) == nil)
        try new.append("new")
        try store.close()
        #expect(try open().topic("t").values == ["new"])
    }

    @Test("housekeeping finishes a deletion that a full disk has interrupted")
    func deletionFinishedLater() throws {
        let store = try open()
        try store.createTopic("t").append("old")
        scene.faults.plan.withLock { $0.hasNoRoomForNames = true }
        #expect(storeError { try store.deleteTopic("t") } != nil)
        scene.faults.plan.withLock { $0.hasNoRoomForNames = false }
        #expect(try PosixFileSystem().list(scene.path).contains("t-0"))
        try store.runHousekeeping()
        #expect(try !PosixFileSystem().list(scene.path).contains("t-0"))
    }

    @Test("a sync that fails takes the store offline, and it says since when")
    func failingSync() throws {
        let store = try open()
        let topic = try store.createTopic("t")
        scene.faults.plan.withLock { $0.syncFails = true }
        for _ in 0..<2 {
            guard
                case .offline(_, let reason) = storeError({
                    try topic.append("promised", durability: .synced)
                })
            else {
                Issue.record("it was promised")
                return
            }
            #expect(reason.contains("sync"))
        }
        scene.faults.plan.withLock { $0.syncFails = false }
        #expect(storeError { try store.close() } != nil)
        #expect(try !open().recovery.wasClosedCleanly)
    }

    private var syncs: Int { scene.faults.syncs.load(ordering: .relaxed) }

    @Test("an append asks the disk, unless it or its topic opts out")
    func durability() throws {
        let topic = try open().createTopic("t")
        func isSynced(_ durability: Durability?) throws -> Bool {
            let before = syncs
            try topic.append("x", durability: durability)
            return syncs > before
        }
        try topic.append("first")
        #expect(try [nil, .pageCache, .synced].map(isSynced) == [true, false, true])
        var settings = topic.settings
        settings.durability = .pageCache
        try topic.update(settings)
        #expect(try [nil, .pageCache, .synced].map(isSynced) == [false, false, true])
    }

    @Test(
        "async appends to several partitions ask the disk, alone or beside others",
        arguments: [1, 64])
    func asyncDurability(tasks: Int) async throws {
        let topic = try await open().createTopic("t", partitions: 3)
        let records = (0..<20).map { NewRecord("x", key: RecordBytes("\($0)")) }
        try await withThrowingTaskGroup(of: Void.self) { calls in
            for _ in 0..<tasks {
                calls.addTask {
                    for one in try await topic.append(records) {
                        let onDisk = try topic.partition(one.partition).core.log.recoveryPoint
                        #expect(onDisk.rawValue >= one.offsets.upperBound)
                    }
                }
            }
            try await calls.waitForAll()
        }
    }

    @Test("housekeeping compacts: of each key the newest stays, and is found")
    func compaction() throws {
        let store = try open()
        var settings = TopicSettings.compacted
        settings.segmentBytes = 4096
        let topic = try store.createTopic("t", settings: settings)
        for round in 0..<100 {
            try topic.append(
                (0..<5).map { NewRecord(RecordBytes("\(round)"), key: RecordBytes("\($0)")) })
        }
        #expect(try topic.newestValue(forKey: "3") == "99")
        try store.runHousekeeping()
        let left = try topic.values
        #expect(left.count < 250 && left.suffix(5) == ["99", "99", "99", "99", "99"])
        for key in 0..<5 { #expect(try topic.newestValue(forKey: RecordBytes("\(key)")) == "99") }
        #expect(try topic.partition(0).endOffset == 500)
    }

    @Test("a key's newest value is found although compaction overtakes the search")
    func compactionDuringSearch() throws {
        let store = try open()
        var settings = TopicSettings.compacted
        settings.segmentBytes = StoreLog.chunkBytes + 4096
        let topic = try store.createTopic("t", settings: settings)
        // It fills a chunk, so the search does not read on into newer records.
        let large = RecordBytes([UInt8](repeating: 0x78, count: StoreLog.chunkBytes))
        try topic.append(large, key: "tea")
        let (log, faults) = (try topic.partition(0).core.log, scene.faults)
        faults.plan.withLock {
            $0.onRead = {
                // The search has found the segment, and reads it without the log's lock.
                guard onAnotherThread({ log.state.isFree }) else {
                    return
                }
                faults.plan.withLock { $0.onRead = nil }
                #expect(throws: Never.self) {
                    try topic.append("new", key: "tea")
                    try topic.append(large, key: "other")
                    try store.runHousekeeping()
                }
            }
        }
        #expect(try topic.newestValue(forKey: "tea") == "new")
        #expect(try topic.values.count == 2, "the old value was compacted away")
    }

    @Test("the cursors' log is compacted too, and keeps every position")
    func cursorLog() throws {
        let reopened: LogStore
        do {
            let store = try open()
            let topic = try store.createTopic("t", partitions: 2)
            for partition in topic.partitions {
                try partition.append((0..<300).map { NewRecord(RecordBytes("\($0)")) })
            }
            // Small segments, so that there is something to clean.
            let cursor = try store.cursor(named: "c")
            try cursor.commit(1, in: topic.partition(0))
            var settings = CursorTable.settings
            settings.segmentBytes = 2048
            try store.topic(CursorTable.topicName).update(settings)
            for offset in 2...Int64(200) { try cursor.commit(offset, in: topic.partition(1)) }
            try store.runHousekeeping()
            var records = try store.topic(CursorTable.topicName).reader()
            #expect(try records.values().count < 150)
            try store.close()
            reopened = try open()
        }
        let topic = try reopened.topic("t")
        let cursor = try reopened.cursor(named: "c")
        #expect(try cursor.position(of: topic.partition(0)) == 1)
        #expect(try cursor.position(of: topic.partition(1)) == 200)
    }

    @Test("records go on in the leader epoch of a log that a broker has written")
    func leaderEpoch() throws {
        do {
            let (directory, log) = try scene.create()
            try log.append("a broker's", epoch: 5)
            try directory.close()
        }
        do {
            let store = try open()
            try store.topic("t").append("ours")
            try store.close()
        }
        let (directory, log) = try scene.reopen()
        #expect(try log.leaderEpoch(of: Offset(1)) == LeaderEpoch(5))
        #expect(try log.endOffset(forEpoch: LeaderEpoch(5))?.endOffset == Offset(2))
        try directory.close()
    }
}
