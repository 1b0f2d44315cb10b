import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import LogCore
import Testing

@Suite("A store in the directory of a stopped broker")
struct ClusterMemberTests {
    private let scene: Scene
    private let files = PosixFileSystem()

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    /// Leaves the directory of node 1, with two records of which the first is replicated.
    ///
    /// - Parameter brokers: those that have registered, or with a minus sign unregistered; nil if the
    ///   metadata log is in another directory.
    private func stopBroker(with brokers: [Int32]?) throws {
        let (directory, log) = try scene.create()
        try log.append("replicated", epoch: 3)
        try log.append("not yet", epoch: 3)
        log.highWatermark = Offset(1)
        if let brokers {
            let metadata = try directory.createLog(
                TopicPartition(
                    topic: PartitionDirectoryName.metadataTopic, partition: PartitionIndex(0)),
                topicID: TopicID(high: 0, low: 1), configuration: LogConfiguration())
            for broker in brokers {
                var builder = RecordBatchBuilder()
                let value = Bytes([1, broker < 0 ? 1 : 0, 0, 0, 0, 0, UInt8(abs(broker))])
                builder.append(timestamp: scene.now, key: nil, value: value)
                try metadata.append(builder.build(), leaderEpoch: .zero, now: scene.now)
            }
        }
        try directory.close(brokerEpoch: BrokerEpoch(42))
        try files.open(scene.path + "/meta.properties", .replace)
            .write(Bytes("#\ncluster.id=shop\nnode.id=1\nversion=1\n"), at: 0)
    }

    @Test(
        "a cluster member's can be read, and nothing changes it",
        arguments: [[1, 2], nil] as [[Int32]?])
    func member(brokers: [Int32]?) throws {
        try stopBroker(with: brokers)
        let names = try files.list(scene.path)
        let store = try open()
        let (topic, cursor) = (try store.topic("t"), try store.cursor(named: "c"))
        let partition = try topic.partition(0)
        let changes: [() throws -> Void] = [
            { try topic.append("local") },
            { try topic.append("local", ifUnchanged: KeyVersion(key: "k")) },
            { try store.transaction { try $0.append("local", to: topic) } },
            { try partition.deleteRecords(before: 1) },
            { try topic.update { $0.retentionBytes = 0 } },
            { try topic.addPartitions(upTo: 2) },
            { try cursor.commit(1, in: partition) },
            { try store.createTopic("u") },
            { try store.deleteTopic("t") },
        ]
        for change in changes { #expect(storeError(change) == .belongsToCluster(path: scene.path)) }
        try store.runHousekeeping()
        #expect(try topic.values == ["replicated", "not yet"])
        #expect(try cursor.lag(in: topic) == 2)
        try store.close()
        #expect(try files.list(scene.path) == names)
        let (directory, log) = try scene.reopen()
        #expect(log.restoredHighWatermark == Offset(1))
        #expect(directory.report.brokerEpoch == BrokerEpoch(42))
    }

    @Test("a single node's can be written", arguments: [[1], [1, 2, -2]] as [[Int32]])
    func singleNode(brokers: [Int32]) throws {
        try stopBroker(with: brokers)
        let before = try files.readAll(scene.path + "/meta.properties", limit: 4096)
        try LogStore.detach(scene.path)
        #expect(try open().topic("t").append("local").offset == 2)
        #expect(try files.readAll(scene.path + "/meta.properties", limit: 4096) == before)
    }

    @Test("once it is detached it can be written, and no broker takes it")
    func detached() throws {
        try stopBroker(with: [1, 2])
        let store = try open()
        #expect(
            storeError { try LogStore.detach(scene.path) } == .locked(path: scene.path + "/.lock"))
        try store.close()
        for _ in 0..<2 { try LogStore.detach(scene.path) }
        #expect(try open().topic("t").append("local").offset == 2)
        let text = try files.readAll(scene.path + "/meta.properties", limit: 4096).text ?? ""
        let properties = PropertiesFile.parse(text, name: "meta.properties").properties
        #expect(properties.filter { $0.key == "version" }.map(\.value) == ["detached"])
    }
}
