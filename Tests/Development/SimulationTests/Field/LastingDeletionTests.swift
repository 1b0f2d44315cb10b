import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("An acknowledged DeleteRecords lasts")
struct LastingDeletionTests {
    @Test("every replica has the new start on its disk, and a power cut brings no record back")
    func powerCut() throws {
        let field = try ClusterField(overrides: [NodeSettings.syncing(true)])
        try field.insist(try field.records(0..<5))
        try field.insist(try field.records(5..<10))
        try field.requireEqualReplicas()
        // So a replica that answered before its sync would be seen.
        let leader = try field.leader()
        for id in field.replicas where id != leader {
            field.node(id).slowDisk(syncMilliseconds: 50)
        }
        var request = DeleteRecordsRequest.with { $0.timeoutMs = 5000 }
        request.topics = [
            .with { ($0.name, $0.partitions) = (ClusterField.topicName, [.with { $0.offset = 5 }]) }
        ]
        let response = try field.call(leader, request, version: 2)
        #expect(response?.topics.first?.partitions.first?.errorCode == 0)
        for node in field.scene.nodes { node.losePower(.nothing) }
        for node in field.scene.nodes {
            let stored = node.content.content("/data/log-start-offset-checkpoint") ?? []
            #expect(
                String(decoding: stored, as: UTF8.self).split(separator: "\n").contains("field 0 5")
            )
        }
        try field.start(field.replicas)
        try field.requireRecords(5..<10, from: 5)
        #expect(try field.read(at: try field.leader())?.code == .offsetOutOfRange)
    }
}
