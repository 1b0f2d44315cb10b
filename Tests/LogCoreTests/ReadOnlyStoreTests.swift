import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

extension ReadOnlyReader {
    /// The values that are there now.
    fileprivate mutating func drain() throws -> [String] {
        var values: [String] = []
        while let record = try next() { values.append(record.value?.string ?? "-") }
        return values
    }
}

@Suite("Reading a store that another process has open")
struct ReadOnlyStoreTests {
    private let scene: Scene
    private let files = PosixFileSystem()

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    private func readOnly(_ name: String = "t") throws -> ReadOnlyTopic {
        var options = ReadOnlyStore.Options()
        options.pollInterval = .zero
        return try ReadOnlyStore.open(scene.path, options: options).topic(name)
    }

    private func read(from position: ReadPosition = .earliest) throws -> [String] {
        var reader = try readOnly().reader(from: position)
        return try reader.drain()
    }

    /// Appends records of 300 bytes, whose values and timestamps are their numbers.
    private func fill(_ topic: Topic, _ numbers: Range<Int>) throws {
        let padding = LogHeader("padding", RecordBytes(String(repeating: "x", count: 220)))
        for number in numbers {
            try topic.append(
                "\(number)", key: "\(number % 3)", headers: [padding], timestamp: Int64(number))
        }
    }

    private func texts(_ numbers: Range<Int>) -> [String] { numbers.map { "\($0)" } }

    private func segment(of partition: String) throws -> any File {
        try files.open("\(scene.path)/\(partition)/00000000000000000000.log", .readWrite)
    }

    @Test("it reads what is there, then what is added, across segments and restarts")
    func follows() throws {
        var store = try open()
        try fill(store.createTopic("t", settings: TopicSettings().withSmallSegments), 0..<10)
        var reader = try readOnly().reader()
        #expect(try reader.drain() == texts(0..<10))
        for number in 10..<20 {
            try fill(store.topic("t"), number..<number + 1)
            #expect(try reader.drain() == ["\(number)"])
        }
        try store.close()
        #expect(try reader.drain() == [])
        store = try open()
        try fill(store.topic("t"), 20..<30)
        #expect(try reader.drain() == texts(20..<30))
    }

    @Test("it starts at an offset, a time or the end", arguments: [1024, 20_000, 1 << 20])
    func positions(segmentBytes: Int) throws {
        var settings = TopicSettings()
        settings.segmentBytes = segmentBytes
        let store = try open()
        let topic = try store.createTopic("t", settings: settings)
        try fill(topic, 0..<100)
        try topic.partition(0).deleteRecords(before: 5)
        try store.close()
        for start in [5, 6, 41, 70, 99, 100] {
            #expect(try read(from: .offset(Int64(start))) == texts(start..<100))
            #expect(try read(from: .time(Int64(start))) == texts(start..<100))
        }
        #expect(try read() == texts(5..<100) && read(from: .time(0)) == texts(5..<100))
        for offset: Int64 in [.min, -1, 4, 101, .max] {
            let expected = LogStoreError.offsetOutOfRange(requested: offset, start: 5, end: 100)
            #expect(storeError { _ = try read(from: .offset(offset)) } == expected)
        }
        #expect(try readOnly().partition(0).offsets() == 5..<100)
        var latest = try readOnly().reader(from: .latest)
        var resumed = try readOnly().reader(resumingAt: [0: 98])
        try fill(open().topic("t"), 100..<101)
        #expect(try latest.drain() == ["100"] && resumed.drain() == texts(98..<101))
    }

    @Test("it reads large and compressed batches")
    func largeBatches() throws {
        let store = try open()
        let topic = try store.createTopic("t")
        let large = String(repeating: "x", count: 300_000)
        try topic.append([NewRecord(RecordBytes(large)), NewRecord("a")])
        var settings = topic.settings
        settings.compression = .zstd
        try topic.update(settings)
        try topic.append([NewRecord("b"), NewRecord(RecordBytes(large))])
        #expect(try read() == [large, "a", "b", large])
        #expect(try read(from: .offset(1)) == ["a", "b", large])
    }

