import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A replica is moved off a stopped broker, and back", .needsOptimiser)
struct ReturningReplicaTests {
    private let field: ClusterField

    init() throws {
        field = try ClusterField(
            of: 4,
            settings: [
                ("cleanup.policy", "compact"), ("delete.retention.ms", "100"),
                ("min.cleanable.dirty.ratio", "0"), ("segment.ms", "100"),
            ], overrides: ["log.cleaner.backoff.ms=500"])
    }

    private func write(_ key: String, _ value: String?) throws {
        var builder = RecordBatchBuilder()
        builder.append(
            timestamp: field.scene.agenda.clock.wall(), key: Bytes(key),
            value: value.map { Bytes($0) })
        try field.insist(try builder.build())
        try field.scene.pass(milliseconds: 200)
    }

    private func move(to replicas: [Int32]) throws {
        let request = AlterPartitionReassignmentsRequest(
            ClusterField.topicName, [0], replicas: replicas)
        try field.until("the replicas are \(replicas)") {
            _ = try field.call(1, request, version: 0)
            return try field.partition().replicas.map(\.rawValue) == replicas
        }
    }

    private func keys(on id: Int32) throws -> Set<String?> {
        let log = StoredLog("/data/\(ClusterField.partition)", on: field.node(id).content)
        return Set(try LoggedRecord.all(in: Bytes(log.content)).map { $0.key?.text })
    }

    @Test("a key that was deleted meanwhile does not come back")
    func deletedKey() throws {
        try write("gone", "value")
        try field.requireEqualReplicas()
        field.node(4).stop()
        try field.until("the broker is down") { field.node(4).isDown }
        try move(to: [2, 3])
        try write("gone", nil)
        try field.until("the tombstone has expired") {
            try write("kept", "value")
            return try keys(on: 2) == ["kept"] && keys(on: 3) == ["kept"]
        }
        try move(to: [2, 3, 4])
        try #require(try keys(on: 4) == ["gone"])
        try field.start([4])
        try field.until("all are in sync") { try field.partition().isr.count == 3 }
        #expect(try keys(on: 4) == ["kept"])
    }
}
