import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusReplication

@Suite("A coordinator's word that a transaction is open")
struct VerificationTests {
    private let writer = TransactionalWriter(id: ProducerID(7), epoch: ProducerEpoch(1))

    private func append(_ proof: TransactionProof, to lone: LonePartition, sequence: Int32 = 0)
        throws -> ErrorCode
    {
        var builder = RecordBatchBuilder(
            producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: sequence),
            isTransactional: true)
        builder.append(timestamp: PosixClock().wall(), key: nil, value: nil)
        let write = TransactionalWrite(by: writer, proof)
        return append(try builder.build(), .within(write), to: lone)
    }

    private func append(
        _ batch: Bytes, _ transaction: AppendTerms.Transaction, to lone: LonePartition
    ) -> ErrorCode {
        do throws(Refusal) {
            _ = try lone.partition.append(
                batch, acks: 1, now: PosixClock().wall(), on: AppendTerms(transaction: transaction))
            return .noError
        } catch {
            return error.code
        }
    }

    private func end(_ lone: LonePartition, epoch: Int16, raisesEpoch: Bool) throws {
        let marker = AppendedMarker(
            writer: other(7, epoch: epoch), isCommit: false, raisesEpoch: raisesEpoch,
            coordinatorEpoch: 0)
        let batch = try marker.batch(at: PosixClock().wall())
        #expect(append(batch, .marker(marker), to: lone) == .noError)
    }

    private func other(_ id: Int64, epoch: Int16) -> TransactionalWriter {
        TransactionalWriter(id: ProducerID(id), epoch: ProducerEpoch(epoch))
    }

    @Test("counts for nothing once another broker has led: it may have written the marker")
    func leaderReturns() throws {
        let lone = try LonePartition()
        let old = try lone.partition.proofNeeded(by: writer)
        try lone.elect(2, epoch: 6)
        try lone.elect(1, epoch: 7)
        #expect(try append(old, to: lone) == .notLeaderOrFollower)
        let new = try lone.partition.proofNeeded(by: writer)
        #expect(try append(old, to: lone) == .notLeaderOrFollower)
        #expect(try append(new, to: lone) == .noError)
    }

    @Test("is needed again if the records that opened the transaction were truncated")
    func truncatedMeanwhile() throws {
        let lone = try LonePartition()
        #expect(try append(try lone.partition.proofNeeded(by: writer), to: lone) == .noError)
        let old = try lone.partition.proofNeeded(by: writer)
        try lone.elect(2, epoch: 6)
        try lone.partition.truncate(in: lone.partition.generation) { _ throws(LogError) in
            try? lone.elect(1, epoch: 7)
            let refusal = #expect(throws: Refusal.self) {
                try lone.partition.proofNeeded(by: writer)
            }
            #expect(refusal?.code == .notLeaderOrFollower)
            return .zero
        }
        #expect(try append(old, to: lone) == .notLeaderOrFollower)
        #expect(try append(try lone.partition.proofNeeded(by: writer), to: lone) == .noError)
    }

    @Test(
        "counts although somebody came with another epoch meanwhile", arguments: [0, 8] as [Int16])
    func zombie(epoch: Int16) throws {
        let lone = try LonePartition()
        let proof = try lone.partition.proofNeeded(by: writer)
        _ = try lone.partition.proofNeeded(by: other(7, epoch: epoch))
        #expect(try append(proof, to: lone) == .noError)
    }

    @Test(
        "counts after the marker of the transaction before, and not after that of its own",
        arguments: [
            (0, false, .noError), (1, true, .noError), (1, false, .invalidTxnState),
            (2, true, .invalidProducerEpoch), (2, false, .invalidProducerEpoch),
        ] as [(Int16, Bool, ErrorCode)])
    func markers(epoch: Int16, raisesEpoch: Bool, expected: ErrorCode) throws {
        let lone = try LonePartition()
        let proof = try lone.partition.proofNeeded(by: writer)
        try end(lone, epoch: epoch, raisesEpoch: raisesEpoch)
        #expect(try append(proof, to: lone) == expected)
    }

    @Test("is not used up by a late repetition from the transaction before")
    func duplicate() throws {
        let lone = try LonePartition()
        #expect(try append(try lone.partition.proofNeeded(by: writer), to: lone) == .noError)
        try end(lone, epoch: 1, raisesEpoch: false)
        let proof = try lone.partition.proofNeeded(by: writer, sequence: 1)
        #expect(try append(try lone.partition.proofNeeded(by: writer), to: lone) == .noError)
        #expect(try append(proof, to: lone, sequence: 1) == .noError)
    }

    @Test(
        "is asked for again where invented producers have taken its place, sooner when memory is short",
        arguments: [false, true])
    func crowded(isShort: Bool) throws {
        let lone = try LonePartition()
        if isShort { lone.partition.context.tokenMemory.take(1 << 30) }
        let proof = try lone.partition.proofNeeded(by: writer)
        for id in 0..<(isShort ? 64 : 10_000) as Range<Int64> {
            _ = try lone.partition.proofNeeded(by: other(100 + id, epoch: 0))
        }
        #expect(try append(proof, to: lone) == .notLeaderOrFollower)
        #expect(try append(try lone.partition.proofNeeded(by: writer), to: lone) == .noError)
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
        // Until the log would have forgotten them.
        lone.partition.currentLog.configuration.producerExpirationMilliseconds = 0
        _ = try lone.partition.proofNeeded(by: writer, sequence: 1)
    }
}
