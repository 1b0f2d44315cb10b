import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite(
    "A node that stops cleanly sends its clients on before it closes their connections",
    .needsOptimiser)
struct CleanStopTests {
    @Test("a coordinator that was in use responds with NOT_COORDINATOR for a while")
    func coordinator() throws {
        let field = try ClusterField()
        let commit = OffsetCommitRequest(1, of: ClusterField.topicName, for: "group")
        func code(at id: Int32) throws -> Int16? {
            try field.call(id, commit, version: 8)?.topics.first?.partitions.first?.errorCode
        }
        var id: Int32 = -1
        try field.until("an offset is committed") {
            let request = FindCoordinatorRequest.with { $0.key = "group" }
            id = try field.call(1, request, version: 3)?.nodeId ?? -1
            return try id > 0 && code(at: id) == 0
        }
        field.node(id).stop()
        try field.scene.pass(milliseconds: 1500)
        try #require(!field.node(id).isDown)
        #expect(try code(at: id) == ErrorCode.notCoordinator.rawValue)
        let listed = try field.call(id % 3 + 1, MetadataRequest(), version: 9)?.brokers.map(
            \.nodeId)
        #expect(listed?.contains(id) == true, "librdkafka drops a broker that is not listed")
        try field.scene.within(10_000, "it stops") { field.node(id).isDown }
    }

    @Test("a leader that was in use names its successor")
    func leader() throws {
        let field = try ClusterField()
        // A stop waits for the metadata's reserve, which takes a simulated disk 4 s to write.
        try field.scene.pass(milliseconds: 6000)
        try field.insist(field.records(0..<1))
        let id = try field.leader()
        field.node(id).stop()
        try field.leader(after: id)
        try field.scene.pass(milliseconds: 150)
        try #require(!field.node(id).isDown)
        #expect(try field.produce(field.records(1..<2), to: id)?.code == .notLeaderOrFollower)
        try field.scene.within(1000, "it stops") { field.node(id).isDown }
    }

    @Test("a node that nobody uses stops at once")
    func idle() throws {
        let field = try ClusterField()
        let id = try field.leader()
        field.node(id).stop()
        try field.scene.within(250, "it stops") { field.node(id).isDown }
    }
}
