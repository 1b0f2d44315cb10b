import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Requests that a follower serves", .needsOptimiser)
struct FollowerRequestTests {
    @Test("a follower describes the producers of its replica")
    func followerDescribesProducers() throws {
        let field = try ClusterField()
        try field.insist(
            try field.records(
                0..<1, producer: .init(id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: 0))
        )
        var topic = DescribeProducersRequest.TopicRequest()
        (topic.name, topic.partitionIndexes) = (ClusterField.topicName, [0])
        var request = DescribeProducersRequest()
        request.topics = [topic]
        for id in field.replicas {
            let part = try field.call(id, request, version: 0)?.topics.first?.partitions.first
            #expect(part?.errorCode == 0 && part?.activeProducers.map(\.producerId) == [7])
        }
    }
}
