import ApusPrimitives
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Adding partitions to a topic of a store")
struct AddPartitionsTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    private func values(_ topic: Topic) throws -> [String] {
        var reader = topic.reader()
        return try reader.values().sorted()
    }

    @Test("every handle sees the new partitions, and they stay")
    func added() throws {
        var store = try open()
        let early = try store.createTopic("t", partitions: 2)
        try early.partition(1).append("old")
        try store.topic("t").addPartitions(upTo: 3)
        try store.topic("t").addPartitions(upTo: 5)
        try early.addPartitions(upTo: 5)
        #expect(early.partitions.map(\.index) == [0, 1, 2, 3, 4])
        let keys = (0..<40).map { RecordBytes("key-\($0)") }
        for key in keys {
            let partition = try early.append(key, key: key).partition
            #expect(partition == Partitioning.partition(of: key, count: 5))
        }
        #expect(try early.append(keys.map { NewRecord($0, key: $0) }).count == 5)
        let beyond = storeError { _ = try early.partition(5) }
        #expect(beyond == .partitionOutOfRange(topic: "t", partition: 5, count: 5))
        let (all, last) = (try values(early), try early.partition(4))
        #expect(all.count == 81)
        try early.update(early.settings)
        try store.close()
        #expect(storeError { try last.append("late") } == .closed)
        store = try open()
        #expect(try store.topic("t").partitionCount == 5)
        #expect(try values(store.topic("t")) == all)
    }

    @Test("readers and streams that began before read the new partitions from their start")
    func readers() async throws {
        let store = try open()
        let topic = try await store.createTopic("t")
        var reader = topic.reader()
        #expect(try reader.next() == nil)
        let (bounded, latest) = (topic.records(), topic.follow())
        var following = topic.follow().makeAsyncIterator()
        try await topic.append("first")
        #expect(try await following.next()?.value == "first")
        let waiting = Task { [following] in
            var following = following
            return [try await following.next()?.value, try await following.next()?.value]
        }
        try await topic.addPartitions(upTo: 2)
        try await topic.partition(1).append("second")
        try await topic.addPartitions(upTo: 3)
        try await topic.partition(2).append("third")
        #expect(try await Set(waiting.value) == ["second", "third"])
        #expect(try reader.values().sorted() == ["first", "second", "third"])
        #expect(try await bounded.reduce(0) { count, _ in count + 1 } == 3)
        let partitions = try await latest.prefix(3).reduce(into: Set<Int>()) {
            $0.insert($1.partition)
        }
        #expect(partitions == [0, 1, 2])
    }

    @Test("a follower of a cursor is woken by each append to a new partition, and commits there")
    func cursor() async throws {
        let store = try open()
        let topic = try await store.createTopic("t")
        let cursor = try store.cursor(named: "c")
        let stream = topic.follow(cursor)
        try await topic.append("0")
        // Each record leads to the next, so the loop ends only if no wake-up is lost.
        try await withThrowingTaskGroup { group in
            for try await record in stream {
                let next = try #require(record.value?.string.flatMap { Int($0) }) + 1
                try await stream.commit()
                if next == 30 { break }
                group.addTask {
                    try await topic.addPartitions(upTo: 1 + next / 5)
                    try await topic.partition(next / 5).append("\(next)")
                }
            }
            try await group.waitForAll()
        }
        #expect(try await cursor.position(of: topic.partition(5)) == 5)
        #expect(try await cursor.lag(in: topic) == 0)
    }

    @Test("what would lose records or keys is refused")
    func refused() throws {
        var store = try open()
        func refusal(_ name: String, _ count: Int) -> String {
            storeError { try store.topic(name).addPartitions(upTo: count) }?.description ?? ""
        }
        let id = try store.createTopic("t", partitions: 2).core.id
        for count in [.min, 0, 1, 100_001, .max] {
            #expect(refusal("t", count).contains("2 to 100000 partitions"))
        }
        var indexed = TopicSettings()
        indexed.indexesKeys = true
        for (name, settings) in [("table", TopicSettings.compacted), ("indexed", indexed)] {
            let topic = try store.createTopic(name, settings: settings)
            #expect(refusal(name, 2).contains("movingKeys"))
            try topic.addPartitions(upTo: 2, movingKeys: true)
            #expect(topic.partitionCount == 2)
        }
        let deleted = try store.topic("table")
        try store.deleteTopic("table")
        #expect(storeError { try deleted.addPartitions(upTo: 3) } == .unknownTopic("table"))
        try store.close()
        try StoredTopic.note(adoptionBy: "c", of: { $0 == id }, in: scene.path, PosixFileSystem())
        store = try open()
        #expect(refusal("t", 3).contains("through the broker"))
    }

    @Test("a crash at any step leaves all of the new partitions or none")
    func crash() throws {
        var counts: Set<Int> = []
        for changes in 0... {
            let name = "t\(changes)"
            var isDone = false
            do {
                let topic = try open().createTopic(name)
                try topic.append("old")
                scene.faults.plan.withLock { $0.changesLeft = changes }
                isDone = (try? topic.addPartitions(upTo: 4)) != nil
            }
            scene.faults.plan.withLock { $0.changesLeft = nil }
            let listed = try StoredTopic.list(in: scene.path, PosixFileSystem())
            let store = try open()
            let topic = try store.topic(name)
            #expect(topic.partitionCount == 4 || (topic.partitionCount == 1 && !isDone))
            #expect(listed.map(\.partitionCount) == [topic.partitionCount], "as a broker sees it")
            #expect(try values(topic) == ["old"])
            try topic.partition(topic.partitionCount - 1).append("new")
            counts.insert(topic.partitionCount)
            try store.deleteTopic(name)
            if isDone { break }
        }
        #expect(counts == [1, 4])
    }

    @Test("a full disk at any step changes nothing, also after a restart")
    func fullDisk() throws {
        let path = "/store"
        var refusals = 0
        for room in stride(from: 0, to: 1000, by: 50) {
            let files = MemoryFileSystem(capacity: 1 << 14, clock: scene.clock)
            let world = World(
                clock: scene.clock, random: PosixRandom(), files: files,
                background: BackgroundThreads(), log: scene.lines)
            var store = try LogStore.open(path, world: world)
            let topic = try store.createTopic("t")
            try files.open("/ballast", .create).truncate(to: files.capacity(path).free - room)
            let isAdded = (try? topic.addPartitions(upTo: 6)) != nil
            if !isAdded { refusals += 1 }
            #expect(topic.partitionCount == (isAdded ? 6 : 1))
            try files.remove("/ballast")
            try store.close()
            store = try LogStore.open(path, world: world)
            #expect(try store.topic("t").partitionCount == (isAdded ? 6 : 1), "room \(room)")
            try store.topic("t").addPartitions(upTo: 7)
            #expect(try store.topic("t").partitions.count == 7)
        }
        #expect((8..<20).contains(refusals))
    }
}
