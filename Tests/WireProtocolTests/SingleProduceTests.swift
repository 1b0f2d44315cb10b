internal import ApusPrimitives
internal import ApusWireProtocol
internal import Testing

@Suite struct SingleProduceTests {
    private var request = ProduceRequest()

    init() {
        (request.acks, request.timeoutMs, request.topicData) = (-1, 1234, [.init()])
        request.topicData[0].name = "orders"
        request.topicData[0].topicId = UUID128(high: 5, low: 6)
        request.topicData[0].partitionData = [.init()]
        request.topicData[0].partitionData[0].index = 7
        request.topicData[0].partitionData[0].records = .bytes(Bytes("batch"))
    }

    @Test("whatever it takes, the generated code reads alike", arguments: ProduceRequest.versions)
    func reading(version: Int16) throws {
        let whole = request.encoded(version: version).array
        var bodies = (0...whole.count).map { Array(whole[..<$0]) }
        for place in whole.indices {
            for byte: UInt8 in [0, 1, 2, 3, 0x80, 0xff] {
                bodies.append(whole)
                bodies[bodies.count - 1][place] = byte
            }
        }
        for body in bodies {
            var reader = ByteReader(Bytes(body))
            guard let single = try? SingleProduce(reader, version: version) else {
                #expect(body != whole)
                continue
            }
            let full = try ProduceRequest(from: &reader, version: version)
            try #require(full.topicData.map(\.partitionData.count) == [1])
            let topic = full.topicData[0]
            #expect(full.transactionalId == nil)
            #expect(single.acks == full.acks && single.timeoutMs == full.timeoutMs)
            #expect(single.name == topic.name && single.topicId == topic.topicId)
            #expect(single.index == topic.partitionData[0].index)
            #expect(single.records.count == topic.partitionData[0].records?.count)
        }
    }

    @Test("its answer is the bytes of the generated one", arguments: ProduceRequest.versions)
    func writing(version: Int16) throws {
        var part = ProduceResponse.PartitionProduceResponse()
        (part.index, part.baseOffset, part.logAppendTimeMs, part.logStartOffset) = (7, 100, 200, 30)
        var response = ProduceResponse()
        response.responses = [.init()]
        response.responses[0].name = request.topicData[0].name
        response.responses[0].topicId = request.topicData[0].topicId
        response.responses[0].partitionResponses = [part]
        var writer = ByteWriter()
        ResponseHeader(correlationId: 9).encode(
            into: &writer, apiKey: .produce, apiVersion: version)
        response.encode(into: &writer, version: version)
        let expected = writer.finish().array

        let single = try SingleProduce(
            ByteReader(request.encoded(version: version)), version: version)
        let frame = single?.acknowledgement(
            correlationID: 9, baseOffset: Offset(100), logAppendTime: Timestamp(200),
            logStartOffset: Offset(30))
        #expect(frame?.array == [0, 0, 0, UInt8(expected.count)] + expected)
    }
}
