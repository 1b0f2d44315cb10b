import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

/// A batch whose header is written apart from its records, so that the two need not fit. Its
/// checksum always does.
struct HandmadeBatch {
    struct Record {
        var offsetDelta: Int32
        var timestampDelta: Int64 = 0
        var key: String? = "k"
        var value = "v"
    }

    var baseOffset: Int64 = 0
    var baseTimestamp = PosixClock().wall().rawValue
    /// nil: what the records say.
    var maxTimestamp: Int64?
    var attributes: Int16 = 0
    /// nil: as many as there are.
    var count: Int32?
    var compression = Compression.none
    var records: [Record] = []
    /// What stands in place of the records.
    var content: Bytes?

    init(_ records: [Record]) { self.records = records }

    /// Records at offsets 0, 1, 2 …
    init(values: [String]) {
        records = values.enumerated().map { Record(offsetDelta: Int32($0), value: $1) }
    }

    private var payload: Bytes {
        var writer = ByteWriter()
        for record in records {
            var body = ByteWriter()
            body.write(0 as UInt8)
            body.writeVarlong(record.timestampDelta)
            body.writeVarint(record.offsetDelta)
            for field in [record.key, record.value] {
                let bytes = field.map { Bytes($0) }
                body.writeVarint(Int32(bytes?.count ?? -1))
                if let bytes { body.write(raw: bytes) }
            }
            body.writeVarint(0)
            let bytes = body.finish()
            writer.writeVarint(Int32(bytes.count))
            writer.write(raw: bytes)
        }
        return writer.finish()
    }

    func bytes() throws -> Bytes {
        let stored = try compression.compress(content ?? payload)
        let count = count ?? Int32(records.count)
        let latest = records.map { baseTimestamp + $0.timestampDelta }.max() ?? -1
        var writer = ByteWriter()
        writer.write(baseOffset)
        writer.write(Int32(49 + stored.count))
        writer.write(-1 as Int32)
        writer.write(2 as Int8)
        writer.write(0 as UInt32)
        writer.write(attributes | Int16(compression.rawValue))
        writer.write(count - 1)
        writer.write(baseTimestamp)
        writer.write(maxTimestamp ?? latest)
        writer.write(-1 as Int64)
        writer.write(-1 as Int16)
        writer.write(-1 as Int32)
        writer.write(count)
        writer.write(raw: stored)
        let bytes = writer.finish()
        bytes.overwrite(CRC32C.checksum(bytes.slice(21..<bytes.count)), at: 17)
        return bytes
    }
}

extension TestClient {
    /// The first batch of partition 0 as it is stored.
    fileprivate func firstBatch(_ topic: String) throws -> RecordBatch {
        let answer = try call(fetchRequest(topic, from: 0), version: 12)
        guard case .bytes(let bytes) = answer.responses[0].partitions[0].records else {
            throw FixtureError("no records")
        }
        let batch = try RecordBatch(atFrontOf: bytes)
        try batch.validate(from: .log)
        return batch
    }
}

@Suite("What a producer says of its batch")
struct ProduceValidationTests {
    private static let invalidRecord = ErrorCode.invalidRecord.rawValue

