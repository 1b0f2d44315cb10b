import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// A topic with `acknowledge.after.flush` and several partitions, which node 1 leads at first.
private struct SyncedTopic {
    static let name = "synced"
    static let indices: Range<Int32> = 0..<6

    let field: ClusterField

    init(sabotage: Sabotage = .none, overrides: [String] = []) throws {
        let field = try ClusterField(overrides: overrides, sabotage: sabotage)
        self.field = field
        var request = CreateTopicsRequest(
            Self.name, partitions: -1, replicas: -1,
            configuration: [("min.insync.replicas", "2"), ("acknowledge.after.flush", "true")])
        request.topics[0].assignments = Self.indices.map { index in
            var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
            (assignment.partitionIndex, assignment.brokerIds) = (index, [1, 2, 3])
            return assignment
        }
        try #require(try field.call(1, request, version: 5)?.topics.first?.errorCode == 0)
        try field.scene.pass(milliseconds: 2000)
    }

    /// One record for each partition.
    func request(_ number: Int32) throws -> ProduceRequest {
        var request = ProduceRequest(
            try field.records(number..<number + 1), to: Self.name, partitions: Self.indices)
        (request.acks, request.timeoutMs) = (-1, 5000)
        return request
    }

    func produce(_ number: Int32) throws {
        let response = try field.call(1, try request(number), version: 9)
        let codes = response?.responses.first?.partitionResponses.map(\.errorCode)
        try #require(codes == Self.indices.map { _ in 0 })
    }

    /// Cuts the power of all nodes, starts them, and returns the least end of a partition.
    func endAfterBlackout() throws -> Int64 {
        for node in field.scene.nodes { node.losePower(.nothing) }
        try field.start([1, 2, 3])
        try field.scene.pass(milliseconds: 3000)
        var least = Int64.max
        for index in Self.indices {
            let id = TopicPartition(topic: Self.name, partition: PartitionIndex(index))
            try field.until("\(id) has an end") {
                guard let leader = field.scene.nodes.image?.partition(id)?.leader.rawValue,
                    leader >= 0,
                    let answer = try field.call(
                        leader, OffsetQuestion.end.request([id]), version: OffsetQuestion.version)?
                        .answers.first, answer.code == .noError
                else { return false }
                least = min(least, answer.offset)
                return true
            }
        }
        return least
    }
}

@Suite("Records that are acknowledged on three disks", .needsOptimiser)
struct SyncedAcknowledgementTests {
    @Test("no record waits for the end of a follower's long poll")
    func noStall() throws {
        let topic = try SyncedTopic()
        try topic.produce(0)
        for number: Int32 in 1..<12 {
            // Also with a sync that outlasts the follower's wait for it.
            if number == 6 {
                for node in topic.field.scene.nodes { node.trouble(spare: nil, slowSyncs: 15...20) }
            }
            let start = topic.field.scene.agenda.now
            try topic.produce(number)
            #expect(topic.field.scene.agenda.now.milliseconds(since: start) < 400, "\(number)")
        }
    }

    @Test(
        "a power cut of all nodes takes none of them, unless the journals are not replayed",
        arguments: [Sabotage.none, .unreplayedJournal])
    func blackout(sabotage: Sabotage) throws {
        let topic = try SyncedTopic(sabotage: sabotage)
        for number: Int32 in 0..<5 { try topic.produce(number) }
        for node in topic.field.scene.nodes {
            #expect(node.content.size(JournalFile.path(in: "/data")) != nil)
        }
        #expect(try (topic.endAfterBlackout() == 5) == (sabotage == .none))
    }

    @Test(
        "a full disk gets a journal's records; if even its room is taken, the broker asks for a restart",
        arguments: [0, -1_000_000])
    func fullDiskAfterBlackout(spare: Int) throws {
        let topic = try SyncedTopic(overrides: ["log.dirs=/data,/more", "cordoned.log.dirs=/data"])
        for number: Int32 in 0..<5 { try topic.produce(number) }
        let node = topic.field.node(1)
        let segment = "/more/synced-0/00000000000000000000.log"
        let size = try #require(node.content.size(segment))
        for node in topic.field.scene.nodes { node.losePower(.nothing) }
        node.trouble(spare: spare, slowSyncs: nil)
        node.start()
        if spare < 0 { try topic.field.until("it asks for a restart") { node.needsRestart } }
        #expect((node.content.size(segment) == size) == (spare == 0))
        node.repair()
        #expect(try topic.endAfterBlackout() == 5)
        #expect(node.content.size(segment) == size)
    }
}
