import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import ApusWireProtocol
import Synchronization
import Testing

@Suite("Produce requests that are received together") struct JoinedProduceTests {
    private let fixture: BrokerFixture
    private let client: TestClient

    init() throws {
        fixture = try BrokerFixture()
        client = try fixture.connect()
        try client.createTopic("t", partitions: 2)
    }

    private func records(_ values: [String], from sequence: Int32) throws -> Bytes {
        try batch(
            values,
            producer: .init(id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: sequence))
    }

    @Test("each get their own offset, in their order", arguments: [1, -1] as [Int16])
    func offsets(acks: Int16) throws {
        // More than one append takes, with some that cannot be joined between them.
        let sizes = (0..<150).map { 1 + $0 % 3 }
        let partitions = sizes.indices.map { Int32($0 % 70 == 69 ? 1 : 0) }
        let requests = try sizes.indices.map { index in
            let value = index == 100 ? String(repeating: "x", count: 9000) : "\(index)"
            let records = try batch(
                Array(repeating: value, count: sizes[index]),
                compression: index % 5 == 0 ? .snappy : .none)
            return produceRequest("t", records, partition: partitions[index], acks: acks)
        }
        var ends = [0, 0]
        for (index, answer) in try client.produceTogether(requests).enumerated() {
            #expect(answer.errorCode == 0 && answer.baseOffset == ends[Int(partitions[index])])
            ends[Int(partitions[index])] += sizes[index]
        }
        try fixture.restart()
        let stored = try fixture.connect().storedBatches("t")
        let expected = sizes.indices.filter { partitions[$0] == 0 }.map { sizes[$0] }
        #expect(stored.map { Int($0.header.recordCount) } == expected)
    }

    @Test("share their writes, and fail one by one on a full disk")
    func writes() throws {
        let disk = HeldDisk(holding: "t-0")
        let broker = try BrokerFixture(files: FaultyFileSystem(disk))
        defer { withExtendedLifetime(broker) {} }
        let client = try broker.connect()
        try client.createTopic("t")
        let requests = Array(repeating: produceRequest("t", try batch(["x"])), count: 40)
        #expect(try client.produceTogether(requests).map(\.baseOffset) == Array(0..<40))
        // A turn that has taken too long ends a joint append early.
        let writes = disk.writes.load(ordering: .relaxed)
        #expect(writes < 30)
        disk.refuseWrites(1000)
        let codes = try client.produceTogether(requests).map(\.errorCode)
        #expect(codes.allSatisfy { $0 == ErrorCode.kafkaStorageError.rawValue })
        disk.refuseWrites(0)
        #expect(try client.produceTogether(requests).map(\.baseOffset) == Array(40..<80))
        #expect(try client.storedBatches("t").count == 80)
    }

    @Test("get the responses that they would have got alone")
    func refusals() throws {
        var damaged = try batch(["damaged"]).array
        damaged[damaged.count - 1] ^= 1
        let (first, second) = (try records(["a", "b"], from: 0), try records(["c"], from: 2))
        let batches = [
            first, second, first, try records(["gap"], from: 9), try records(["d"], from: 3),
            Bytes(damaged), try batch(["e"]),
        ]
        let answers = try client.produceTogether(batches.map { produceRequest("t", $0) })
        let codes: [ErrorCode] = [
            .noError, .noError, .noError, .outOfOrderSequenceNumber, .noError, .corruptMessage,
            .noError,
        ]
        #expect(answers.map(\.errorCode) == codes.map(\.rawValue))
        #expect(answers.map(\.baseOffset) == [0, 2, 0, -1, 3, -1, 4])
        #expect(try client.storedBatches("t").map(\.header.baseOffset.rawValue) == [0, 2, 3, 4])
    }

    @Test("are known as duplicates afterwards")
    func retries() throws {
        let requests = try (0..<5).map { produceRequest("t", try records(["x"], from: $0)) }
        for _ in 0..<2 {
            #expect(try client.produceTogether(requests).map(\.baseOffset) == [0, 1, 2, 3, 4])
        }
        #expect(try client.storedBatches("t").count == 5)
    }

    @Test("are in the log before the next request of another kind")
    func beforeFetch() throws {
        let silent = produceRequest("t", try batch(["x"]), acks: 0)
        let frames = (0..<3).map { _ in client.frame(silent, version: 9).bytes }
        let fetch = client.frame(fetchRequest("t", from: 0), version: 12)
        try client.send(raw: Bytes((frames + [fetch.bytes]).flatMap(\.array)))
        let response = try client.receive(
            FetchRequest.self, version: 12, correlation: fetch.correlation)
        #expect(response.responses[0].partitions[0].highWatermark == 3)
    }

    @Test("do not wait for the rest of a request that has only begun")
    func beforePart() throws {
        let frames = try (0..<3).map { _ in
            client.frame(produceRequest("t", try batch(["x"])), version: 9)
        }
        try client.send(raw: Bytes(Array(frames.flatMap(\.bytes.array).dropLast(10))))
        for (offset, frame) in frames.prefix(2).enumerated() {
            let response = try client.receive(
                ProduceRequest.self, version: 9, correlation: frame.correlation)
            #expect(response.responses[0].partitionResponses[0].baseOffset == offset)
        }
    }

    @Test("wait for the disk and the replicas", arguments: ["true", "false"])
    func replicated(afterFlush: String) throws {
        let cluster = try ClusterFixture(of: 3, ["log.acknowledge.after.flush=\(afterFlush)"])
        try cluster.start([1, 2, 3])
        let client = try cluster.connect(to: try cluster.fill("r", ["x"]))
        let requests = Array(repeating: produceRequest("r", try batch(["y"])), count: 20)
        #expect(try client.produceTogether(requests).map(\.baseOffset) == Array(1...20))
        #expect(try client.storedBatches("r").count == 21)
    }
}

extension TestClient {
    /// Sends the requests in one piece.
    fileprivate func produceTogether(_ requests: [ProduceRequest]) throws
        -> [ProduceResponse.PartitionProduceResponse]
    {
        let frames = requests.map { frame($0, version: 9) }
        try send(raw: Bytes(frames.flatMap(\.bytes.array)))
        return try frames.map {
            try receive(ProduceRequest.self, version: 9, correlation: $0.correlation).responses[0]
                .partitionResponses[0]
        }
    }

    /// The committed batches of partition 0, with their checksums verified.
    fileprivate func storedBatches(_ topic: String) throws -> [RecordBatch] {
        let response = try call(fetchRequest(topic, from: 0, maxWaitMs: 10_000), version: 12)
        guard case .bytes(let bytes)? = response.responses[0].partitions[0].records else {
            return []
        }
        var (batches, found) = (RecordBatches(bytes), [RecordBatch]())
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            found.append(batch)
        }
        return found
    }
}
