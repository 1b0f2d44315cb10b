import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusReplication

@Suite("What a leader shows to readers, and how it goes on after a loss")
struct LeaderRecoveryTests {
    private let lone: LonePartition
    private let now = PosixClock().wall()
    private var partition: Partition { lone.partition }

    init() throws { lone = try LonePartition() }

    private func append(acks: Int16 = 1) throws -> AppendResult {
        try partition.append(batch(["a"]), acks: acks, now: now)
    }

    private func send(sequence: Int32) throws -> AppendResult {
        var builder = RecordBatchBuilder(
            producer: .init(id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: sequence))
        builder.append(timestamp: now, key: nil, value: nil)
        return try partition.append(try builder.build(), acks: 1, now: now)
    }

    @Test("a synced topic shows a record when it is on disk, and before it is acknowledged")
    func synced() throws {
        lone.configure(["acknowledge.after.flush": "true"])
        let result = try append()
        #expect(try partition.highWatermark == .zero)
        let shown = Guarded<Offset?>(nil)
        partition.whenAcknowledged(result) { [partition] _ in
            let highWatermark = try? partition.highWatermark
            shown.withLock { $0 = highWatermark }
        }
        try eventually { shown.withLock { $0 } != nil }
        #expect(shown.withLock { $0 } == Offset(1))
    }

    @Test("a record with acks=0 is synced and shown, although nobody waits for it")
    func unacknowledged() throws {
        lone.configure(["acknowledge.after.flush": "true"])
        _ = try append(acks: 0)
        try eventually { try partition.highWatermark == Offset(1) }
        #expect(try partition.currentLog.recoveryPoint == Offset(1))
    }

    @Test("a topic that is no longer synced shows what waits for the disk")
    func noLongerSynced() throws {
        lone.configure(["acknowledge.after.flush": "true"])
        _ = try append()
        lone.configure([:])
        #expect(try partition.highWatermark == Offset(1))
    }

    @Test("a leader that lacks committed records writes one gap, together with its next record")
    func gap() throws {
        _ = try append()
        try lone.electAfterLoss()
        #expect(try partition.highWatermark == Offset(1))
        #expect(try partition.currentLog.logEndOffset == Offset(1))
        #expect(partition.openProposal?.recovery.gapEnd == Offset(1 + OffsetGap.size))
        #expect(try append().firstOffset == Offset(1 + OffsetGap.size))
        #expect(try append().firstOffset == Offset(2 + OffsetGap.size))
    }

    @Test(
        "the gap reaches the ceiling, and is a full one if the log has passed that",
        arguments: [
            (1_000_000, 1_000_000), (1_000_003, 2_000_000), (250_000_000, 250_000_000),
            (2, 100_000_000),
        ] as [(Int64, Int64)])
    func ceiling(ceiling: Int64, skipped: Int64) throws {
        for _ in 0..<2 { _ = try append() }
        try lone.electAfterLoss(ceiling: ceiling)
        #expect(try append().firstOffset == Offset(2 + skipped))
        #expect(partition.offsetGaps.count(from: .zero, to: Offset(3 + skipped)) == 3)
    }

    @Test(
        "a log that ends where a shortened one did needs no gap",
        arguments: [1, 2, 3] as [Int64])
    func shortenedElsewhere(lostEnd: Int64) throws {
        for _ in 0..<2 { _ = try append() }
        try lone.electAfterLoss(ceiling: OffsetGap.unit, lostEnd: lostEnd)
        #expect(try append().firstOffset == Offset(lostEnd == 2 ? 2 : 2 + OffsetGap.unit))
    }

    @Test("a power cut leaves no gap")
    func powerCut() throws {
        _ = try append()
        try lone.electAfterLoss(hasFlushedRecords: true)
        #expect(try append().firstOffset == Offset(1))
        #expect(partition.openProposal?.recovery.gapEnd == .zero)
    }

    @Test("a repeated batch and a refused one leave the gap due")
    func noRecordNoGap() throws {
        _ = try send(sequence: 10)
        try lone.electAfterLoss()
        #expect(try send(sequence: 10).firstOffset == .zero)
        #expect(throws: Refusal.self) { try send(sequence: 5) }
        #expect(try partition.currentLog.logEndOffset == Offset(1))
        #expect(try send(sequence: 11).firstOffset == Offset(1 + OffsetGap.size))
        #expect(try send(sequence: 11).firstOffset == Offset(1 + OffsetGap.size))
    }

    @Test(
        "an idempotent producer goes on after its lost records, and skips no others",
        arguments: [true, false])
    func lostSequences(isGapWritten: Bool) throws {
        _ = try send(sequence: 0)
        #expect(throws: Refusal.self) { try send(sequence: 5) }
        try lone.electAfterLoss()
        if isGapWritten { _ = try append() }
        #expect(try send(sequence: 5).firstOffset > Offset(OffsetGap.size))
        #expect(
            #expect(throws: Refusal.self) { try send(sequence: 7) }?.code
                == .outOfOrderSequenceNumber)
    }

    @Test("until the next record, a consumer beyond the end is out of range, as in Kafka")
    func beyondTheEnd() throws {
        func read() throws -> PartitionSlice {
            try partition.read(
                from: Offset(7), isolation: .uncommitted, maxBytes: 1000, minOneBatch: true)
        }
        try lone.electAfterLoss()
        #expect(#expect(throws: Refusal.self) { try read() }?.code == .offsetOutOfRange)
        _ = try append()
        #expect(try read().highWatermark == Offset(1 + OffsetGap.size))
    }

    @Test("it tells the controller again if another change has come first")
    func toldAgain() throws {
        try lone.electAfterLoss()
        _ = try append()
        try lone.electAfterLoss(change: 1)
        #expect(partition.openProposal?.partitionEpoch == PartitionEpoch(1))
    }

    @Test(
        "a leader that lacks earlier gaps goes a whole gap beyond them",
        arguments: [1, 30] as [Int64])
    func earlierGaps(count: Int64) throws {
        try lone.electAfterLoss(gapEnd: count * OffsetGap.size + 50)
        #expect(try append().firstOffset == Offset((count + 2) * OffsetGap.size))
    }

    @Test(
        "open transactions are aborted only if a synced marker may be missing",
        arguments: [true, false])
    func transactions(hasFlushedRecords: Bool) throws {
        var builder = RecordBatchBuilder(
            producer: .init(id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: now, key: nil, value: nil)
        _ = try partition.append(try builder.build(), acks: 1, now: now)
        try lone.electAfterLoss(hasFlushedRecords: hasFlushedRecords)
        _ = try partition.highWatermark
        let expected = KnownProducer(
            epoch: ProducerEpoch(hasFlushedRecords ? 0 : 1), isInTransaction: hasFlushedRecords)
        #expect(try partition.currentLog.producer(ProducerID(7)) == expected)
        #expect(
            try partition.currentLog.logEndOffset
                == Offset(hasFlushedRecords ? 1 : 2 + OffsetGap.size))
    }
}