    @Test(
        "the greatest timestamp in the header becomes that of the records, whatever it was",
        arguments: Compression.allCases, [-1, -500, 7_000] as [Int64])
    func greatestTimestamp(compression: Compression, error: Int64) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        var sent = HandmadeBatch([
            .init(offsetDelta: 0), .init(offsetDelta: 1, timestampDelta: 900),
            .init(offsetDelta: 2, timestampDelta: 300),
        ])
        let latest = sent.baseTimestamp + 900
        sent.maxTimestamp = error == -1 ? -1 : latest + error
        sent.compression = compression
        #expect(try client.produce("t", sent.bytes()).errorCode == 0)
        #expect(try client.firstBatch("t").header.maxTimestamp.rawValue == latest)
        #expect(try client.offset("t", at: latest) == 1)
        #expect(try client.offset("t", at: latest + 1) == -1)
    }

    @Test("records without a timestamp leave the greatest one at -1")
    func noTimestamps() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("message.timestamp.before.max.ms", "1000")])
        var sent = HandmadeBatch(values: ["a", "b"])
        sent.baseTimestamp = -1
        sent.maxTimestamp = PosixClock().wall().rawValue
        #expect(try client.produce("t", sent.bytes()).errorCode == 0)
        #expect(try client.firstBatch("t").header.maxTimestamp == .none)
    }

    @Test(
        "a batch whose content does not fit its header is INVALID_RECORD, and nothing is stored",
        arguments: Compression.allCases)
    func contentBesideHeader(compression: Compression) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        var wrong: [(String, HandmadeBatch)] = []
        for count: Int32 in [2, 4] {
            var sent = HandmadeBatch(values: ["a", "b", "c"])
            sent.count = count
            wrong.append(("3 records counted as \(count)", sent))
        }
        var noise = HandmadeBatch([])
        noise.count = 3
        noise.content = Bytes((0..<200).map { UInt8(truncatingIfNeeded: $0 &* 151 &+ 7) })
        wrong.append(("noise", noise))
        noise.content = Bytes.empty
        wrong.append(("nothing", noise))
        for (what, var sent) in wrong {
            sent.compression = compression
            let answer = try client.produce("t", sent.bytes())
            #expect(answer.errorCode == Self.invalidRecord, "\(what)")
        }
        #expect(try client.produce("t", batch(["good"])).baseOffset == 0)
        #expect(try client.values("t", from: 0) == ["good"])
    }

    @Test("bytes that are not of the codec in the header are INVALID_RECORD")
    func otherCodec() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        for codec: Compression in [.gzip, .snappy, .lz4, .zstd] {
            var sent = HandmadeBatch(values: ["a"])
            sent.attributes = Int16(codec.rawValue)
            let answer = try client.produce("t", sent.bytes())
            #expect(answer.errorCode == Self.invalidRecord, "\(codec)")
        }
    }

    @Test(
        "records that do not count their offsets up are renumbered",
        arguments: Compression.allCases, [[0, 0, 0], [1, 2, 3], [0, 5, 2]] as [[Int32]])
    func innerOffsets(compression: Compression, deltas: [Int32]) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        var sent = HandmadeBatch(
            deltas.enumerated().map { .init(offsetDelta: $1, value: "\($0)") })
        sent.compression = compression
        #expect(try client.produce("t", sent.bytes()).errorCode == 0)
        let stored = try client.firstBatch("t")
        #expect(stored.header.compression == compression)
        var records = try stored.records(decompressionLimit: 1 << 20)
        let read = try records.rest()
        #expect(read.map(\.offset.rawValue) == [0, 1, 2])
        #expect(read.map { $0.value?.text } == ["0", "1", "2"])
        #expect(try client.produce("t", batch(["next"])).baseOffset == 3)
    }

    @Test("a base offset other than 0 is taken, and the log's own put in its place")
    func baseOffset() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        var sent = HandmadeBatch(values: ["a", "b"])
        sent.baseOffset = 4_711
        #expect(try client.produce("t", sent.bytes()).baseOffset == 0)
        #expect(try client.produce("t", sent.bytes()).baseOffset == 2)
        #expect(try client.values("t", from: 0) == ["a", "b", "a", "b"])
    }

    @Test("the header has the topic's timestamp type, not the producer's, and no delete horizon")
    func timestampType() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        for type in ["CreateTime", "LogAppendTime"] {
            try client.createTopic(type, settings: [("message.timestamp.type", type)])
            var sent = HandmadeBatch([
                .init(offsetDelta: 0), .init(offsetDelta: 1, timestampDelta: -5),
            ])
            sent.attributes = 0x48
            #expect(try client.produce(type, sent.bytes()).errorCode == 0)
            let stored = try client.firstBatch(type)
            #expect(stored.header.deleteHorizon == nil)
            var records = try stored.records(decompressionLimit: 1 << 20)
            let times = try records.rest().map(\.timestamp.rawValue)
            if type == "CreateTime" {
                #expect(stored.header.attributes.rawValue == 0)
                #expect(times == [sent.baseTimestamp, sent.baseTimestamp - 5])
            } else {
                #expect(stored.header.attributes.rawValue == 0x08)
                #expect(times[0] == times[1] && times[0] >= sent.baseTimestamp)
            }
        }
    }

    @Test("records outside the topic's time limits are named", arguments: Compression.allCases)
    func refusedTimes(compression: Compression) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic(
            "t", settings: [("message.timestamp.before.max.ms", "60000")])
        let deltas: [Int64] = [0, -3_600_000, 10, 7_200_000, 0]
        var sent = HandmadeBatch(
            deltas.enumerated().map { .init(offsetDelta: Int32($0), timestampDelta: $1) })
        sent.compression = compression
        // What the header says of the greatest time is no way around the limits.
        sent.maxTimestamp = -1
        let answer = try client.produce("t", sent.bytes())
        #expect(answer.errorCode == ErrorCode.invalidTimestamp.rawValue)
        #expect(answer.recordErrors.map(\.batchIndex) == [1, 3])
        #expect(try client.produce("t", batch(["good"])).baseOffset == 0)
    }

    @Test("records without a key and those outside the time limits are named together")
    func refusedForBoth() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("cleanup.policy", "compact")])
        let sent = HandmadeBatch([
            .init(offsetDelta: 0, key: nil), .init(offsetDelta: 1),
            .init(offsetDelta: 2, timestampDelta: 7_200_000),
        ])
        let answer = try client.produce("t", sent.bytes())
        #expect(answer.errorCode == ErrorCode.invalidTimestamp.rawValue)
        #expect(answer.recordErrors.map(\.batchIndex) == [0, 2])
    }

    @Test("with validate.records=false the header is believed, within the topic's time limits")
    func trustedProducers() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("validate.records", "false")])
        var sent = HandmadeBatch([])
        sent.count = 3
        sent.content = Bytes("no records at all")
        sent.maxTimestamp = sent.baseTimestamp + 5
        #expect(try client.produce("t", sent.bytes()).baseOffset == 0)
        #expect(try client.firstBatch("t").header.maxTimestamp.rawValue == sent.baseTimestamp + 5)
        sent.maxTimestamp = sent.baseTimestamp + 7_200_000
        let refused = try client.produce("t", sent.bytes())
        #expect(refused.errorCode == ErrorCode.invalidTimestamp.rawValue)
    }

    @Test("a request that names a partition twice ends its connection, and nothing is stored")
    func partitionTwice() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", partitions: 2)
        var request = produceRequest("t", try batch(["a"]))
        request.topicData += produceRequest("t", try batch(["b"]), partition: 1).topicData
        let answer = try client.call(request, version: 9)
        #expect(answer.responses.map { $0.partitionResponses[0].errorCode } == [0, 0])
        request.topicData += produceRequest("t", try batch(["c"])).topicData
        try client.send(request, version: 9)
        #expect(client.isClosedByPeer())
        #expect(try fixture.connect().values("t", from: 0) == ["a"])
    }
}
