import ApusLogEngine
import ApusMetadata
import ApusObjectStorage
import ApusPrimitives
import ApusTestDoubles
import ApusWireProtocol
import LogCore
import Synchronization
import Testing

@Suite("A volume that ignores case")
final class IgnoredCaseTests {
    private let directory = "/tmp/apus-case-\(UUID128.random(PosixRandom()))"

    deinit { removeTree(directory) }

    private func world(volume: String = "/") -> World {
        let machine = World.posix(log: CollectedLog())
        return World(
            clock: machine.clock, random: machine.random,
            files: FaultyFileSystem(CaseIgnoringFiles(volume: volume)),
            background: machine.background, log: machine.log)
    }

    private func values(_ store: LogStore, _ topic: String) throws -> [RecordBytes?] {
        try store.topic(topic).partition(0).read(from: .earliest).map(\.value)
    }

    private func create(_ names: [String], _ client: TestClient) throws -> [String] {
        var request = CreateTopicsRequest()
        request.topics = names.map { creation($0, partitions: 1, replicas: 1).topics[0] }
        return try client.call(request).topics.map { $0.errorMessage ?? "" }
    }

    @Test("the controller refuses the second name")
    func controller() throws {
        let fixture = try BrokerFixture(files: FaultyFileSystem(CaseIgnoringFiles()))
        let client = try fixture.connect()
        try client.createTopic("orders")
        #expect(try client.produce("orders", batch(["kept"])).errorCode == 0)
        let names = ["Orders", "new", "NEW", "__Consumer_Offsets", "__Cluster_Metadata"]
        let refusals = try create(names, client).map { $0.contains("ignores case") }
        #expect(refusals == [true, false, true, true, true])
        #expect(try client.allValues("orders") == ["kept"])
    }

    @Test(
        "a broker refuses the second log, reports it, and keeps the first when that topic is deleted"
    )
    func broker() throws {
        let files = CaseIgnoringFiles(volume: nil)
        let fixture = try BrokerFixture(files: FaultyFileSystem(files))
        // The controller has not seen it, as if it ran on another machine.
        files.mountPoint.withLock { $0 = "/" }
        let client = try fixture.connect()
        try client.createTopic("orders")
        #expect(try client.produce("orders", batch(["kept"])).errorCode == 0)
        #expect(try create(["Orders"], client) == [""])
        let code = try client.produce("Orders", batch(["other"])).errorCode
        #expect(code == ErrorCode.kafkaStorageError.rawValue)
        let troubles = try client.call(DescribeLogDirsRequest()).troubles
        #expect(troubles.map { $0.name.contains("would replace log orders-0") } == [true])
        let deletion = DeleteTopicsRequest.with { $0.topics = [.with { $0.name = "Orders" }] }
        #expect(try client.call(deletion).responses.map(\.errorCode) == [0])
        #expect(try client.call(DescribeLogDirsRequest()).troubles.isEmpty)
        try fixture.restart()
        #expect(try fixture.connect().allValues("orders") == ["kept"])
    }

    @Test("a log does not move to a directory that has the other name")
    func move() throws {
        let world = self.world()
        let origin = try LogDirectory.open(directory + "/origin", world: world)
        let target = try LogDirectory.open(directory + "/target", world: world)
        func new(_ topic: String) -> LogDirectory.NewLog {
            LogDirectory.NewLog(
                partition: TopicPartition(topic: topic, partition: PartitionIndex(0)),
                topicID: .random(world.random), configuration: LogConfiguration())
        }
        let moving = new("Orders")
        let source = try origin.createLogs([moving])[0]
        let copy = try target.createCopy(moving)
        _ = try target.createLogs([new("orders")])
        let reason = "ignores case, so it would replace log orders-0"
        #expect(refusal { _ = try target.adopt(copy, of: source) }.contains(reason))
        #expect(refusal { _ = try target.createCopy(moving) }.contains(reason))
        target.discard(copy, of: source)
        for one in [origin, target] { try one.close() }
    }

    @Test("a store refuses the second name, until the first topic is deleted")
    func store() throws {
        var store = try LogStore.open(directory, world: world())
        try store.createTopic("orders").append("kept")
        let reason = refusal { _ = try store.createTopic("Orders", partitions: 2) }
        #expect(reason.contains("ignores case"), "\(reason)")
        try store.close()
        store = try LogStore.open(directory, world: world())
        #expect(try values(store, "orders") == ["kept"])
        try store.deleteTopic("orders")
        try store.createTopic("Orders").append("new")
        #expect(try values(store, "Orders") == ["new"])
        try store.close()
    }

    @Test("a store's backup is refused, and the last one stays whole", arguments: [false, true])
    func backup(deletesFirst: Bool) throws {
        let (world, target) = (world(volume: "/backup"), directory + "/backup")
        let store = try LogStore.open(directory + "/store", world: world)
        try store.createTopic("orders").append("kept")
        try store.backup(to: target)
        if deletesFirst { try store.deleteTopic("orders") }
        try store.createTopic("Orders").append("other")
        #expect(refusal { try store.backup(to: target) }.contains("ignores case"))
        try store.close()
        let restored = try LogStore.open(target, world: world)
        #expect(try values(restored, "orders") == ["kept"])
        try restored.close()
    }

    @Test(
        "a bucket refuses the second key, and deleting that leaves the first",
        arguments: ["caf\u{E9}/Orders", "CAF\u{C9}/orders", "cafe\u{301}/orders"])
    func bucket(other: String) async throws {
        let bucket = DirectoryObjectStore(directory, world: world())
        func put(_ key: String, _ byte: UInt8) async -> Result<Void, ObjectStoreError> {
            await withCheckedContinuation { done in
                bucket.put(key, ObjectData([byte])) { done.resume(returning: $0) }
            }
        }
        let first = "caf\u{E9}/orders"
        for byte: UInt8 in [0, 1] { try await put(first, byte).get() }
        let second = await put(other, 2)
        let error = #expect(throws: ObjectStoreError.self) { try second.get() }
        #expect(error?.kind == .refused)
        try await withCheckedThrowingContinuation { done in
            bucket.delete(other) { done.resume(with: $0) }
        }
        #expect(try PosixFileSystem().readAll(directory + "/" + first, limit: 1).array == [1])
    }
}
