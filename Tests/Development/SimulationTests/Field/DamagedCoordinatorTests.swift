import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A coordinator whose log is damaged", .needsOptimiser)
struct DamagedCoordinatorTests {
    @Test("has it repaired at once: a base offset, a record", arguments: [5, 70])
    func repairedAtOnce(position: Int) throws {
        let field = try ClusterField()
        try field.insist(field.records(0..<20))
        let old = try field.coordinator()
        for offset: Int64 in 1...5 {
            try field.until("\(offset) is committed") {
                try field.commit(offset, at: old) == .noError
            }
        }
        let id = TopicPartition(topic: "__consumer_offsets", partition: PartitionIndex(0))
        func offsets() throws -> PartitionImage {
            try #require(field.scene.nodes.image?.partition(id))
        }
        let next = try #require(try offsets().replicas.first { $0 != BrokerID(old) }).rawValue
        field.node(next).stop()
        try field.until("\(next) has stopped") { field.node(next).isDown }
        field.node(next).change {
            $0.flip("/data/\(id)/00000000000000000000.log", bit: 3, at: position)
        }
        try field.start([next])
        try field.until("all are in sync") { try offsets().isr.count == 3 }
        field.node(old).kill()
        try #require(try field.coordinator(after: old) == next)
        try field.until("the coordinator has loaded") {
            try field.committed(at: next)?.code == .noError
        }
        #expect(try field.committed(at: next)?.offset == 5)
    }
}
