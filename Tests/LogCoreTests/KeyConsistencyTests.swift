import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Reading by key during compaction, on a full disk and after keys have moved")
struct KeyConsistencyTests {
    private let scene: Scene
    private let store: LogStore

    init() throws {
        scene = try Scene()
        store = try LogStore.open(scene.path, world: scene.world)
    }

    private func topic(partitions: Int = 1) throws -> Topic {
        try store.createTopic(
            "t", partitions: partitions, settings: TopicSettings.compacted.withSmallSegments)
    }

    @Test("a key is not lost when compaction overtakes the index", arguments: [false, true])
    func compactionDuringCatchUp(wantsHistory: Bool) throws {
        let partition = try topic().partition(0)
        try partition.fill(200)
        try partition.append("old", key: "tea")
        let (faults, core) = (scene.faults, partition.core)
        faults.plan.withLock { [store] plan in
            plan.onRead = {
                guard onAnotherThread({ core.log.state.isFree }) else { return }
                faults.plan.withLock { $0.onRead = nil }
                #expect(throws: Never.self) {
                    try partition.append("new", key: "tea")
                    try partition.fill(200, label: "w")
                    try store.applyRetention()
                    store.compactor.run()
                }
            }
        }
        // The topic's own setting is off, so that the appends above do not wait for the index.
        let found =
            try wantsHistory
            ? core.history(of: "tea", from: 0, maxRecords: .max, isIndexed: true).records.last
            : core.newestRecord(of: "tea", isIndexed: true)
        #expect(found?.value == "new")
    }

    @Test("a commit whose marker does not fit is never shown in part", arguments: 0..<4)
    func owedMarker(firstCall: Int) throws {
        let topic = try topic(partitions: 2)
        let second = try topic.partition(1)
        func transact(_ value: RecordBytes) throws {
            try store.transaction { transaction in
                try transaction.append(value, key: "a", to: topic.partition(0))
                try transaction.append(value, key: "b", to: second)
            }
        }
        // The journal grows here, so that the transactions below write equally much.
        let other = try store.createTopic("u", partitions: 2)
        for _ in 0..<5 {
            try store.transaction { transaction in
                for index in 0..<2 { try transaction.append("x", to: other.partition(index)) }
            }
        }
        try transact("0")
        scene.faults.plan.withLock { $0.room = 100_000 }
        try transact("1")
        let stale = try second.history(forKey: "b").version
        // The last marker is the last write.
        scene.faults.plan.withLock { $0.room = 100_000 - ($0.room ?? 0) - 1 }
        try transact("2")
        try #require(try second.core.stableEnd < second.endOffset)
        let calls: [() throws -> Bool] = [
            { try topic.table().snapshot == ["a": "2", "b": "2"] },
            { try second.history(forKey: "b").records.count == 3 },
            { try second.newestValue(forKey: "b") == "2" },
            {
                do {
                    try second.append([], ifUnchanged: stale)
                    return false
                } catch LogStoreError.unexpectedEndOffset {
                    return true
                }
            },
        ]
        #expect(try topic.partition(0).newestValue(forKey: "a") == "2")
        let error = storeError { _ = try calls[firstCall]() }
        #expect(error?.description.hasPrefix("no space") == true)
        scene.faults.plan.withLock { $0.room = nil }
        #expect(try calls[firstCall]())
    }

    @Test("a table that reads a partition again keeps what moved keys have become")
    func movedKeys() throws {
        let topic = try topic()
        let keys = (0..<20).map { RecordBytes("key-\($0)") }
        for key in keys { try topic.append("old", key: key) }
        let table = try topic.table()
        try topic.addPartitions(upTo: 2, movingKeys: true)
        for (number, key) in keys.enumerated() {
            try topic.append(number < 10 ? "new" : nil, key: key)
        }
        try table.refresh()
        try topic.partition(0).fill(300)
        try store.runHousekeeping()
        scene.clock.advance(by: 2 * 86_400_000)
        try table.refresh()
        #expect(keys.map { table[$0] } == (0..<20).map { $0 < 10 ? "new" : nil })
    }
}
