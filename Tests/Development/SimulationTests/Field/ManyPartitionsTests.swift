import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A follower of many partitions", .needsOptimiser)
struct ManyPartitionsTests {
    private static let topic = "many"
    private static let indices: Range<Int32> = 0..<60

    /// Node 1 leads all partitions.
    private func createTopic(in field: ClusterField, _ settings: [(String, String)] = []) throws {
        var request = CreateTopicsRequest(
            Self.topic, partitions: -1, replicas: -1, configuration: settings)
        request.topics[0].assignments = Self.indices.map { index in
            .with { ($0.partitionIndex, $0.brokerIds) = (index, [1, 2, 3]) }
        }
        try #require(try field.call(1, request, version: 5)?.topics.first?.errorCode == 0)
        try field.scene.pass(milliseconds: 2000)
    }

    @Test(
        "silent followers do not cost a producer a second for each partition",
        arguments: [[3], [2, 3]] as [[Int32]])
    func silence(of followers: [Int32]) throws {
        let field = try ClusterField(overrides: ["replica.lag.time.max.ms=6000"])
        try createTopic(in: field)
        let leader = field.node(1).endpoint
        for id in followers {
            field.scene.fabric.close(from: field.node(id).host, to: leader.host, port: leader.port)
        }
        let start = field.scene.agenda.now
        for index in Self.indices {
            var request = ProduceRequest(
                try field.records(0..<1), to: Self.topic, partitions: index..<index + 1)
            (request.acks, request.timeoutMs) = (-1, 10_000)
            let response = try field.call(1, request, version: 9)?.responses.first
            let expected: ErrorCode = followers.count == 1 ? .noError : .notLeaderOrFollower
            #expect(response?.partitionResponses.first?.errorCode == expected.rawValue)
        }
        #expect(field.scene.agenda.now.milliseconds(since: start) < 12_000)
    }

    @Test(
        "a follower's throttle holds for all partitions together, and all of them join",
        arguments: [false, true])
    func throttle(isStreamOpen: Bool) throws {
        let field = try ClusterField(
            of: 4, overrides: ["follower.replication.throttled.rate=20000"])
        try createTopic(in: field, [("follower.replication.throttled.replicas", "*")])
        let records = try field.records(0..<500)
        var request = ProduceRequest(records, to: Self.topic, partitions: Self.indices)
        request.acks = 1
        _ = try field.call(1, request, version: 9)
        func add(_ indices: Range<Int32>) throws {
            let move = AlterPartitionReassignmentsRequest(
                Self.topic, Array(indices), replicas: [1, 2, 3, 4])
            _ = try field.call(1, move, version: 0)
            try field.scene.pass(milliseconds: 2000)
        }
        if isStreamOpen {
            try add(0..<1)
            try add(Self.indices.dropFirst())
        } else {
            // All logs are open by the time of the first request.
            let leader = field.node(1).endpoint
            field.scene.fabric.close(from: field.node(4).host, to: leader.host, port: leader.port)
            try add(Self.indices)
            field.node(4).kill()
            field.scene.fabric.openAll()
            try field.start([4])
            try field.scene.pass(milliseconds: 2000)
        }
        let copied = Self.indices.reduce(0) {
            $0 + StoredLog("/data/\(Self.topic)-\($1)", on: field.node(4).content).content.count
        }
        #expect((40_000...42_000 + 11 * records.count).contains(copied))

        try field.scene.pass(milliseconds: Int64(Self.indices.count * records.count / 20))
        let topic = SimulatedTopic(Self.topic, partitions: 0, judge: field.scene.judge)
        let image = field.scene.nodes.image
        #expect(Self.indices.allSatisfy { topic.partition(Int($0), in: image)?.isr.count == 4 })
    }
}
