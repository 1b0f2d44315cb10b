import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("What changed in the metadata") struct MetadataChangesTests {
    @Test("of many topics only the one that a decision touches is named, and once")
    func oneOfMany() throws {
        var cluster = try Scenario()
        for number in 0..<50 { cluster.create(Scenario.topic("t\(number)")) }
        let first = cluster.machine.takeChanges()
        #expect(first.topics(.made).count == 50 && first.topics(.changed).isEmpty)
        #expect(cluster.machine.takeChanges().isEmpty)
        let before = cluster.image
        cluster.alter(2, "t7", [("retention.ms", 0, "5")])
        cluster.addPartitions("t7", to: 3)
        let id = try #require(cluster.image.topic(named: "t7")).id
        let changes = cluster.machine.takeChanges()
        #expect(changes.topics(.changed) == [id] && changes.topics(.made).isEmpty)
        #expect(!changes.hasBrokerSettings)
        #expect(MetadataChanges(from: before, to: cluster.image) == changes)
        cluster.alter(4, "", [("log.cleaner.threads", 0, "2")])
        #expect(MetadataChanges(from: before, to: cluster.image).hasBrokerSettings)
        #expect(cluster.machine.takeChanges().hasBrokerSettings)
    }

    @Test("a name that is deleted and made again is two topics; what nobody saw is none")
    func madeAgain() throws {
        var cluster = try Scenario()
        let old = cluster.create(Scenario.topic("t"))[0].topicId
        _ = cluster.machine.takeChanges()
        let before = cluster.image
        _ = cluster.delete([("t", .zero)])
        let new = cluster.create(Scenario.topic("t"))[0].topicId
        let brief = cluster.create(Scenario.topic("brief"))[0].topicId
        _ = cluster.delete([("brief", .zero)])
        let changes = cluster.machine.takeChanges()
        #expect(changes.topics(.removed) == [old])
        #expect(changes.topics(.made) == [new])
        #expect(changes.unseenTopics == [brief])
        #expect(MetadataChanges(from: before, to: cluster.image) == changes)
    }

    @Test("a transaction changes something when it ends, and nothing when it is aborted")
    func transactions() throws {
        var topic = TopicRecord()
        (topic.name, topic.topicId) = ("t", UUID128(high: 1, low: 1))
        var replay = MetadataReplay(from: MetadataImage(clusterID: "c"))
        let begin = MetadataRecord.beginTransaction(BeginTransactionRecord())
        try replay.replay([begin, .topic(topic)], at: .zero, epoch: .zero)
        #expect(replay.takeChanges().isEmpty)
        try replay.replay(
            [.abortTransaction(AbortTransactionRecord())], at: Offset(2), epoch: .zero)
        #expect(replay.takeChanges().isEmpty)
        try replay.replay(
            [begin, .topic(topic), .endTransaction(EndTransactionRecord())], at: Offset(3),
            epoch: .zero)
        #expect(replay.takeChanges().topics(.made) == [topic.topicId])
    }
}

@Suite("Batches of the metadata log") struct MetadataBatchTests {
    private func setting(_ size: Int) -> MetadataRecord {
        var record = ConfigRecord()
        (record.resourceType, record.name) = (4, "n")
        record.value = String(repeating: "x", count: size)
        return .config(record)
    }

    @Test("records lie in as few batches as hold them, in order, none above the limit")
    func divided() {
        let records = (0..<600).map { _ in setting(32_000) } + [setting(1)]
        let batches = MetadataLogCodec.batches(of: records, at: .latest)
        #expect(batches.count == 3)
        #expect(batches.reduce(0) { $0 + $1.records.count } == records.count)
        #expect(batches.flatMap(\.values) == MetadataLogCodec.encode(records, at: .latest))
        for batch in batches {
            let size = batch.values.reduce(0) { $0 + $1.count }
            #expect(size < batch.size && batch.size <= MetadataLogCodec.batchLimit)
        }
        #expect(MetadataLogCodec.batches(of: [], at: .latest).isEmpty)
    }

    @Test("a record too large for any batch stands alone, and says so by its size")
    func tooLarge() {
        let batches = MetadataLogCodec.batches(
            of: [setting(1), setting(9 << 20), setting(1)], at: .latest)
        #expect(batches.map(\.records.count) == [1, 1, 1])
        #expect(batches[1].size > MetadataLogCodec.batchLimit)
    }
}
