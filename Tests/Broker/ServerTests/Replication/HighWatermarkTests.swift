import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusReplication

@Suite("The high watermark of a log that nobody has used since the start")
struct HighWatermarkTests {
    private let lone: LonePartition
    private let now = PosixClock().wall()
    private var log: Log { lone.partition.currentLog }

    init() throws { lone = try LonePartition() }

    private func fill() throws {
        _ = try log.append(batch(["a", "b"]), leaderEpoch: LeaderEpoch(4), now: now)
    }

    @Test("goes on from its checkpoint under a leader that is alone, although nobody asks")
    func unasked() throws {
        try fill()
        log.highWatermark = .zero
        lone.partition.advanceIdleHighWatermark()
        #expect(log.highWatermark == Offset(2))
    }

    @Test("does not go back when its only replica gets company")
    func company() throws {
        try fill()
        try lone.elect(1, epoch: 6, followers: [2])
        #expect(try lone.partition.highWatermark == Offset(2))
    }

    @Test("lets a follower join who has reached it, although its records cannot be read")
    func failedRead() throws {
        try lone.elect(1, epoch: 6, followers: [2], lagging: [3])
        let long = String(repeating: "x", count: 5000)
        for _ in 0..<3 { _ = try lone.partition.append(batch([long]), acks: 1, now: now) }
        try PosixFileSystem().open(lone.firstSegment, .readWrite).truncate(to: 0)
        #expect(throws: Refusal.self) { try lone.fetch(by: 3, from: 0) }
        #expect(lone.proposed.all == ["info t-0: [1, 2, 3]"])
    }

    @Test("is not below the log's start")
    func start() throws {
        try fill()
        try log.advanceLogStart(to: Offset(1))
        log.highWatermark = .zero
        try lone.elect(1, epoch: 6, followers: [2])
        #expect(try lone.partition.highWatermark == Offset(1))
    }

    @Test("has not passed a marker that a follower gets with its first records")
    func firstCopy() throws {
        let writer = TransactionalWriter(id: ProducerID(7), epoch: ProducerEpoch(0))
        var builder = RecordBatchBuilder(
            producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: now, key: nil, value: nil)
        let marker = AppendedMarker(
            writer: writer, isCommit: true, raisesEpoch: false, coordinatorEpoch: 0)
        var records: [UInt8] = []
        for (offset, bytes) in [try builder.build(), try marker.batch(at: now)].enumerated() {
            var batch = try RecordBatch(atFrontOf: bytes)
            batch.stamp(baseOffset: Offset(Int64(offset)), leaderEpoch: LeaderEpoch(6))
            records += bytes.array
        }
        try lone.elect(2, epoch: 6)
        try lone.partition.copy(
            Bytes(records), in: lone.partition.generation, at: .zero, highWatermark: Offset(1),
            logStart: .zero
        )
        #expect(try log.logEndOffset == Offset(2) && log.lastStableOffset == .zero)
    }
}
