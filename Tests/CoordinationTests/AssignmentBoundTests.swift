import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination
@testable import ApusMetadata

@Suite("The size of directory assignments") struct AssignmentBoundTests {
    @Test("a replica that is named many times leads to one record")
    func repeatedReplica() throws {
        var cluster = try Scenario()
        var topic = AssignReplicasToDirsRequest.TopicData()
        topic.topicId = cluster.create(Scenario.topic("t"))[0].topicId
        topic.partitions = Array(repeating: .init(), count: 100)
        var directory = AssignReplicasToDirsRequest.DirectoryData()
        (directory.id, directory.topics) = (UUID128(high: 9, low: 201), [topic])
        var request = AssignReplicasToDirsRequest()
        request.brokerEpoch = try #require(cluster.image.broker(BrokerID(0))).epoch.rawValue
        request.directories = [directory, directory]
        let decision = cluster.machine.assignReplicasToDirs(request)
        let records = decision.records.count
        #expect(records == 1)
        let codes = decision.response.directories.flatMap(\.topics).flatMap(\.partitions)
            .map(\.errorCode)
        #expect(codes.first == 0)
        #expect(Set(codes.dropFirst()) == [ErrorCode.invalidRequest.rawValue])
    }
}
