import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A topic with three replicas", .serialized)
struct ReplicatedTopicTests {
    private let cluster: ClusterFixture

    init() throws {
        cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
    }

    /// Waits until a node says that so many replicas are in sync. Returns the leader.
    @discardableResult
    private func waitForSync(_ count: Int, asked node: Int) throws -> Int {
        var leader = 0
        try eventually {
            guard let partition = try cluster.connect(to: node).partitions(of: "t").first else {
                return false
            }
            leader = Int(partition.leaderId)
            return partition.isrNodes.count == count && leader > 0
        }
        return leader
    }

    /// Tries again while the node has not heard yet that it leads.
    private func produce(_ value: String, to leader: Int) throws -> ErrorCode? {
        let client = try cluster.connect(to: leader)
        var code: ErrorCode?
        try eventually {
            code = ErrorCode(rawValue: try client.produce("t", batch([value])).errorCode)
            return code != .notLeaderOrFollower && code != .unknownTopicOrPartition
        }
        return code
    }

    @Test("whoever leads after a stop has every acknowledged record, and who comes back catches up")
    func leadersStop() throws {
        try cluster.connect(to: 1).createTopic("t", replicas: 3)
        var expected: [String] = []
        for round in 0..<3 {
            let leader = try waitForSync(3, asked: 1)
            for number in 0..<5 {
                let value = "\(round)-\(number)"
                #expect(try produce(value, to: leader) == .noError)
                expected.append(value)
            }
            cluster.stop(leader)
            let other = try #require((1...3).first { $0 != leader })
            let next = try waitForSync(2, asked: other)
            #expect(next != leader)
            try eventually { try cluster.connect(to: next).values("t", from: 0) == expected }
            #expect(try produce("\(round)", to: next) == .noError)
            expected.append("\(round)")
            try cluster.start([leader])
        }
        try waitForSync(3, asked: 1)
    }

    @Test("a partition goes back to its first replica when it is in sync again, when asked")
    func rebalance() throws {
        try cluster.connect(to: 1).createTopic("t", replicas: 3)
        let first = try waitForSync(3, asked: 1)
        let other = try #require((1...3).first { $0 != first })
        var request = ElectLeadersRequest()
        request.topicPartitions = nil
        cluster.stop(first)
        try waitForSync(2, asked: other)
        // Its first replica is not there. Any node hands the request on to the controller.
        for node in 1...3 where node != first {
            let refused = try cluster.connect(to: node).call(request)
            let code = refused.replicaElectionResults.first?.partitionResult.first?.errorCode
            #expect(code == ErrorCode.preferredLeaderNotAvailable.rawValue)
        }
        try cluster.start([first])
        #expect(try waitForSync(3, asked: other) != first)
        #expect(try cluster.connect(to: other).call(request).errorCode == 0)
        try eventually { try waitForSync(3, asked: other) == first }
        // Nothing is left to do.
        #expect(try cluster.connect(to: other).call(request).replicaElectionResults.isEmpty)
    }

    @Test("with fewer in sync than the minimum, acks=all is refused and nothing is written")
    func minimum() throws {
        try cluster.connect(to: 1).createTopic(
            "t", replicas: 3, settings: [("min.insync.replicas", "3")])
        let leader = try waitForSync(3, asked: 1)
        #expect(try produce("a", to: leader) == .noError)
        let follower = try #require((1...3).first { $0 != leader })
        cluster.stop(follower)
        try waitForSync(2, asked: leader)
        try eventually { try produce("b", to: leader) == .notEnoughReplicas }
        try cluster.start([follower])
        try waitForSync(3, asked: leader)
        #expect(try produce("c", to: leader) == .noError)
        #expect(try cluster.connect(to: leader).values("t", from: 0).last == "c")
    }
}
