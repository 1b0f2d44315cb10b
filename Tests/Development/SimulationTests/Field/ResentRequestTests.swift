import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A forwarded request that is sent again", .needsOptimiser) struct ResentRequestTests {
    enum Loss: CaseIterable { case connection, controller }

    private let field: ControllerField
    private let active: Int
    private let broker: Int

    init() throws {
        field = try ControllerField()
        active = try field.activeController()
        broker = field.others(than: active)[0]
        _ = try field.caller(broker).call(CreateTopicsRequest("old", partitions: 1), version: 7)
        try field.settle()
    }

    /// The controller commits the request, and its response is lost.
    ///
    /// - Parameter meanwhile: runs between the commit and the loss.
    private func call<Request: RequestMessage>(
        _ request: Request, version: Int16, losing loss: Loss,
        meanwhile: @escaping @Sendable () -> Void = {}
    ) throws -> Request.Response? {
        let (fabric, controller, host) = (
            field.scene.fabric, field.node(active), field.node(broker).host
        )
        try field.scene.pass(milliseconds: 1000)
        fabric.close(from: controller.host, to: host)
        field.scene.agenda.after(milliseconds: 200) { meanwhile() }
        field.scene.agenda.after(milliseconds: 600) {
            for link in fabric.links
            where link.server.listenerName == "CONTROLLER" && link.server.peerAddress == host {
                link.cut(.both)
            }
            if loss == .controller { controller.kill() }
        }
        field.scene.agenda.after(milliseconds: 700) { fabric.openAll() }
        return try field.caller(broker).call(request, version: version)
    }

    private var deletion: DeleteTopicsRequest {
        var request = DeleteTopicsRequest()
        (request.topicNames, request.timeoutMs) = (["old", "unknown"], 30_000)
        return request
    }

    @Test("CreateTopics succeeds for the topic that it created", arguments: Loss.allCases)
    func create(loss: Loss) throws {
        var request = CreateTopicsRequest("new", partitions: 2)
        request.topics += CreateTopicsRequest("old", partitions: 1).topics
        let topics = try #require(try call(request, version: 7, losing: loss)).topics
        #expect(topics.map(\.errorCode) == [0, ErrorCode.topicAlreadyExists.rawValue])
        #expect(topics[0].numPartitions == 2 && topics[0].replicationFactor == 1)
        #expect(topics[0].topicId == field.scene.nodes.image?.topic(named: "new")?.id)
    }

    @Test("DeleteTopics succeeds for the topic that it deleted", arguments: Loss.allCases)
    func delete(loss: Loss) throws {
        let results = try #require(try call(deletion, version: 5, losing: loss)).responses
        #expect(results.map(\.errorCode) == [0, ErrorCode.unknownTopicOrPartition.rawValue])
        #expect(results.map(\.name) == ["old", "unknown"])
    }

    @Test("DeleteTopics spares a new topic of the same name", arguments: Loss.allCases)
    func recreated(loss: Loss) throws {
        let caller = field.caller(active)
        let first = field.scene.nodes.image?.topic(named: "old")?.id
        _ = try call(deletion, version: 5, losing: loss) {
            caller.send(CreateTopicsRequest("old", partitions: 1), version: 7)
        }
        try field.scene.pass(milliseconds: 1000)
        let id = field.scene.nodes.image?.topic(named: "old")?.id
        #expect(id != nil && id != first)
    }

    @Test("CreatePartitions succeeds for the partitions that it added", arguments: Loss.allCases)
    func grow(loss: Loss) throws {
        var topic = CreatePartitionsRequest.CreatePartitionsTopic()
        (topic.name, topic.count, topic.assignments) = ("old", 3, nil)
        var request = CreatePartitionsRequest()
        (request.topics, request.timeoutMs) = ([topic], 30_000)
        #expect(try call(request, version: 3, losing: loss)?.results.first?.errorCode == 0)
        let again = try field.caller(broker).call(request, version: 3)
        #expect(again?.results.first?.errorCode == ErrorCode.invalidPartitions.rawValue)
    }

    @Test("any other request gets its first response from the same controller")
    func other() throws {
        var user = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        (user.name, user.mechanism, user.iterations) = ("ann", 1, 4096)
        (user.salt, user.saltedPassword) = (Bytes("salt"), Bytes([UInt8](repeating: 1, count: 32)))
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = [user]
        let added = try field.caller(broker).call(request, version: 0)
        try #require(added?.results.first?.errorCode == 0)
        var deletion = AlterUserScramCredentialsRequest.ScramCredentialDeletion()
        (deletion.name, deletion.mechanism) = ("ann", 1)
        (request.upsertions, request.deletions) = ([], [deletion])
        #expect(try call(request, version: 0, losing: .connection)?.results.first?.errorCode == 0)
    }
}
