import ApusPrimitives
import Testing

@testable import ApusClient

@Suite("A record for a partition that the producer does not know yet")
struct AddedPartitionTests {
    @Test("is sent once a broker lists the partition", arguments: [0, 2000] as [Int64])
    func added(after delay: Int64) throws {
        let rig = ProducerRig()
        try rig.warmUp()
        if delay == 0 { rig.leaders.append((1, 0)) }
        try rig.append("a", partition: 1)
        rig.pass(delay)
        if delay > 0 { rig.leaders.append((1, 0)) }
        rig.pass(1000)
        #expect(try rig.sent.map(\.partition) == [1])
    }

    @Test("waits in the same way if a fixed partitioner has chosen it")
    func fixed() throws {
        let rig = ProducerRig { $0.partitioner = .fixed(1) }
        try rig.warmUp()
        rig.leaders.append((1, 0))
        try rig.append("a")
        rig.pass(1000)
        #expect(try rig.sent.map(\.partition) == [1])
    }

    @Test("fails if the partition stays missing, and delays no other", arguments: [1, 60])
    func missing(blockSeconds: Int) throws {
        let rig = ProducerRig { $0.maxBlock = .seconds(blockSeconds) }
        try rig.warmUp()
        let id = try rig.append("a", partition: 1)
        #expect(try rig.append("b", partition: 0) == nil)
        try rig.answer()
        rig.pass(7000)
        #expect((rig.error(of: id) as? KafkaError)?.kind == .unknownTopic)
        let lookups = rig.lookups
        rig.pass(60_000)
        #expect(lookups < 15 && rig.lookups == lookups)
    }
}
