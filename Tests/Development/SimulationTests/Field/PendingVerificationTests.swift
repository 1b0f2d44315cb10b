import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite(
    "A write does not wait for its transaction's coordinator once its leader is replaced",
    .needsOptimiser)
struct PendingVerificationTests {
    /// Three nodes, of which `old` cannot reach the coordinator of the transaction.
    private struct Field {
        let script: RaceScript
        let (old, new): (Int, Int)

        init() throws {
            script = try RaceScript(sabotage: .none)
            let coordinator = try Self.coordinator(keyType: 1, in: script)
            let others = [1, 2, 3].filter { $0 != coordinator }
            (old, new) = (others[0], others[1])
        }

        @discardableResult
        static func coordinator(keyType: Int8, in script: RaceScript) throws -> Int {
            let lookup = FindCoordinatorRequest.with { ($0.key, $0.keyType) = ("id", keyType) }
            for _ in 0..<50 {
                let found = try script.field.caller(1).call(lookup, version: 3)
                if let found, found.errorCode == 0 { return Int(found.nodeId) }
                try script.scene.pass(milliseconds: 200)
            }
            throw Violation("there is no coordinator")
        }

        /// Elects the node for the topic's first partition.
        func elect(_ leader: Int, for topic: String) throws {
            let replicas = ([leader] + [1, 2, 3].filter { $0 != leader }).map(Int32.init)
            let order = AlterPartitionReassignmentsRequest(topic, [0], replicas: replicas)
            _ = try script.field.caller(new).call(order, version: 0)
            var election = ElectLeadersRequest()
            election.topicPartitions = [.with { ($0.topic, $0.partitions) = (topic, [0]) }]
            _ = try script.field.caller(new).call(election, version: 2)
            let id = TopicPartition(topic: topic, partition: PartitionIndex(0))
            try script.wait(until: "node \(old) knows the leader") {
                script.field.node(old).image?.partition(id)?.leader == BrokerID(Int32(leader))
            }
        }

        /// Sends the request to `old`, and replaces that as the leader while the request waits.
        func response<Request: RequestMessage>(
            to request: Request, followedBy next: Request? = nil, version: Int16,
            writing topic: String
        ) throws -> Request.Response {
            _ = try script.field.caller(old).call(ApiVersionsRequest(), version: 0)
            script.mute(old, at: 6 - old - new)
            let start = script.scene.agenda.now
            let pending = script.send(request, version: version, over: script.field.caller(old))
            try script.scene.pass(milliseconds: 100)
            if let next { script.field.caller(old).send(next, version: version) }
            try elect(new, for: topic)
            let response = try script.response(to: pending)
            #expect((100..<1000).contains(script.scene.agenda.now.milliseconds(since: start)))
            return response
        }
    }

    @Test(
        "a producer gets retriable errors, also for a partition that has kept its leader",
        arguments: [false, true])
    func records(anotherRequestWaits: Bool) throws {
        let field = try Field()
        let replicas = [field.old, field.new, 6 - field.old - field.new]
        try field.script.createTopic(replicas: [replicas, replicas, replicas])
        var builder = RecordBatchBuilder(
            producer: .init(id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: field.script.scene.agenda.clock.wall(), key: nil, value: nil)
        let batch = try builder.build()
        func request(to partitions: Range<Int32>) -> ProduceRequest {
            var request = ProduceRequest(batch, to: RaceScript.topic, partitions: partitions)
            request.transactionalId = "id"
            return request
        }
        let response = try field.response(
            to: request(to: 0..<2), followedBy: anotherRequestWaits ? request(to: 2..<3) : nil,
            version: 12, writing: RaceScript.topic)
        let codes = response.responses[0].partitionResponses.map {
            ErrorCode(rawValue: $0.errorCode)
        }
        #expect(codes == [.notLeaderOrFollower, .notEnoughReplicas])
    }

    @Test("a producer that sends offsets gets NOT_COORDINATOR")
    func offsets() throws {
        let field = try Field()
        try field.script.createTopic(replicas: [[field.old]])
        try Field.coordinator(keyType: 0, in: field.script)
        try field.elect(field.old, for: CoordinatorTopic.offsets)
        try field.script.scene.pass(milliseconds: 200)
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.producerId) = ("id", "id", 7)
        request.topics = [.with { ($0.name, $0.partitions) = (RaceScript.topic, [.init()]) }]
        let response = try field.response(
            to: request, version: 5, writing: CoordinatorTopic.offsets)
        #expect(response.topics[0].partitions[0].errorCode == ErrorCode.notCoordinator.rawValue)
    }
}
