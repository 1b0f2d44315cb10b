import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Batches that a replica has refused", .needsOptimiser) struct RefusedBatchFieldTests {
    @Test("a new leader takes the batch after one that it refused as a follower, also after a gap")
    func refusalAsFollower() throws {
        let field = try ClusterField(of: 5, settings: [("min.insync.replicas", "1")])
        func stop(_ id: Int32) throws {
            field.node(id).stop()
            try field.until("\(id) is down") { field.node(id).isDown }
        }
        func batch(_ sequence: Int32) throws -> Bytes {
            try field.records(
                sequence..<sequence + 1,
                producer: .init(id: ProducerID(1), epoch: ProducerEpoch(0), baseSequence: sequence))
        }
        try field.insist(field.records(0..<3))
        for id in [3, 4] as [Int32] { try stop(id) }
        try field.insist(field.records(3..<6))
        try stop(5)
        field.node(5).change { disk in
            for path in disk.paths where path.hasPrefix("/data/\(ClusterField.partition)/") {
                disk.remove(path)
            }
        }
        try field.start([3, 4, 5])
        try field.requireEqualReplicas()
        #expect(try field.insist(batch(0)) >= OffsetGap.unit)

        let first = try field.leader()
        for id in field.replicas where id != first {
            #expect(try field.produce(batch(1), to: id)?.code == .notLeaderOrFollower)
        }
        try field.insist(batch(1))
        try stop(first)
        let second = try field.leader(after: first)
        try field.insist(field.records(6..<7))
        #expect(try field.produce(batch(2), to: second)?.code == .noError)
    }
}
