import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Reading from the closest replica (KIP-392)", .serialized)
struct ClosestReplicaTests {
    private let cluster: ClusterFixture

    init() throws {
        cluster = try ClusterFixture(
            of: 3,
            [
                "broker.rack=rack-#",
                "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
            ])
        try cluster.start([1, 2, 3])
    }

    private func fetch(
        from offset: Int64, at node: Int, rack: String, maxWaitMs: Int32 = 0
    ) throws -> FetchResponse.PartitionData {
        var request = fetchRequest("t", from: offset, maxWaitMs: maxWaitMs)
        request.rackId = rack
        let response = try cluster.connect(to: node).call(request, version: 12)
        return try #require(response.responses.first?.partitions.first)
    }

    @Test("a leader names the replica in the consumer's rack, which has the records")
    func rack() throws {
        let leader = try cluster.fill("t", ["a", "b"])
        let follower = leader % 3 + 1
        let rack = "rack-\(follower)"
        try eventually {
            try fetch(from: 0, at: leader, rack: rack).preferredReadReplica == Int32(follower)
        }
        #expect(try fetch(from: 0, at: leader, rack: rack).records?.count == 0)
        for (node, rack) in [(follower, rack), (leader, "rack-\(leader)"), (leader, "elsewhere")] {
            let read = try fetch(from: 0, at: node, rack: rack, maxWaitMs: 10_000)
            #expect(read.preferredReadReplica == -1)
            #expect((read.records?.count ?? 0) > 0)
        }
    }

    @Test("a follower's consumers wait for what is committed, and get it when it comes")
    func waiting() throws {
        let leader = try cluster.fill("t", ["a"])
        let follower = leader % 3 + 1
        var request = fetchRequest("t", from: 1, maxWaitMs: 15_000)
        request.rackId = "rack-\(follower)"
        let consumer = try cluster.connect(to: follower)
        let waiting = try consumer.send(request, version: 12)
        #expect(try cluster.connect(to: leader).produce("t", batch(["b"])).errorCode == 0)
        let answer = try consumer.receive(
            FetchRequest.self, version: 12, correlation: waiting)
        let part = try #require(answer.responses.first?.partitions.first)
        #expect(part.errorCode == 0 && part.highWatermark == 2)
        #expect((part.records?.count ?? 0) > 0)
        // Beyond the log's end there is nothing to wait for.
        let beyond = try fetch(from: 9, at: follower, rack: "rack-\(follower)")
        #expect(beyond.errorCode == ErrorCode.offsetOutOfRange.rawValue)
    }

    @Test("a follower serves a consumer without a rack, and names the leader instead of an error")
    func withoutRack() throws {
        let leader = try cluster.fill("t", ["a"])
        let follower = leader % 3 + 1
        try eventually { try fetch(from: 0, at: follower, rack: "").records?.count ?? 0 > 0 }
        #expect(try fetch(from: 1, at: follower, rack: "", maxWaitMs: 10).errorCode == 0)
        let mistaken = try fetch(from: 9, at: follower, rack: "")
        #expect(mistaken.errorCode == ErrorCode.notLeaderOrFollower.rawValue)
        #expect(mistaken.currentLeader.leaderId == Int32(leader))
    }
}
