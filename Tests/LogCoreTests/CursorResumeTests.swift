import ApusLogEngine
import ApusPrimitives
import LogCore
import Testing

@Suite("Readers go on where they stopped")
struct CursorResumeTests {
    private let rig = StoreRig()

    private func values(_ cursor: String, _ store: LogStore, at position: ReadPosition = .earliest)
        async throws -> [RecordBytes?]
    {
        try await store.topic("t").records(store.cursor(named: cursor), startingAt: position)
            .gather().map(\.value)
    }

    @Test("in the compacted tail of a batch", arguments: [2, 1000])
    func compactedTail(count: Int) throws {
        let store = try rig.open()
        let topic = try store.createTopic("t", settings: .compacted)
        try topic.update { ($0.segmentAge, $0.compaction.dirtyRatio) = (.seconds(1), 0) }
        let (value, kept) = (RecordBytes(String(repeating: "x", count: 500)), count * 9 / 10)
        try topic.append((0..<count).map { NewRecord(value, key: "k\($0)") })
        try topic.append((kept..<count).map { NewRecord("new", key: "k\($0)") })
        rig.clock.advance(by: 2000)
        try store.runHousekeeping()
        let (cursor, partition) = (try store.cursor(named: "c"), try topic.partition(0))
        try cursor.commit(Int64(kept), in: partition)
        #expect(try cursor.lag(in: topic) == 2 * (count - kept))
        var reader = partition.reader(from: .offset(Int64(kept)))
        #expect(try reader.values() == Array(repeating: "new", count: count - kept))
    }

    @Test(
        "in partitions that had delivered nothing, or were added later",
        arguments: [ReadPosition.latest, .time(1_700_000_000_001)])
    func quietPartitions(start: ReadPosition) async throws {
        var store = try rig.open()
        let topic = try await store.createTopic("t", partitions: 2)
        try await topic.partition(1).append("before the start")
        #expect(try await values("c", store, at: start) == [])
        try await topic.addPartitions(upTo: 3)
        for partition in topic.partitions { try await partition.append("\(partition.index)") }
        try await store.close()
        store = try rig.open()
        #expect(try await values("c", store, at: start) == ["0", "1", "2"])
        try await store.cursor(named: "c").delete()
        #expect(try await values("c", store, at: start) == [])
    }

    @Test("in a broker, which adopts a start at the end as ordinary positions")
    func adoptedStart() async throws {
        let store = try rig.open()
        try await store.createTopic("t", partitions: 2).partition(1).append("before the start")
        #expect(try await values("c", store, at: .latest) == [])
        try await store.close()
        let directory = try LogDirectory.open(StoreRig.path, world: rig.world)
        let positions = try StoredCursors(in: directory, newTo: "cluster")?.positions
        #expect(positions?.map { "\($0.partition) \($0.offset)" } == ["t-0 0", "t-1 1"])
    }

    /// A topic with a transaction of one record, at offset 0, and its marker.
    private func withTransaction() throws -> Topic {
        let topic = try rig.open().createTopic("t")
        try topic.update { $0.retention = .seconds(1) }
        try topic.store.transaction { try $0.append("one", to: topic) }
        return topic
    }

    private func expire(_ topic: Topic) throws {
        rig.clock.advance(by: 2000)
        try topic.store.runHousekeeping()
        #expect(try topic.partition(0).startOffset == 2)
    }

    @Test("at a marker that retention has deleted")
    func deletedMarker() async throws {
        let topic = try withTransaction()
        let partition = try topic.partition(0)
        try await topic.store.cursor(named: "done").commit(1, in: partition)
        try await topic.store.cursor(named: "slow").commit(0, in: partition)
        var reader = partition.reader(from: .offset(1))
        var second = try await rig.openReadOnly().topic("t").reader(resumingAt: [0: 1])
        try expire(topic)
        try await topic.store.cursor(named: "late").commit(1, in: partition)
        try await topic.append("two")
        #expect(try reader.values() == ["two"])
        #expect(try second.next()?.value == "two")
        let store = try rig.open()
        for name in ["done", "late"] { #expect(try await values(name, store) == ["two"]) }
        await #expect(throws: LogStoreError.offsetOutOfRange(requested: 0, start: 2, end: 3)) {
            try await values("slow", store)
        }
    }

    @Test("at a marker that retention deleted while another program had the directory")
    func storedAtDeletedMarker() async throws {
        let topic = try withTransaction()
        try await topic.store.cursor(named: "done").commit(1, in: topic.partition(0))
        try await topic.store.transaction { try $0.append("two", to: topic) }
        try await topic.store.cursor(named: "slow").commit(0, in: topic.partition(0))
        try await topic.store.close()
        let directory = try LogDirectory.open(StoreRig.path, world: rig.world)
        try directory.log(TopicPartition(topic: "t", partition: PartitionIndex(0)))?
            .advanceLogStart(to: Offset(2))
        try directory.close()
        let store = try rig.open()
        #expect(try await values("done", store) == ["two"])
        await #expect(throws: LogStoreError.self) { try await values("slow", store) }
    }
}
