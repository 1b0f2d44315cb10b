import ApusPrimitives
import LogCore
import Testing

@Suite("A new store, in memory or on disk")
struct InMemoryStoreTests {
    @Test("a new store counts as closed cleanly, and one that was never closed does not")
    func closedCleanly() throws {
        let directory = try TemporaryDirectory()
        #expect(try LogStore.open(directory.path).recovery.wasClosedCleanly)
        #expect(try !LogStore.open(directory.path).recovery.wasClosedCleanly)
        #expect(try LogStore.open(directory.path + "/inner").recovery.wasClosedCleanly)
        #expect(try LogStore.inMemory().recovery.wasClosedCleanly)
    }

    @Test("in memory there are transactions, cursors, compaction and deletion, and no file")
    func everything() async throws {
        let (store, other) = (try LogStore.inMemory(), try LogStore.inMemory())
        var settings = TopicSettings.compacted
        (settings.segmentBytes, settings.durability) = (1024, .synced)
        let prices = try await store.createTopic("prices", settings: settings)
        let orders = try await store.createTopic("orders", partitions: 3)
        for number in 0..<100 { try await orders.append("\(number)") }
        let work = orders.records(try store.cursor(named: "work"))
        for try await order in work {
            try await store.transaction { transaction in
                try transaction.append(order.value, key: "last", to: prices)
                try transaction.commit(work)
            }
        }
        try await prices.append("end", key: "last")
        try await store.runHousekeeping()
        #expect(try await prices.newestValue(forKey: "last") == "end")
        #expect(try await prices.records().reduce(0) { count, _ in count + 1 } < 20)
        #expect(try await store.cursor(named: "work").lag(in: orders) == 0)
        try await store.deleteTopic("orders")
        #expect(try await store.createTopic("orders").partition(0).endOffset == 0)
        #expect(other.topics().isEmpty)
        try await store.close()
        #expect(try PosixFileSystem().attributes(store.path) == nil)
    }

    @Test("beyond its capacity it is full, and loses nothing")
    func capacity() throws {
        let topic = try LogStore.inMemory(capacity: 10_500).createTopic("t")
        let value = RecordBytes(String(repeating: "x", count: 1000))
        var count = 0
        let error = storeError {
            while count < 20 {
                try topic.append(value)
                count += 1
            }
        }
        guard case .storageFull = error else { return #expect(error == .storageFull(path: "")) }
        var reader = topic.reader()
        #expect(try reader.values().count == count && count > 5)
        #expect(try topic.append("small").offset == Int64(count))
    }

    @Test("files in memory answer as the machine's do")
    func sameAsDisk() throws {
        let directory = try TemporaryDirectory()
        func story(_ files: any FileSystem) -> [String] {
            let (root, a, b) = (directory.path, directory.path + "/a", directory.path + "/b")
            var kept: (any File)?
            let steps: [() throws -> Any] = [
                { try files.createDirectory(a + "/inner") },
                { try files.open(a + "/f", .readWrite) },
                { try files.open(b + "/f", .create) },
                { try files.open(a + "/f", .create).write([Bytes("ab"), Bytes("c")], at: 2) },
                { try files.open(a + "/inner/g", .replace).write(Bytes("g"), at: 0) },
                { try files.createDirectory(a + "/f") },
                { try files.rename(a, to: b) },
                { try files.list(a) },
                { try files.list(root) + files.list(b) + files.list(b + "/inner") },
                { try files.readAll(b + "/f", limit: 9).array },
                { try files.removeDirectory(b) },
                { kept = try files.open(b + "/f", .read) },
                { try files.replaceDurably(b + "/f", with: Bytes("new"), directory: b) },
                { try kept?.size() ?? -1 },
                { try files.setModified(b + "/f", to: Timestamp(5000)) },
                { try files.attributes(b + "/f") as Any },
                { try files.open(b + "/f", .replace).size() },
                { try files.remove(b + "/inner/g") },
                { try files.remove(b + "/inner/g") },
                { try files.removeDirectory(b + "/inner") },
                { try files.list(b) },
            ]
            return steps.map { step in
                do { return "\(try step())" } catch { return "\(error)" }
            }
        }
        let memory = MemoryFileSystem(capacity: 100, clock: PosixClock())
        #expect(story(memory) == story(PosixFileSystem()))
        #expect(memory.capacity("/").free == 100, "all files are empty or released")
    }
}
