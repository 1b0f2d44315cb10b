import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("A table of a topic's newest values")
struct TopicTableTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func topic(partitions: Int = 1) throws -> Topic {
        var settings = TopicSettings.compacted
        settings.segmentBytes = 2048
        return try LogStore.open(scene.path, world: scene.world)
            .createTopic("t", partitions: partitions, settings: settings)
    }

    @Test("it has the newest values, and moves on only when it is refreshed")
    func refresh() throws {
        let topic = try topic(partitions: 3)
        try topic.append(["a", "b", "c", "d"].map { NewRecord("old", key: $0) })
        try topic.append([NewRecord("new", key: "a"), NewRecord(nil, key: "b")])
        try topic.partition(forKey: "c").appendUncommitted(NewRecord("aborted", key: "c"))
        let table = try topic.table()
        let first = table.snapshot
        #expect(first == ["a": "new", "c": "old", "d": "old"] && table.count == 3)
        try topic.append([
            NewRecord(nil, key: "a"), NewRecord("back", key: "b"), NewRecord("old", key: "c"),
            NewRecord(nil, key: "never"),
        ])
        #expect(table["a"] == "new")
        #expect(try table.refresh() == ["a": nil, "b": "back"])
        #expect(table.snapshot == ["b": "back", "c": "old", "d": "old"] && first["a"] == "new")
        #expect(try table.refresh().isEmpty)
        try topic.store.deleteTopic("t")
        #expect(storeError { try table.refresh() } == .unknownTopic("t"))
        #expect(table.count == 3)
    }

    @Test("it reads partitions that are added, and keys that have moved have their new values")
    func addedPartitions() throws {
        let topic = try topic(partitions: 3)
        let keys = (0..<30).map { RecordBytes("key-\($0)") }
        try topic.append(keys.map { NewRecord("old", key: $0) })
        let table = try topic.table()
        try topic.addPartitions(upTo: 4, movingKeys: true)
        try topic.append(keys.map { NewRecord("new", key: $0) })
        #expect(try table.refresh().count == 30 && Set(table.snapshot.values) == ["new"])
        #expect(try topic.table().snapshot == table.snapshot)
    }

    @Test("keys whose records were deleted leave it")
    func retention() throws {
        let topic = try topic()
        try topic.append(["a", "b"].map { NewRecord("1", key: $0) })
        let table = try topic.table()
        try topic.partition(0).deleteRecords(before: 1)
        #expect(try table.refresh() == ["a": nil])
        try topic.append(["c", "d"].map { NewRecord("1", key: $0) })
        try topic.partition(0).deleteRecords(before: 3)
        #expect(try table.refresh() == ["b": nil, "d": "1"])
    }

    @Test("a deletion is noticed although compaction has removed its record")
    func lostTombstone() throws {
        let topic = try topic()
        try topic.append(["gone", "kept"].map { NewRecord("1", key: $0) })
        let table = try topic.table()
        try topic.append(nil, key: "gone")
        for _ in 0..<2 {
            try topic.partition(0).fill(300)
            try topic.store.runHousekeeping()
            scene.clock.advance(by: 2 * 86_400_000)
        }
        #expect(try !topic.partition(0).allRecords.contains { $0.key == "gone" })
        let changes = try table.refresh()
        #expect(changes["gone"] == .some(nil) && changes["kept"] == nil)
        #expect(try table.snapshot == topic.table().snapshot)
    }

    @Test("a key is not lost when compaction overtakes the loading")
    func compactionDuringLoad() throws {
        let topic = try topic()
        let partition = try topic.partition(0)
        try partition.fill(200)
        try topic.append("old", key: "tea")
        let (faults, log) = (scene.faults, partition.core.log)
        faults.plan.withLock { plan in
            plan.onRead = {
                guard onAnotherThread({ log.state.isFree }) else { return }
                faults.plan.withLock { $0.onRead = nil }
                #expect(throws: Never.self) {
                    try topic.append("new", key: "tea")
                    try partition.fill(200, label: "w")
                    try topic.store.runHousekeeping()
                }
            }
        }
        #expect(try topic.table()["tea"] == "new")
    }

    @Test("a table that follows shows whole transactions, and ends with the store")
    func follow() async throws {
        let topic = try topic(partitions: 4)
        let keys: [RecordBytes] = ["a", "b", "c", "d", "e", "f"]
        let table = try await topic.table()
        let (seen, notify) = AsyncStream.makeStream(of: RecordBytes?.self)
        let following = Task {
            defer { notify.finish() }
            try await table.follow { changes in
                #expect(changes.count == keys.count && Set(table.snapshot.values).count == 1)
                notify.yield(table["a"])
            }
        }
        for round in 1...40 {
            try await topic.store.transaction {
                try $0.append(keys.map { NewRecord("\(round)", key: $0) }, to: topic)
            }
        }
        #expect(await seen.contains("40"))
        try await topic.store.close()
        try await following.value
    }

    @Test("following ends when the store begins to close, while its logs are still open")
    func closing() async throws {
        let topic = try topic()
        let table = try await topic.table()
        topic.core.finish(.closed)
        await #expect(throws: LogStoreError.closed) { try await table.refresh() }
    }

    @Test("following ends when its task is cancelled")
    func cancel() async throws {
        let topic = try topic()
        let table = try await topic.table()
        try await topic.append("1", key: "a")
        try await Task {
            try await table.follow { _ in unsafe withUnsafeCurrentTask { unsafe $0?.cancel() } }
        }.value
        #expect(table["a"] == "1")
    }
}
