import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusRequests

@Suite("Produce is read and answered as the generated code does it") struct FlatProduceTests {
    private var request = produceRequest("orders", Bytes("batch"), partition: 7)

    init() {
        let tags = [1, 300].map { TaggedField(tag: $0, content: Bytes("tag")) }
        request.transactionalId = "id"
        request.topicData[0].topicId = UUID128(high: 5, low: 6)
        request.topicData[0].partitionData += [.init()]
        request.topicData[0].partitionData[0].unknownTaggedFields = tags
        request.topicData[0].unknownTaggedFields = tags
        let long = Bytes([UInt8](repeating: 1, count: 130))
        request.topicData += [.init()] + produceRequest("größe", long).topicData
        request.unknownTaggedFields = tags
    }

    private func walk(_ flat: FlatProduceRequest) -> [String] {
        var (lines, position) = ([String](), flat.topics)
        for _ in 0..<flat.topicCount {
            let topic = flat.topic(at: position)
            lines.append("\(flat.name(of: topic).text ?? "?") \(topic.id)")
            position = topic.batches
            for _ in 0..<topic.batchCount {
                let (index, records) = flat.batch(at: &position)
                lines.append("\(index) \(records.array)")
            }
            flat.endTopic(at: &position)
        }
        return lines
    }

    private func walk(_ full: ProduceRequest) -> [String] {
        var lines: [String] = []
        for topic in full.topicData {
            lines.append("\(topic.name) \(topic.topicId)")
            for data in topic.partitionData {
                var records: [UInt8] = []
                if case .bytes(let bytes) = data.records { records = bytes.array }
                lines.append("\(data.index) \(records)")
            }
        }
        return lines
    }

    @Test("damaged requests are taken and refused alike", arguments: [Int16(3), 8, 9, 12, 13])
    func reading(version: Int16) throws {
        let whole = request.encoded(version: version).array
        var bodies = (0...whole.count).map { Array(whole[..<$0]) }
        for place in whole.indices where whole[place] != 1 || place < 100 {
            for byte: UInt8 in [0, 1, 2, 0x80, 0xff] {
                bodies.append(whole)
                bodies[bodies.count - 1][place] = byte
            }
        }
        var taken = 0
        for body in bodies {
            var ours = ByteReader(Bytes(body), elements: 50)
            var theirs = ours
            let flat = Result { () throws(DecodeError) in
                try FlatProduceRequest(from: &ours, version: version)
            }
            let full = Result { () throws(DecodeError) in
                try ProduceRequest(from: &theirs, version: version)
            }
            switch (flat, full) {
            case (.success(let flat), .success(let full)):
                taken += 1
                #expect(walk(flat) == walk(full))
                #expect(flat.transactionalID == full.transactionalId)
                #expect(flat.acks == full.acks && flat.timeoutMs == full.timeoutMs)
                #expect(
                    ours.position == theirs.position && ours.elementsLeft == theirs.elementsLeft)
            case (.failure(let flat), .failure(let full)): #expect(flat == full)
            default: Issue.record("only one takes \(body)")
            }
        }
        #expect(taken > 50 && taken < bodies.count)
    }

    @Test("the response has the bytes of the generated one", arguments: ProduceRequest.versions)
    func writing(version: Int16) {
        var (request, memo) = (request, ConnectionMemo())
        request.topicData[1].name = String(repeating: "n", count: 200)
        request.topicData[1].partitionData = Array(repeating: .init(), count: 130)
        var flat = FlatProduceResponse(
            to: FlatProduceRequest(request, version: version), correlationID: 9, &memo)
        var full = ProduceResponse()
        full.throttleTimeMs = 77
        for topic in request.topicData {
            flat.beginTopic(Bytes(topic.name), topic.topicId, partitions: topic.partitionData.count)
            var answer = ProduceResponse.TopicProduceResponse()
            (answer.name, answer.topicId) = (topic.name, topic.topicId)
            for data in topic.partitionData {
                flat.add(
                    partition: data.index, baseOffset: Offset(100), logAppendTime: Timestamp(200),
                    logStartOffset: Offset(30))
                var part = ProduceResponse.PartitionProduceResponse()
                (part.index, part.baseOffset) = (data.index, 100)
                (part.logAppendTimeMs, part.logStartOffset) = (200, 30)
                answer.partitionResponses.append(part)
            }
            flat.endTopic()
            full.responses.append(answer)
        }
        var writer = ByteWriter()
        writer.write(0 as Int32)
        ResponseHeader(correlationId: 9).encode(
            into: &writer, apiKey: .produce, apiVersion: version)
        full.encode(into: &writer, version: version)
        writer.patch(Int32(writer.count - 4), at: 0)
        let expected = writer.finish().array
        #expect(flat.frame(throttleTimeMs: 77).array == expected)
        full.throttleTimeMs = 0
        #expect(flat.decoded().encoded(version: version) == full.encoded(version: version))
    }

    @Test("a memo reads each header as it is, and keeps permissions for one principal")
    func memo() throws {
        var memo = ConnectionMemo()
        func read(_ clientID: String?, version: Int16, as user: String, tags: Bool = false) throws {
            var header = RequestHeader(
                apiKey: .produce, apiVersion: version, correlationId: 5, clientId: clientID)
            if tags { header.unknownTaggedFields = [TaggedField(tag: 1, content: Bytes("x"))] }
            var writer = ByteWriter()
            header.encode(into: &writer)
            var reader = ByteReader(writer.finish())
            try reader.skip(4)
            let head = try memo.readHead(
                .produce, version, from: &reader, of: Principal(user: user))
            #expect(head.clientID == clientID && head.correlationID == 5 && reader.remaining == 0)
            #expect(head.principal.name == user)
        }
        let basis = ConnectionMemo.Basis(MetadataImage(clusterID: ""))
        try read("a", version: 9, as: "alice")
        memo.allowWrite(topic: "t", .zero, by: basis)
        for clientID in ["a", "b", "bb", "", nil, String(repeating: "c", count: 300)] {
            for version: Int16 in [9, 9, 8] { try read(clientID, version: version, as: "alice") }
            try read(clientID, version: 9, as: "alice", tags: true)
        }
        #expect(memo.mayWrite(topic: "t", .zero, by: basis))
        try read("a", version: 9, as: "bob")
        #expect(!memo.mayWrite(topic: "t", .zero, by: basis))
        memo.allowWrite(topic: "u", .zero, by: basis)
        #expect(!memo.mayWrite(topic: "t", .zero, by: basis))
    }
}
