import ApusCoordination
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("A coordinator's word that a transaction is open")
struct VerificationTests {
    private let writer = TransactionalWriter(id: ProducerID(7), epoch: ProducerEpoch(0))

    @Test("counts for nothing once another broker has led: it may have written the marker")
    func leaderReturns() throws {
        let lone = try LonePartition()
        func append(_ proof: TransactionProof) throws -> ErrorCode {
            let now = PosixClock().wall()
            var builder = RecordBatchBuilder(
                producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: 0),
                isTransactional: true)
            builder.append(timestamp: now, key: nil, value: nil)
            let terms = AppendTerms(transaction: .within(TransactionalWrite(by: writer, proof)))
            do {
                _ = try lone.partition.append(try builder.build(), acks: 1, now: now, on: terms)
                return .noError
            } catch let refusal as Refusal {
                return refusal.code
            }
        }
        let old = try lone.partition.proofNeeded(by: writer)
        try lone.elect(2, epoch: 6)
        try lone.elect(1, epoch: 7)
        #expect(try append(old) == .notLeaderOrFollower)
        let new = try lone.partition.proofNeeded(by: writer)
        #expect(try append(old) == .notLeaderOrFollower)
        #expect(try append(new) == .noError)
    }

    @Test("later records do not overtake those that waited for it in the last leader epoch")
    func order() throws {
        let lone = try LonePartition()
        _ = try lone.partition.proofNeeded(by: writer, sequence: 0)
        try lone.elect(1, epoch: 6)
        let refusal = #expect(throws: Refusal.self) {
            try lone.partition.proofNeeded(by: writer, sequence: 1)
        }
        #expect(refusal?.code == .outOfOrderSequenceNumber)
    }
}
