import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A client that asks for much work keeps nobody else waiting")
struct HeavyRequestTests {
    /// A batch of a few kilobytes whose records are empty and all say that they are the first.
    private func denseBatch(count: Int, _ codec: Compression = .zstd) throws -> Bytes {
        let record: [UInt8] = [12, 0, 0, 0, 1, 0, 0]
        var batch = HandmadeBatch([])
        batch.count = Int32(count)
        batch.content = Bytes((0..<count).flatMap { _ in record })
        batch.compression = codec
        return try batch.bytes()
    }

    /// A connection to each of the broker's two loops.
    private func neighbours(_ fixture: BrokerFixture) throws -> [TestClient] {
        try (0..<2).map { _ in try fixture.connect() }
    }

    @Test("a small batch that unpacks to much is read away from the loops, and in its turn")
    func denseRecords() throws {
        let lane = HeldLane(.producing)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let producer = try fixture.connect()
        try producer.createTopic("t")
        let count = 400_000
        let dense = try denseBatch(count: count)
        #expect(dense.count < 10_000)
        let first = try producer.send(produceRequest("t", dense), version: 9)
        let second = try producer.send(produceRequest("t", batch(["next"])), version: 9)
        lane.waitUntilReached()
        for client in try neighbours(fixture) {
            #expect(try client.call(ApiVersionsRequest(), version: 2).errorCode == 0)
            #expect(try client.offset("t", at: -1) == 0)
        }
        #expect(!producer.hasAnswer)
        lane.release()
        for (correlation, offset) in [(first, 0), (second, count)] {
            let answer = try producer.receive(
                ProduceRequest.self, version: 9, correlation: correlation)
            let part = answer.responses[0].partitionResponses[0]
            #expect(part.errorCode == 0)
            #expect(part.baseOffset == Int64(offset))
        }
        #expect(try producer.values("t", from: Int64(count)) == ["next"])
    }

