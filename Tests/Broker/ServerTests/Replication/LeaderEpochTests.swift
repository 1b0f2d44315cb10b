import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Leader epochs over a socket")
struct LeaderEpochTests {
    /// Where an epoch of partition 0 of topic t ended, as epoch and offset.
    private func end(of epoch: Int32, _ client: TestClient) throws -> [Int64] {
        var partition = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
        partition.leaderEpoch = epoch
        var topic = OffsetForLeaderEpochRequest.OffsetForLeaderTopic()
        topic.topic = "t"
        topic.partitions = [partition]
        var request = OffsetForLeaderEpochRequest()
        request.topics = [topic]
        let part = try client.call(request).topics[0].partitions[0]
        #expect(part.errorCode == 0)
        return [Int64(part.leaderEpoch), part.endOffset]
    }

    private func currentEpoch(_ client: TestClient) throws -> Int32 {
        var request = MetadataRequest()
        request.topics = nil
        return try client.call(request).topics[0].partitions[0].leaderEpoch
    }

    @Test("a new partition knows its epoch before anything else has used it")
    func newPartition() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try end(of: 0, client) == [0, 0])
    }

    @Test("after a restart the ends of all epochs are known at the first question (KIP-320)")
    func restart() throws {
        let fixture = try BrokerFixture()
        try fixture.connect().createTopic("t")
        #expect(try fixture.connect().produce("t", batch(["x"])).errorCode == 0)
        try fixture.restart()
        let client = try fixture.connect()
        let current = try currentEpoch(client)
        #expect(current > 0)
        #expect(try end(of: current, client) == [Int64(current), 1])
        #expect(try end(of: 0, client) == [0, 1])
    }

    @Test("the start of a log that nobody has used has its epoch")
    func earliestOffset() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        let found = try client.findOffset("t", at: -2)
        #expect(found.offset == 0 && found.leaderEpoch == 0)
    }
}
