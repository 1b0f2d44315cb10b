import ApusLogEngine
import ApusLogShapes
import ApusPrimitives
import ApusTestSupport
import Dispatch
import Testing

@testable import LogCore

@Suite("A store whose disk has no byte free")
struct FullStoreTests {
    private var rig = StoreRig()
    private let value = RecordBytes(String(repeating: "x", count: 900))

    /// A topic of 20 records on a full disk.
    private func filled(_ change: (inout TopicSettings) -> Void = { _ in }) throws -> Topic {
        var settings = TopicSettings()
        change(&settings)
        let topic = try rig.open().createTopic("t", settings: settings)
        for _ in 0..<20 { try topic.append(value) }
        rig.disk.fill()
        #expect(storeError { try topic.append(value) }?.isStorageFull == true)
        return topic
    }

    @Test(
        "a broker's retention by time deletes everything that has expired", arguments: [200, 9000])
    func retentionByTime(segmentBytes: Int) throws {
        var configuration = LogConfiguration()
        (configuration.segmentBytes, configuration.retentionMilliseconds) = (segmentBytes, 1000)
        func open() throws -> LogDirectory {
            try LogDirectory.open(
                StoreRig.path, world: rig.world, configuration: { _ in configuration })
        }
        let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))
        let directory = try open()
        let log = try directory.createLog(
            partition, topicID: TopicID(high: 1, low: 2), configuration: configuration)
        for sequence in 0..<Int32(10) { try log.append(1, from: sequence) }
        rig.disk.fill()
        rig.clock.advance(by: 2000)
        #expect(directory.housekeeping(now: rig.clock.wall()) == [partition])
        #expect(try log.logStartOffset == Offset(10))
        try log.append("there is room again")
        rig.disk.makeRoom()
        let recovered = try #require(try open().log(partition))
        #expect(try recovered.values() == ["there is room again"])
        #expect(try recovered.producerStates.map(\.lastSequence) == [9])
    }

    @Test("lowering retentionBytes makes room")
    func retentionBySize() throws {
        let topic = try filled { $0.segmentBytes = 2048 }
        try topic.update { $0.retentionBytes = 4096 }
        try topic.store.runHousekeeping()
        #expect(try topic.append(value).offset == 20)
    }

    @Test("deleting all records makes room, although their segment is not closed")
    func deleteRecords() throws {
        let topic = try filled()
        try topic.partition(0).deleteRecords(before: 20)
        try topic.store.runHousekeeping()
        #expect(try topic.append(value).offset == 20)
    }

    @Test("an outbox drains")
    func outbox() throws {
        let topic = try filled { ($0.deletesAfterCursors, $0.segmentBytes) = (["c"], 2048) }
        try topic.store.cursor(named: "c").commit(15, in: topic.partition(0))
        try topic.store.runHousekeeping()
        #expect(try topic.append(value).offset == 20)
    }

    @Test("an outbox that transactions have filled drains from its active segment")
    func transactionalOutbox() throws {
        var settings = TopicSettings()
        settings.deletesAfterCursors = ["c"]
        let store = try rig.open()
        let topic = try store.createTopic("t", settings: settings)
        for _ in 0..<20 { try store.transaction { try $0.append(value, to: topic) } }
        rig.disk.fill()
        #expect(storeError { try topic.append(value) }?.isStorageFull == true)
        // After the last record, at its marker.
        try store.cursor(named: "c").commit(39, in: topic.partition(0))
        try store.runHousekeeping()
        #expect(try topic.append(value).offset == 40)
    }

    @Test("deleting all records of a compacted topic frees its active segment")
    func compacted() throws {
        var settings = TopicSettings()
        settings.cleanup = .compact
        let topic = try rig.open().createTopic("t", settings: settings)
        for _ in 0..<20 { try topic.append(value, key: "k") }
        rig.disk.fill()
        #expect(storeError { try topic.append(value, key: "k") }?.isStorageFull == true)
        try topic.partition(0).deleteRecords(before: 20)
        try topic.store.runHousekeeping()
        #expect(try topic.append(value, key: "k").offset == 20)
    }

    @Test("after a kill it opens, is backed up, and deleting a topic makes room at once")
    func restart() throws {
        _ = try filled { $0.segmentBytes = 2048 }
        let store = try rig.open()
        try store.backup(to: StoreRig.backupPath)
        try store.deleteTopic("t")
        try store.createTopic("u").append(value)
        #expect(try rig.open(StoreRig.backupPath).topic("t").values.count == 20)
    }

    @Test("it is closed cleanly")
    func closing() throws {
        try filled().store.close()
        #expect(try rig.open().recovery.wasClosedCleanly)
    }

    @Test("stores on disk and in memory keep a reserve without being asked")
    func defaultReserve() throws {
        let directory = try TemporaryDirectory()
        try LogStore.open(directory.path).close()
        #expect(
            try PosixFileSystem().attributes(directory.path + "/apus-reserve")?.size == 256 << 10)

        let store = try LogStore.inMemory(capacity: 50_000)
        let topic = try store.createTopic("t")
        for filler in [value, "x"] { while (try? topic.append(filler)) != nil {} }
        try store.deleteTopic("t")
        #expect(try store.createTopic("t").append(value).offset == 0)
    }

    @Test(
        "a cursor can be committed for each record, which leaves enough of the reserve to delete a topic",
        arguments: [false, true])
    func reserveIsShared(inTransactions: Bool) throws {
        let topic = try rig.open().createTopic("t")
        try topic.append((0..<1000).map { _ in NewRecord("x") }, durability: .synced)
        let (store, partition) = (topic.store, try topic.partition(0))
        let cursor = try store.cursor(named: "c")
        // Their markers alone are larger than the reserve.
        let first = try partition.read(from: .earliest, maxRecords: 500)
        for record in first {
            try store.transaction { try $0.commit(cursor, after: [record], in: topic) }
        }
        let beside = try rig.openReadOnly().topic("t").partition(0)
        #expect(try beside.position(ofCursor: "c") == 500)
        rig.disk.fill()
        for record in try partition.read(from: .offset(500)) {
            if inTransactions {
                try store.transaction { try $0.commit(cursor, after: [record], in: topic) }
            } else {
                try cursor.commit(after: [record], in: topic)
            }
        }
        #expect(try beside.position(ofCursor: "c") == 1000)
        let reopened = try rig.killed().open()
        #expect(
            try reopened.cursor(named: "c").position(of: reopened.topic("t").partition(0)) == 1000)
        // The markers have left some room.
        rig.disk.fill()
        try store.deleteTopic("t")
    }

    @Test("a commit is tried again if another thread has made room, although nothing is rewritten")
    mutating func commitAfterRoom() throws {
        // Without a reserve, the cursors' log is never rewritten.
        rig.reserveBytes = 0
        let topic = try rig.open().createTopic("t")
        try topic.append([NewRecord("a"), NewRecord("b")], durability: .synced)
        let (store, partition, disk) = (topic.store, try topic.partition(0), rig.disk)
        let cursor = try store.cursor(named: "c")
        try cursor.commit(1, in: partition)
        disk.fill()
        let committer = try store.retention.withLock { _ in
            let thread = try PosixThread(name: "committer") { try? cursor.commit(2, in: partition) }
            try eventually { store.directory.isFull }
            disk.makeRoom()
            return thread
        }
        committer.join()
        #expect(try cursor.position(of: partition) == 2)
    }

    @Test("appends never get the space that the reserve has lent")
    func lentSpace() throws {
        let topic = try filled()
        var errors: [LogStoreError?] = []
        try topic.store.reserve.spend(.all) { () throws(LogStoreError) in
            errors.append(storeError { try topic.append(value) })
            errors.append(
                storeError { try topic.store.transaction { try $0.append(value, to: topic) } })
            if errors.count < 6 { throw .storageFull(path: "") }
        }
        #expect(errors.allSatisfy { $0?.isStorageFull == true })
        rig.disk.makeRoom()
        #expect(try topic.append(value).offset == 20)
    }

    @Test("a record that takes the last room is synced all the same")
    mutating func lastRoom() throws {
        rig.reserveBytes = 0
        let topic = try rig.open().createTopic("t")
        rig.disk.fill(afterWrites: 1)
        #expect(try topic.append("once", durability: .synced).offset == 0)
        #expect(rig.disk.hasFilled)
        #expect(try topic.values == ["once"])
    }

    @Test(
        "an append to several partitions that does not fit writes to none, also beside others",
        arguments: 0..<4, [1, 3])
    func spanning(step: Int, threads: Int) throws {
        let store = try LogStore.inMemory(capacity: (2 << 20) + step * 137_000)
        let topic = try store.createTopic("t", partitions: 4)
        let large = RecordBytes(String(repeating: "x", count: 100_000))
        let records = (0..<4).map { NewRecord(large, timestamp: $0) }
        DispatchQueue.concurrentPerform(iterations: threads) { _ in
            let error = storeError {
                while true { try topic.append(records) { record, _ in Int(record.timestamp ?? 0) } }
            }
            #expect(error?.isStorageFull == true)
        }
        let ends = try topic.partitions.map { try $0.endOffset }
        #expect(Set(ends).count == 1 && ends[0] >= 4 && store.directory.isFull)
    }

    @Test("an append whose room is taken after its first partition is finished from the reserve")
    func overtaken() throws {
        let topic = try rig.open().createTopic("t", partitions: 2)
        let records = [NewRecord(value, key: "k"), NewRecord(value)]
        func append() throws {
            try topic.append(records) { record, _ in record.key == nil ? 1 : 0 }
        }
        rig.disk.fill(afterWrites: 1)
        try append()
        #expect(storeError(append)?.isStorageFull == true)
        rig.disk.makeRoom()
        try append()
        #expect(try topic.partitions.map { try $0.endOffset } == [2, 2])
    }

    @Test("a bad record for one partition keeps an append out of all partitions")
    func badRecord() throws {
        let topic = try rig.open().createTopic("t", partitions: 2, settings: .compacted)
        let records = [NewRecord("good", key: "k"), NewRecord("without a key")]
        let error = storeError {
            try topic.append(records) { record, _ in record.key == nil ? 1 : 0 }
        }
        #expect(error == .keyRequired(topic: "t"))
        #expect(try topic.values == [])
    }
}

extension LogStoreError {
    fileprivate var isStorageFull: Bool { if case .storageFull = self { true } else { false } }
}