    @Test("batches before and after a large one of the same request are appended once")
    func manyPartitions() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", partitions: 3)
        try client.createTopic("u")
        let dense = try denseBatch(count: 400_000)
        var request = produceRequest("t", try batch(["before"]))
        request.topicData[0].partitionData +=
            produceRequest("t", dense, partition: 1)
            .topicData[0].partitionData
        request.topicData[0].partitionData +=
            produceRequest("t", try batch(["after"]), partition: 2)
            .topicData[0].partitionData
        request.topicData += produceRequest("u", try batch(["other"])).topicData
        let answer = try client.call(request, version: 9)
        #expect(answer.responses.map(\.name) == ["t", "u"])
        let parts = answer.responses.flatMap(\.partitionResponses)
        #expect(parts.map(\.index) == [0, 1, 2, 0])
        #expect(parts.map(\.errorCode) == [0, 0, 0, 0])
        #expect(parts.map(\.baseOffset) == [0, 0, 0, 0])
        #expect(try client.values("t", from: 0) == ["before"])
        #expect(try client.values("t", from: 0, partition: 2) == ["after"])
        #expect(try client.values("u", from: 0) == ["other"])
    }

    @Test("a large batch waits for no connection that was reset")
    func resetConnection() throws {
        let lane = HeldLane(.producing)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        try client.createTopic("t")
        let producer = try fixture.connect()
        try producer.send(produceRequest("t", denseBatch(count: 400_000)), version: 9)
        lane.waitUntilReached()
        producer.reset()
        try eventually { fixture.log.all.contains { $0.contains("closed: connection failed") } }
        lane.release()
        // The lane has two threads, and the first job is before this one.
        #expect(try client.produce("t", denseBatch(count: 300_000)).baseOffset == 0)
        #expect(try client.produce("t", denseBatch(count: 300_000)).baseOffset == 300_000)
    }

    @Test(
        "a batch that unpacks to more than a request may have is MESSAGE_TOO_LARGE",
        arguments: [1_000_000, 5_000_000])
    func unpackedSize(requestBytes: Int) throws {
        let fixture = try BrokerFixture(["socket.request.max.bytes=\(requestBytes)"])
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("max.message.bytes", "900000")])
        func batch(of size: Int) throws -> Bytes {
            var builder = RecordBatchBuilder(compression: .zstd)
            builder.append(
                timestamp: PosixClock().wall(), key: nil,
                value: Bytes([UInt8](repeating: 0, count: size)))
            return try builder.build()
        }
        let refused = try client.produce("t", batch(of: requestBytes + 1))
        #expect(refused.errorCode == ErrorCode.messageTooLarge.rawValue)
        #expect(try client.produce("t", batch(of: requestBytes - 100)).errorCode == 0)
    }

    /// A fetch of partition 0, and of thousands that do not exist.
    private func wideFetch(_ topic: String, unknown: Int32) -> FetchRequest {
        var request = fetchRequest(topic, from: 0, maxWaitMs: 600_000, minBytes: 1 << 20)
        let part = request.topics[0].partitions[0]
        request.topics[0].partitions += (1...unknown).map { index in
            var other = part
            other.partition = index
            return other
        }
        return request
    }

    @Test(
        "a request that names thousands of things is carried out away from the loops, and in its turn"
    )
    func manyNames() throws {
        let lane = HeldLane(.requests)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        try client.createTopic("t")
        var request = MetadataRequest()
        request.topics = (0..<5000).map { number in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = number == 4999 ? "t" : "none-\(number)"
            return topic
        }
        request.allowAutoTopicCreation = false
        let large = try client.send(request, version: 9)
        let next = try client.send(ApiVersionsRequest(), version: 2)
        lane.waitUntilReached()
        for client in try neighbours(fixture) {
            #expect(try client.call(ApiVersionsRequest(), version: 2).errorCode == 0)
        }
        #expect(!client.hasAnswer)
        lane.release()
        let answer = try client.receive(MetadataRequest.self, version: 9, correlation: large)
        #expect(answer.topics.count == 5000)
        #expect(answer.topics.last?.errorCode == 0)
        let versions = try client.receive(
            ApiVersionsRequest.self, version: 2, correlation: next)
        #expect(versions.errorCode == 0)
    }

    @Test("the metadata of many partitions is put together away from the loops")
    func muchMetadata() throws {
        let lane = HeldLane(.requests)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        try client.createTopic("t", partitions: 1001)
        #expect(try client.call(MetadataRequest(), version: 9).topics.isEmpty)
        let asked = try client.send(MetadataRequest(), version: 0)
        lane.waitUntilReached()
        #expect(!client.hasAnswer)
        lane.release()
        let answer = try client.receive(MetadataRequest.self, version: 0, correlation: asked)
        #expect(answer.topics.map(\.partitions.count) == [1001])
    }

    @Test("settings of more than a few topics are put together away from the loops")
    func manySettings() throws {
        let lane = HeldLane(.requests)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        try client.createTopic("t")
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        (resource.resourceType, resource.resourceName) = (2, "t")
        resource.configurationKeys = nil
        var request = DescribeConfigsRequest()
        request.resources = [resource]
        #expect(try client.call(request).results.count == 1)
        request.resources = Array(repeating: resource, count: 30)
        let asked = try client.send(request, version: 4)
        lane.waitUntilReached()
        #expect(!client.hasAnswer)
        lane.release()
        let answer = try client.receive(
            DescribeConfigsRequest.self, version: 4, correlation: asked)
        #expect(answer.results.count == 1)
    }

    @Test("a produce request that names thousands of unknown partitions is refused one by one")
    func manyUnknownPartitions() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        var request = produceRequest("t", try batch(["x"]))
        let first = request.topicData[0].partitionData[0]
        request.topicData[0].partitionData += (Int32(1)..<20_000).map { index in
            var data = first
            data.index = index
            return data
        }
        let parts = try client.call(request, version: 9).responses[0].partitionResponses
        #expect(parts.count == 20_000)
        #expect(parts[0].errorCode == 0)
        #expect(
            parts.dropFirst().allSatisfy {
                $0.errorCode == ErrorCode.unknownTopicOrPartition.rawValue
            })
        #expect(try client.values("t", from: 0) == ["x"])
    }

    @Test("lookups by time whose client is gone end, and hold up no group that is being loaded")
    func lostLookups() throws {
        let lane = HeldLane(.requests)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try client.produce("t", batch(["x"])).errorCode == 0)
        let asking = try fixture.connect()
        var request = ListOffsetsRequest()
        request.replicaId = -1
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = "t"
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.timestamp = 0
        topic.partitions = [partition]
        request.topics = [topic]
        // The second one is not begun before the first is done.
        for _ in 0..<2 { try asking.send(request, version: 5) }
        lane.waitUntilReached()
        let member = try GroupClient(fixture)
        _ = try member.find()
        try member.enter([1])
        asking.reset()
        try eventually { fixture.log.all.contains { $0.contains("closed: connection failed") } }
        lane.release()
        #expect(try client.call(request, version: 5).topics[0].partitions[0].offset == 0)
    }

    @Test("an append costs nothing for the unknown partitions of those who wait for it")
    func unknownPartitions() throws {
        weak var threads: BackgroundThreads?
        do {
            let background = BackgroundThreads()
            threads = background
            try appendBesideWideFetches(BrokerFixture(background: background))
        }
        // A stop does not wait for the fetches that are being read, and they hold the broker.
        try eventually { threads == nil }
    }

    private func appendBesideWideFetches(_ fixture: BrokerFixture) throws {
        let client = try fixture.connect()
        try client.createTopic("t")
        let consumers = try (0..<10).map { _ in try fixture.connect() }
        for consumer in consumers {
            try consumer.send(wideFetch("t", unknown: 20_000), version: 12)
        }
        for client in try neighbours(fixture) {
            #expect(try client.call(ApiVersionsRequest(), version: 2).errorCode == 0)
        }
        let clock = PosixClock()
        let start = clock.monotonic()
        for _ in 0..<100 { #expect(try client.produce("t", batch(["x"])).errorCode == 0) }
        // To read all partitions again each time would take minutes.
        #expect(clock.monotonic().milliseconds(since: start) < 10_000)
        #expect(!consumers.contains { $0.hasAnswer })
    }

    @Test("a long poll ends with its client's sending")
    func halfClosed() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        let waiting = try client.send(fetchRequest("t", from: 0, maxWaitMs: 600_000), version: 12)
        client.endSending()
        let answer = try client.receive(FetchRequest.self, version: 12, correlation: waiting)
        #expect(answer.responses[0].partitions[0].records?.count == 0)
        #expect(client.isClosedByPeer())
    }

    @Test("a long poll of several partitions is answered when they have enough together")
    func enoughTogether() throws {
        let fixture = try BrokerFixture()
        let producer = try fixture.connect()
        try producer.createTopic("t", partitions: 3)
        let records = try batch(["x"])
        let count = Int32(records.count)
        var request = fetchRequest("t", from: 0, maxWaitMs: 600_000, minBytes: 4 * count)
        request.topics[0].partitions += [1, 2].map { index in
            fetchRequest("t", from: 0, partition: index).topics[0].partitions[0]
        }
        let consumer = try fixture.connect()
        #expect(try producer.produce("t", records, partition: 1).errorCode == 0)
        let waiting = try consumer.send(request, version: 12)
        for partition: Int32 in [1, 0, 2] {
            for client in try neighbours(fixture) {
                #expect(try client.call(ApiVersionsRequest(), version: 2).errorCode == 0)
            }
            #expect(!consumer.hasAnswer)
            #expect(try producer.produce("t", records, partition: partition).errorCode == 0)
        }
        let answer = try consumer.receive(FetchRequest.self, version: 12, correlation: waiting)
        let counts = answer.responses[0].partitions.map { $0.records?.count ?? 0 }
        #expect(counts == [records.count, 2 * records.count, records.count])
    }
}
