import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A follower with several fetchers", .needsOptimiser) struct SeveralFetchersTests {
    @Test("copies new partitions over the connection that it has, if it can make no other")
    func withoutNewConnections() throws {
        let field = try ClusterField(
            overrides: ["num.replica.fetchers=4", "replica.lag.time.max.ms=30000"])
        let leader = try field.leader()
        let followers = field.replicas.filter { $0 != leader }
        try field.insist(field.records(0..<1))
        for id in followers { field.node(id).stopConnecting() }

        let indices: Range<Int32> = 0..<6
        var topic = CreateTopicsRequest("new", partitions: -1, replicas: -1, configuration: [])
        topic.topics[0].assignments = indices.map { index in
            .with { ($0.partitionIndex, $0.brokerIds) = (index, [leader] + followers) }
        }
        try #require(try field.call(1, topic, version: 5)?.topics.first?.errorCode == 0)
        try field.scene.pass(milliseconds: 5000)

        var request = ProduceRequest(try field.records(0..<1), to: "new", partitions: indices)
        (request.acks, request.timeoutMs) = (-1, 1000)
        let response = try field.call(leader, request, version: 9)?.responses.first
        #expect(response?.partitionResponses.map(\.errorCode) == indices.map { _ in 0 })
        #expect(try field.partition().isr.count == 3 && field.leader() == leader)
    }
}
