internal import ApusHTTP
internal import ApusJSONText
internal import ApusKeyPlacement
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

@Suite("The console keeps a key in its partition") struct ProduceTests {
    private static let count = 6

    private let keys = (0..<30).map { Bytes("key-\($0)") }
    private let fixture = Fixture { $0.isWritable = true }

    /// Gives two leaders a topic with each key in these partitions. A fetch returns one batch of each.
    private func fill(_ homes: (Bytes) -> [Int]) throws {
        var logs = [[Bytes]](repeating: [], count: Self.count)
        for key in keys {
            for home in homes(key) {
                var builder = RecordBatchBuilder()
                builder.append(timestamp: Timestamp(0), key: key, value: nil)
                // The checksum does not cover the base offset.
                var batch = try builder.build().array
                batch[7] = UInt8(logs[home].count)
                logs[home].append(Bytes(batch))
            }
        }
        var metadata = MetadataResponse()
        metadata.topics = [.init()]
        for index in 0..<Self.count {
            metadata.topics[0].partitions.append(.init())
            metadata.topics[0].partitions[index].partitionIndex = Int32(index)
            metadata.topics[0].partitions[index].leaderId = Int32(index % 2)
        }
        var produced = ProduceResponse()
        produced.responses = [.init()]
        produced.responses[0].partitionResponses = [.init()]
        fixture.broker.respond(with: metadata)
        fixture.broker.respond(with: produced)
        fixture.broker.script.withLock { [logs] in $0 = { Self.response(to: $0, logs) } }
    }

    private static func response(to request: any RequestMessage, _ logs: [[Bytes]])
        -> (any ResponseMessage)?
    {
        if let request = request as? ListOffsetsRequest {
            var response = ListOffsetsResponse()
            response.topics = [.init()]
            response.topics[0].partitions = request.topics[0].partitions.map { asked in
                var part = ListOffsetsResponse.ListOffsetsPartitionResponse()
                part.partitionIndex = asked.partitionIndex
                part.offset =
                    asked.timestamp == -1 ? Int64(logs[Int(asked.partitionIndex)].count) : 0
                return part
            }
            return response
        }
        guard let request = request as? FetchRequest else { return nil }
        var response = FetchResponse()
        response.responses = [.init()]
        response.responses[0].partitions = request.topics[0].partitions.map { asked in
            var part = FetchResponse.PartitionData()
            part.partitionIndex = asked.partition
            part.records = .bytes(logs[Int(asked.partition)][Int(asked.fetchOffset)])
            return part
        }
        return response
    }

    private func produce(_ key: String, more: String = "") throws -> Reply {
        try #require(
            fixture.send("POST /produce", Bytes(#"{"topic":"t","key":"\#(key)"\#(more)}"#)))
    }

    @Test("old and new keys go where the topic's writers put them", arguments: KeyHash.allCases)
    func follows(hash: KeyHash) throws {
        try fill { [hash.partition(of: $0, among: Self.count)] }
        for key in (25..<35).map({ "key-\($0)" }) {
            let expected = hash.partition(of: Bytes(key), among: Self.count)
            #expect(try JSONValue(produce(key).body)["partition"]?.text == "\(expected)")
        }
    }

    @Test("a key that is in two partitions needs one to be named")
    func split() throws {
        try fill { _ in [1, 4] }
        let refused = try produce("key-3")
        #expect(refused.status == .badRequest)
        #expect(refused.body.text?.contains("is in the partitions 1, 4") == true)
        let named = try produce("key-3", more: #","partition":"4""#)
        #expect(try JSONValue(named.body)["partition"]?.text == "4")
    }
}
