import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Elections do not wait for the logs of other topics", .needsOptimiser)
struct BulkWorkTests {
    /// A watched topic whose leader is not the active controller.
    private struct Field {
        let cluster: WatchedCluster
        let topic: WatchedTopic
        let leader: SimulatedNode
        let caller: Caller

        init() throws {
            cluster = try WatchedCluster()
            let controller = try #require(try cluster.activeController())
            let others = cluster.brokers.filter { $0 !== controller }
            leader = others[0]
            topic = try WatchedTopic(in: cluster, on: others + [controller])
            try topic.write()
            caller = Caller(cluster.scene, to: controller)
            caller.start()
            _ = try caller.call(ApiVersionsRequest(), version: 0)
        }

        /// More logs than the publication lane takes on itself.
        func creation(of name: String) -> CreateTopicsRequest {
            CreateTopicsRequest(name, partitions: 70, replicas: 3)
        }

        func hasLog(_ name: String, on node: SimulatedNode) -> Bool {
            node.content.node("/data/\(name)") != nil
        }

        func waitUntil(_ name: String, exists: Bool) throws {
            try cluster.until {
                let isSo = cluster.brokers.allSatisfy { !$0.isUp || hasLog(name, on: $0) == exists }
                return isSo ? nil : "\(name) is \(exists ? "missing" : "left")"
            }
        }
    }

    @Test("a leader is replaced while slow disks create or delete logs", arguments: [false, true])
    func failover(isDeleting: Bool) throws {
        let field = try Field()
        defer { field.caller.stop() }
        let scene = field.cluster.scene
        if isDeleting {
            _ = try field.caller.call(field.creation(of: "big"), version: 5)
            try field.waitUntil("big-69", exists: true)
            try scene.pass(milliseconds: 1000)
        }
        for node in field.cluster.brokers { node.slowDisk(syncMilliseconds: 200) }
        if isDeleting {
            field.caller.send(DeleteTopicsRequest("big"), version: 4)
        } else {
            field.caller.send(field.creation(of: "big"), version: 5)
        }
        try scene.pass(milliseconds: 1500)
        let start = scene.agenda.now
        field.leader.kill()
        try field.topic.write()
        #expect(scene.agenda.now.milliseconds(since: start) < 6000)
        for node in field.cluster.brokers { node.repair() }
        try field.waitUntil("big-69", exists: !isDeleting)
    }

    @Test("the controller's node responds within the timeout while its logs are created or deleted")
    func timeout() throws {
        let field = try Field()
        defer { field.caller.stop() }
        let scene = field.cluster.scene
        func expectSuccess(_ call: () throws -> Int16?) throws {
            for node in field.cluster.brokers { node.slowDisk(syncMilliseconds: 100) }
            let start = scene.agenda.now
            #expect(try call() == 0)
            #expect(scene.agenda.now.milliseconds(since: start) < 1000)
        }
        var (creation, deletion) = (field.creation(of: "big"), DeleteTopicsRequest("big"))
        (creation.timeoutMs, deletion.timeoutMs) = (1000, 1000)
        try expectSuccess { try field.caller.call(creation, version: 5)?.topics.first?.errorCode }
        try expectSuccess {
            try field.caller.call(deletion, version: 4)?.responses.first?.errorCode
        }
    }

    @Test("a silent follower leaves a partition whose log was created in the background")
    func silentFollower() throws {
        let cluster = try WatchedCluster()
        let controller = try #require(try cluster.activeController())
        let others = cluster.brokers.filter { $0 !== controller }
        let (leader, scene) = (others[0], cluster.scene)
        let replicas = (others + [controller]).map { Int32($0.id) }
        var creation = CreateTopicsRequest("big", partitions: -1, replicas: -1)
        creation.topics[0].assignments = (0..<70 as Range<Int32>).map { index in
            .with { ($0.partitionIndex, $0.brokerIds) = (index, replicas) }
        }
        leader.slowDisk(syncMilliseconds: 15)
        _ = try cluster.call(controller, creation, version: 5)
        try scene.pass(milliseconds: 4000)
        leader.repair()
        scene.fabric.close(from: others[1].host, to: leader.host, port: 9092)
        try scene.pass(milliseconds: 1000)
        let records = RecordBatchBuilder.batch([(nil, .empty)], at: scene.agenda.clock.wall())
        var request = ProduceRequest(records, to: "big")
        (request.acks, request.timeoutMs) = (-1, 6000)
        let caller = Caller(scene, to: leader)
        caller.start()
        defer { caller.stop() }
        let response = try caller.call(request, version: 9)
        #expect(response?.responses.first?.partitionResponses.first?.errorCode == 0)
    }
}
