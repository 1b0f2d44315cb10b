import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Glibc
import Testing

@testable import ApusMetadata
@testable import ApusReplication

@Suite("No offset that a reader has seen is used again")
struct LeaderRecoveryTests {
    private let lone: LonePartition
    private let now = PosixClock().wall()
    private var partition: Partition { lone.partition }

    init() throws { lone = try LonePartition() }

    private func append(acks: Int16 = 1) throws -> AppendResult {
        try partition.append(batch(["a"]), acks: acks, now: now)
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

    @Test("a leader that may have lost records leaves one gap, and tells the controller its end")
    func gap() throws {
        _ = try append()
        try lone.electAfterLoss()
        #expect(try append().firstOffset == Offset(1 + OffsetGap.size))
        #expect(try append().firstOffset == Offset(2 + OffsetGap.size))
        #expect(partition.openProposal?.gapEnd == Offset(1 + OffsetGap.size))
    }

    private struct FullDisk: FileFaults {
        func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError) {
            if file.path.hasSuffix(".log") {
                throw FileError(operation: "write", path: file.path, code: ENOSPC)
            }
            try file.write(chunks, at: position)
        }
    }

    @Test("a consumer that has read lost records is not reset while the gap cannot be written")
    func noRoomForGap() throws {
        let lone = try LonePartition(files: FaultyFileSystem(FullDisk()))
        try lone.electAfterLoss()
        let refusal = #expect(throws: Refusal.self) {
            try lone.partition.read(
                from: Offset(7), isolation: .uncommitted, maxBytes: 1000, minOneBatch: true)
        }
        #expect(refusal?.code == .kafkaStorageError)
    }

    @Test("it tells the controller again if another change has come first")
    func toldAgain() throws {
        try lone.electAfterLoss()
        _ = try append()
        try lone.electAfterLoss(change: 1)
        #expect(partition.openProposal?.partitionEpoch == PartitionEpoch(1))
    }

    @Test("what follows the gap is shown only when the gap is on disk")
    func afterGap() throws {
        try lone.electAfterLoss()
        _ = try append()
        try eventually { try partition.highWatermark == Offset(1 + OffsetGap.size) }
        #expect(try partition.currentLog.recoveryPoint >= Offset(OffsetGap.size))
    }

    @Test("a leader that lacks an earlier gap goes a whole gap beyond it")
    func earlierGap() throws {
        try lone.electAfterLoss(hasFlushedRecords: false, gapEnd: OffsetGap.size + 50)
        #expect(try append().firstOffset >= Offset(2 * OffsetGap.size + 50))
    }

    @Test("a follower joins only with the gap")
    func joining() throws {
        try lone.electAfterLoss(lagging: [2])
        lone.configure(["min.insync.replicas": "2"])
        _ = try partition.highWatermark
        let told = try #require(partition.openProposal)
        partition.step(.proposalAccepted(told, inSync: told.inSync, PartitionEpoch(1)))
        try lone.fetch(by: 2, from: 0)
        #expect(partition.openProposal == nil)
        try lone.fetch(by: 2, from: OffsetGap.size)
        #expect(partition.openProposal?.inSync == [BrokerID(1), BrokerID(2)])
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
    }
}
