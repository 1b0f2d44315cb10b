import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings

@Suite("Partitions that move between brokers", .serialized)
struct ReassignmentTests {
    private let cluster: ClusterFixture

    init() throws {
        cluster = try ClusterFixture(of: 3)
    }

    /// Returns the error; nil takes back what is under way.
    @discardableResult
    private func reassign(_ topic: String, to replicas: [Int32]?, asked node: Int) throws -> Int16 {
        var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
        partition.replicas = replicas
        var named = AlterPartitionReassignmentsRequest.ReassignableTopic()
        (named.name, named.partitions) = (topic, [partition])
        var request = AlterPartitionReassignmentsRequest()
        request.topics = [named]
        let answer = try cluster.connect(to: node).call(request)
        #expect(answer.errorCode == 0)
        return try #require(answer.responses.first?.partitions.first).errorCode
    }

    private func isUnderWay(asked node: Int) throws -> Bool {
        var request = ListPartitionReassignmentsRequest()
        request.topics = nil
        return try !cluster.connect(to: node).call(request).topics.isEmpty
    }

    /// Nodes whose log directory has a log of the topic's first partition.
    private func holders(of topic: String) throws -> [Int32] {
        try (1...3).filter { node in
            try PosixFileSystem().list("\(cluster.directory)/\(node)").contains("\(topic)-0")
        }
    }

    /// All that is in the topic's first partition, as its leader tells it.
    private func content(of topic: String, asked node: Int) throws -> [String] {
        var leader = 0
        try eventually {
            leader = try Int(cluster.connect(to: node).partitions(of: topic).first?.leaderId ?? 0)
            return leader > 0
        }
        let client = try cluster.connect(to: leader)
        var all: [String] = []
        while true {
            // Each record has a batch of its own, so that none is missing between.
            let next = try client.values(topic, from: Int64(all.count))
            if next.isEmpty { return all }
            all += next
        }
    }

    @Test("a new replica keeps the times at which its records arrived")
    func arrival() throws {
        try cluster.start([1, 2, 3])
        try createTopic("t", on: [1])
        try eventually { try cluster.connect(to: 1).produce("t", batch(["a"])).errorCode == 0 }
        let arrival = SegmentTimes.daysAgo(3)
        try SegmentTimes(of: "t", in: "\(cluster.directory)/1").set(to: arrival)
        #expect(try reassign("t", to: [2], asked: 1) == 0)
        try eventually { try holders(of: "t") == [2] }
        #expect(try SegmentTimes(of: "t", in: "\(cluster.directory)/2").all == [arrival])
    }

    @Test(
        "a partition goes round all brokers while records are written: none is lost, no error is final"
    )
    func underLoad() throws {
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("t", replicas: 2)
        let ports = (1...3).compactMap { cluster.nodes[$0]?.listeners[0].port }
        let producer = try SteadyProducer("t", at: ports)
        for (round, target) in [[1, 2], [2, 3], [3], [1], [3, 2, 1], [2]].enumerated() {
            let before = producer.count
            let node = round % 3 + 1
            #expect(try reassign("t", to: target.map { Int32($0) }, asked: node) == 0)
            try eventually { try !isUnderWay(asked: node) }
            try eventually {
                guard let partition = try cluster.connect(to: node).partitions(of: "t").first
                else { return false }
                return partition.replicaNodes == target.map { Int32($0) }
                    && Set(partition.isrNodes) == Set(partition.replicaNodes)
            }
            try eventually { try holders(of: "t") == target.map { Int32($0) }.sorted() }
            try eventually { producer.count > before + 10 }
        }
        let outcome = producer.stop()
        #expect(outcome.failure == nil)
        let retriable: Set<ErrorCode> = [
            .notLeaderOrFollower, .unknownTopicOrPartition, .notEnoughReplicas,
            .notEnoughReplicasAfterAppend, .requestTimedOut,
        ]
        #expect(outcome.refusals.isSubset(of: retriable.map(\.rawValue)))
        // A record whose acknowledgement was cut off by a new leader epoch is written again.
        var kept: [String] = []
        for value in try content(of: "t", asked: 1) where value != kept.last { kept.append(value) }
        #expect(kept.starts(with: outcome.acknowledged))
        #expect(kept.count <= outcome.acknowledged.count + 1)
    }

    /// Creates a topic with one partition on exactly these brokers.
    private func createTopic(_ topic: String, on replicas: [Int32]) throws {
        try cluster.connect(to: 1).createTopic(topic)
        #expect(try reassign(topic, to: replicas, asked: 1) == 0)
        try eventually { try !isUnderWay(asked: 2) }
        try eventually { try holders(of: topic) == replicas }
    }

    @Test("a reassignment to a stopped broker can be canceled")
    func cancel() throws {
        try cluster.start([1, 2, 3])
        try createTopic("t", on: [1, 2])
        cluster.stop(3)
        #expect(try reassign("t", to: [3, 2], asked: 2) == 0)
        #expect(try isUnderWay(asked: 1))
        #expect(try reassign("t", to: nil, asked: 1) == 0)
        #expect(
            try reassign("t", to: nil, asked: 1) == ErrorCode.noReassignmentInProgress.rawValue)
        let client = try cluster.connect(to: 1)
        try eventually { try client.partitions(of: "t")[0].replicaNodes.sorted() == [1, 2] }
    }

    @Test("a broker that returns deletes the replica that was moved away while it was stopped")
    func movedWhileStopped() throws {
        try cluster.start([1, 2, 3])
        try createTopic("t", on: [1, 3])
        cluster.stop(3)
        #expect(try reassign("t", to: [1], asked: 1) == 0)
        #expect(try holders(of: "t").contains(3))
        try cluster.start([3])
        try eventually { try holders(of: "t") == [1] }
    }

    @Test("the topic of groups' offsets gets its replicas when more brokers come")
    func internalTopic() throws {
        let name = "__consumer_offsets"
        try cluster.start([1, 2])
        var request = FindCoordinatorRequest()
        request.key = "g"
        let client = try cluster.connect(to: 1)
        try eventually { try client.call(request, version: 3).errorCode == 0 }
        #expect(try client.partitions(of: name)[0].replicaNodes.count == 2)
        try cluster.start([3])
        try eventually { try client.partitions(of: name)[0].isrNodes.count == 3 }
    }
}
