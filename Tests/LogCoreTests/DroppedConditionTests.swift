import LogCore
import Testing

@Suite("No condition or commit is dropped in silence")
struct DroppedConditionTests {
    private let rig = StoreRig()

    @Test("a transaction checks each expectedEndOffset of a partition")
    func twoExpectedEnds() throws {
        let topic = try rig.open().createTopic("t")
        let partition = try topic.partition(0)
        let error = storeError {
            try topic.store.transaction { transaction in
                try transaction.append("a", to: partition, expectedEndOffset: 0)
                try partition.append("another writer")
                try transaction.append("b", to: partition, expectedEndOffset: 1)
            }
        }
        #expect(error == .unexpectedEndOffset(expected: 0, actual: 1))
        try topic.store.transaction { transaction in
            try transaction.append("c", to: partition, expectedEndOffset: 1)
            try transaction.append("d", to: partition, expectedEndOffset: 1)
        }
        #expect(try topic.values == ["another writer", "c", "d"])
    }

    @Test("a cursor refuses a topic of another store")
    func otherStore() async throws {
        let topic = try await rig.open().createTopic("t")
        try await topic.append("a")
        let (other, partition) = (try StoreRig().open(), try topic.partition(0))
        let cursor = try other.cursor(named: "c")
        let refusal = LogStoreError.unknownTopic("t")
        await #expect(throws: refusal) { try await cursor.commit(1, in: partition) }
        await #expect(throws: refusal) { try await cursor.reset(to: .latest, in: topic) }
        await #expect(throws: refusal) { try await cursor.lag(in: topic) }
        await #expect(throws: refusal) { try await topic.records(cursor).gather() }
        #expect(try await other.cursorNames() == [])
    }

    @Test("ifUnchanged refuses a key that has left its records in another partition")
    func movedKey() throws {
        var topic = try rig.open().createTopic("t")
        let keys = (0..<8).map { RecordBytes("key \($0)") }
        for key in keys { try topic.append("opened", ifUnchanged: KeyVersion(key: key)) }
        try topic.addPartitions(upTo: 2)
        try topic.update { $0.segmentBytes = 4096 }
        try topic.store.close()
        topic = try rig.open().topic("t")
        let moved = try #require(try keys.first { try topic.partition(forKey: $0).index == 1 })
        let stayed = try #require(try keys.first { try topic.partition(forKey: $0).index == 0 })
        let version = KeyVersion(key: moved)
        let refusals = [
            storeError { try topic.append("again", ifUnchanged: version) },
            storeError {
                try topic.store.transaction {
                    try $0.append("again", to: topic, ifUnchanged: version)
                }
            },
        ]
        #expect(refusals.allSatisfy { $0?.description.contains("movingKeys") == true })
        #expect(try topic.values.count == 8)
        try topic.append("next", ifUnchanged: topic.history(forKey: stayed).version)
        for key in keys { try topic.append("opened", ifUnchanged: KeyVersion(key: "new \(key)")) }
        try topic.addPartitions(upTo: 2, movingKeys: true)
        try topic.append("accepted", ifUnchanged: version)
    }
}