    @Test("it goes on through compaction, and reports what retention took")
    func housekeeping() throws {
        let store = try open()
        let topic = try store.createTopic("t", settings: TopicSettings.compacted.withSmallSegments)
        try fill(topic, 0..<2)
        var reader = try readOnly().reader()
        #expect(try reader.drain() == texts(0..<2))
        try fill(topic, 2..<30)
        try store.runHousekeeping()
        let kept = try #require(try contents(of: store)["t-0"])
        #expect(try kept.count < 10 && reader.drain() == kept)
        var unstarted = try readOnly().reader()
        try fill(topic, 30..<60)
        try topic.partition(0).deleteRecords(before: 50)
        try store.runHousekeeping()
        #expect(
            storeError { _ = try reader.drain() }
                == .offsetOutOfRange(requested: 30, start: 50, end: 60))
        #expect(try unstarted.drain() == contents(of: store)["t-0"])
    }

    @Test("it waits at a torn end, and reads what the restarted writer puts there")
    func tornEnd() throws {
        try fill(open().createTopic("t"), 0..<3)
        let file = try segment(of: "t-0")
        try file.truncate(to: file.size() - 10)
        var reader = try readOnly().reader()
        #expect(try reader.drain() == texts(0..<2))
        try fill(open().topic("t"), 7..<9)
        #expect(try reader.drain() == texts(7..<9))
    }

    @Test("damage to flushed records is an error, after the records before it")
    func damage() throws {
        scene.directory.expectDamage()
        let store = try open()
        try fill(store.createTopic("t"), 0..<3)
        try store.close()
        let file = try segment(of: "t-0")
        try file.write(Bytes("?"), at: file.size() / 2)
        var reader = try readOnly().reader()
        #expect(try reader.next()?.offset == 0)
        guard case .damaged(let path, let position, _) = storeError({ _ = try reader.next() })
        else {
            Issue.record("the damage was passed over")
            return
        }
        #expect(try path == file.path && position == file.size() / 3)
    }

    @Test(
        "a transaction is visible everywhere or nowhere, whichever markers a crash has left",
        arguments: [
            [], ["t-1"], ["t-0", "t-1"], ["__cursors-0", "t-0"], ["__cursors-0", "t-0", "t-1"],
        ])
    func markers(lost: [String]) throws {
        do {
            let store = try open()
            let topic = try store.createTopic("t", partitions: 2)
            try store.transaction { transaction in
                for partition in topic.partitions { try transaction.append("x", to: partition) }
            }
        }
        for file in try lost.map(segment) { try file.truncate(to: file.size() - 78) }
        var reader = try readOnly().reader()
        var snapshot = try readOnly().snapshotReader()
        var latest = try readOnly().reader(from: .latest)
        let seen = try reader.drain()
        #expect(try seen == (lost.count == 3 ? [] : ["x", "x"]) && snapshot.drain() == seen)
        try open().close()
        #expect(try seen + reader.drain() == ["x", "x"] && seen + latest.drain() == ["x", "x"])
    }

    @Test("a transaction is invisible while it is synced, and for good if it is aborted")
    func uncommitted() throws {
        let store = try open()
        let topic = try store.createTopic("t", partitions: 2)
        func transact(_ value: RecordBytes) throws {
            try store.transaction { transaction in
                for partition in topic.partitions { try transaction.append(value, to: partition) }
            }
        }
        try transact("first")
        let seen = Mutex<Set<[String]>>([])
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { _ in
                let values = (try? read()) ?? []
                seen.withLock { _ = $0.insert(values) }
            }
        }
        try transact("second")
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        #expect(seen.withLock { $0 } == [["first", "first"]])
        var reader = try readOnly().reader(from: .latest)
        scene.faults.plan.withLock { $0.room = 100 }
        #expect(storeError { try transact("refused") } != nil)
        #expect(try reader.drain() == [])
        scene.faults.plan.withLock { $0.room = nil }
        try transact("third")
        #expect(try reader.drain() == ["third", "third"])
    }

    @Test("of a broker's interleaved transactions it returns the committed ones")
    func brokerTransactions() throws {
        let (directory, log) = try scene.create()
        func write(_ value: String?, by id: Int64, _ end: ControlRecord.TransactionResult = .commit)
            throws
        {
            var builder = RecordBatchBuilder(
                producer: .init(id: ProducerID(id), epoch: ProducerEpoch(0), baseSequence: -1),
                isTransactional: true, isControl: value == nil)
            if let value {
                builder.append(timestamp: scene.now, key: nil, value: Bytes(value))
            } else {
                builder.append(.endTransaction(end, coordinatorEpoch: 0), timestamp: scene.now)
            }
            try log.append(builder.build(), leaderEpoch: .zero, now: scene.now)
        }
        try write("kept", by: 1)
        try write("aborted", by: 2)
        try log.append("plain")
        try write(nil, by: 2, .abort)
        var reader = try readOnly().reader()
        #expect(try reader.drain() == [])
        try write("again", by: 2)
        try write(nil, by: 1)
        #expect(try reader.drain() == ["kept", "plain"])
        try write(nil, by: 2)
        #expect(try reader.drain() == ["again"])
        try directory.close()
    }

    @Test("it sees topics and cursors, and is not misled by a new topic of the same name")
    func topics() throws {
        #expect(storeError { _ = try ReadOnlyStore.open(scene.path) } != nil)
        #expect(try files.attributes(scene.path) == nil)
        let store = try open()
        #expect(storeError { _ = try readOnly() } == .unknownTopic("t"))
        let topic = try store.createTopic("t")
        try store.createTopic("u", partitions: 3)
        try fill(topic, 0..<2)
        let old = try readOnly()
        #expect(try old.partition(0).position(ofCursor: "c") == nil)
        try store.cursor(named: "c").commit(1, in: topic.partition(0))
        #expect(try old.partition(0).position(ofCursor: "c") == 1)
        #expect(storeError { _ = try old.partition(0).position(ofCursor: "") } != nil)
        #expect(storeError { _ = try old.partition(1) } != nil)
        #expect(try old.store.topics().map { "\($0.name) \($0.partitionCount)" } == ["t 1", "u 3"])
        var reader = old.reader()
        #expect(try reader.drain() == texts(0..<2))
        try store.deleteTopic("t")
        #expect(storeError { _ = try reader.drain() } == .unknownTopic("t"))
        try fill(store.createTopic("t"), 0..<5)
        #expect(storeError { _ = try reader.drain() } == .unknownTopic("t"))
        #expect(try read() == texts(0..<5))
    }

    @Test("it includes partitions that are added later, from their start")
    func addedPartitions() throws {
        let topic = try open().createTopic("t")
        var reader = try readOnly().reader(from: .latest)
        try topic.addPartitions(upTo: 3)
        for index in 1..<3 { try topic.partition(index).append("\(index)") }
        #expect(try reader.drain().sorted() == ["1", "2"])
    }

    @Test("beside a thread that commits and compacts, it misses no record that is kept")
    func besideThread() async throws {
        let store = try open()
        let settings = TopicSettings.compacted.withSmallSegments
        let topic = try await store.createTopic("t", partitions: 2, settings: settings)
        let stream = try readOnly().follow(from: .earliest)
        let follower = Task {
            var kept: [[String]] = [[], []]
            for try await record in stream where record.key != "replaced" {
                kept[record.partition].append(record.key?.string ?? "")
                if kept.allSatisfy({ $0.last == "99" }) { break }
            }
            return kept
        }
        defer { follower.cancel() }
        try await DiskQueue(width: 1).run {
            for number in 0..<100 {
                let records = [NewRecord("x", key: "replaced"), NewRecord("x", key: "\(number)")]
                try store.transaction { transaction in
                    for partition in topic.partitions {
                        try transaction.append(records, to: partition)
                    }
                }
                if number % 10 == 0 { try store.runHousekeeping() }
            }
        }
        #expect(try await follower.value == [texts(0..<100), texts(0..<100)])
    }

    @Test("records ends at the end it started with; follow waits until it is cancelled")
    func streams() async throws {
        let store = try open()
        let topic = try await store.createTopic("t")
        try fill(topic, 0..<2)
        var offsets: [Int64] = []
        for try await record in try readOnly().records() {
            offsets.append(record.offset)
            try fill(topic, 0..<1)
        }
        #expect(offsets == [0, 1])
        let stream = try readOnly().follow()
        let first = Task { try await stream.first { _ in true } }
        try fill(topic, 7..<8)
        #expect(try await first.value?.value == "7")
        let endless = Task { try await stream.reduce(0) { count, _ in count + 1 } }
        endless.cancel()
        #expect(try await endless.value <= 1)
    }
}
