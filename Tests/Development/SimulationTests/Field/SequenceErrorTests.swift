import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A producer gets OUT_OF_ORDER_SEQUENCE_NUMBER only when that is certain", .needsOptimiser)
struct SequenceErrorTests {
    private func batch(_ sequences: Range<Int32>, in field: ClusterField) throws -> Bytes {
        try field.records(
            sequences,
            producer: .init(
                id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: sequences.lowerBound))
    }

    @Test(
        "the batches after one that found the disk full get its error",
        arguments: [0, 1] as [Int32])
    func fullDisk(written: Int32) throws {
        let field = try ClusterField()
        let leader = try field.leader()
        // It has to be committed, because the handover after the repair may lose what only the leader has.
        if written > 0 { try field.insist(batch(0..<written, in: field)) }
        // Without a majority of the controllers, the leader cannot hand over.
        for id in field.replicas where id != leader { field.node(id).pause(milliseconds: 500) }
        let produce = { (sequences: Range<Int32>) in
            try field.produce(batch(sequences, in: field), to: leader, acks: 1)?.code
        }
        field.node(leader).trouble(spare: 1000, slowSyncs: nil)
        #expect(try produce(written..<200) == .kafkaStorageError)
        #expect(try produce(200..<201) == .kafkaStorageError)
        field.node(leader).repair()
        try field.insist(batch(written..<200, in: field))
        try field.insist(batch(200..<201, in: field))
        try field.requireRecords(0..<201)
    }

    @Test("so do the batches after one that came before the broker was elected")
    func newLeader() throws {
        let field = try ClusterField()
        try field.insist(batch(0..<1, in: field))
        let old = try field.leader()
        for id in field.replicas where id != old {
            #expect(
                try field.produce(batch(1..<2, in: field), to: id)?.code == .notLeaderOrFollower)
        }
        field.node(old).kill()
        let new = try field.leader(after: old)
        try field.scene.pass(milliseconds: 200)
        #expect(try field.produce(batch(2..<3, in: field), to: new)?.code == .notLeaderOrFollower)
    }

    @Test("a deposed leader does not judge a sequence, and the real one does")
    func deposedLeader() throws {
        let field = try ClusterField()
        try field.insist(batch(0..<1, in: field))
        let old = try field.leader()
        field.isolate(old, milliseconds: 20_000)
        let new = try field.leader(after: old)
        try field.insist(batch(1..<2, in: field))
        #expect(try field.produce(batch(2..<3, in: field), to: old)?.code == .requestTimedOut)
        #expect(
            try field.produce(batch(9..<10, in: field), to: new)?.code == .outOfOrderSequenceNumber)
    }
}
