import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A consumer reads from the follower in its rack, which falls behind", .needsOptimiser)
struct RackConsumerTests {
    /// Broker 4 is alone in the rack "near", and follows a partition with three records.
    private final class Field {
        let cluster: WatchedCluster
        let topic: WatchedTopic
        let leader: SimulatedNode
        let follower: SimulatedNode
        let consumer: Caller

        init() throws {
            let cluster = try WatchedCluster(settings: [
                "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"
            ])
            let follower = try cluster.scene.addBroker(
                4, host: "node-4", settings: ["broker.rack=near"])
            follower.change { $0 = DiskState() }
            follower.start()
            try cluster.scene.within(30_000, "it starts") { follower.isUp }
            self.cluster = cluster
            self.follower = follower
            leader = cluster.brokers[0]
            topic = try WatchedTopic(in: cluster, on: [leader, follower], minimumInSync: 1)
            consumer = Caller(cluster.scene, to: follower)
            consumer.start()
            try topic.write(3)
            try cluster.until { () throws(Violation) in
                try fetch(request(from: 0))?.highWatermark == 3 ? nil : "the follower lacks records"
            }
        }

        deinit { consumer.stop() }

        func request(from offset: Int64, rack: String = "near") -> FetchRequest {
            var request = WatchedTopic.fetchRequest(from: offset, isolation: 0)
            request.rackId = rack
            return request
        }

        func fetch(_ request: FetchRequest) throws(Violation) -> FetchResponse.PartitionData? {
            try consumer.probe(request, version: 12)?.responses.first?.partitions.first
        }

        func replicaThatTheLeaderPrefers() throws -> Int32? {
            try cluster.call(leader, request(from: 3), version: 12)?.responses.first?.partitions
                .first?.preferredReadReplica
        }

        func stopReplication() {
            cluster.scene.fabric.close(from: follower.host, to: leader.host, port: 9092)
        }

        func waitUntilFollowerPrefers(_ replica: Int) throws {
            try cluster.until { () throws(Violation) in
                let data = try fetch(request(from: 3))
                let isSo = data?.errorCode == 0 && data?.preferredReadReplica == Int32(replica)
                return isSo ? nil : "the follower does not prefer replica \(replica)"
            }
        }
    }

    @Test(
        "it gets what the follower has, and then stays with the leader until the follower is back")
    func outOfSync() throws {
        let field = try Field()
        #expect(try field.replicaThatTheLeaderPrefers() == 4)
        field.stopReplication()
        try field.topic.write()
        try field.waitUntilFollowerPrefers(field.leader.id)
        #expect(try field.replicaThatTheLeaderPrefers() == -1)

        var patient = field.request(from: 0)
        patient.minBytes = 1 << 20
        patient.maxWaitMs = 15_000
        let start = field.cluster.scene.agenda.now
        let earlier = try #require(try field.fetch(patient))
        #expect((earlier.records?.count ?? 0) > 0 && earlier.preferredReadReplica == -1)
        #expect(field.cluster.scene.agenda.now.milliseconds(since: start) < 1000)
        #expect(try field.fetch(field.request(from: 3, rack: "far"))?.preferredReadReplica == -1)

        field.cluster.scene.fabric.openAll()
        try field.waitUntilFollowerPrefers(-1)
    }

    @Test("a fetch that already waits in its session is sent back before its time is up")
    func parked() throws {
        let field = try Field()
        var opening = field.request(from: 3)
        opening.sessionEpoch = 0
        let session = try #require(try field.consumer.probe(opening, version: 12)).sessionId
        #expect(session != 0)
        var waiting = field.request(from: 3)
        waiting.topics = []
        waiting.sessionId = session
        waiting.sessionEpoch = 1
        waiting.maxWaitMs = 18_000
        field.stopReplication()
        // The follower is evicted only if a commit waits for it.
        var write = field.topic.nextRequest().request
        write.acks = 1
        _ = try field.cluster.call(field.leader, write, version: 9)
        let start = field.cluster.scene.agenda.now
        #expect(try field.fetch(waiting)?.preferredReadReplica == Int32(field.leader.id))
        #expect(field.cluster.scene.agenda.now.milliseconds(since: start) < WatchedCluster.promise)
    }

    @Test("it is sent back by a follower that is cut off, and cannot learn that it is out of sync")
    func cutOff() throws {
        let field = try Field()
        field.stopReplication()
        for controller in field.cluster.controllers {
            field.cluster.scene.fabric.close(
                from: field.follower.host, to: controller.host, port: 9093)
        }
        try field.topic.write()
        try field.waitUntilFollowerPrefers(field.leader.id)
        #expect(try field.replicaThatTheLeaderPrefers() == -1)
    }

    @Test("it stays with a follower that is out of sync while the partition has no leader")
    func noLeader() throws {
        let field = try Field()
        field.stopReplication()
        try field.topic.write()
        try field.waitUntilFollowerPrefers(field.leader.id)
        field.leader.kill()
        try field.waitUntilFollowerPrefers(-1)
        #expect((try field.fetch(field.request(from: 0))?.records?.count ?? 0) > 0)
    }
}
