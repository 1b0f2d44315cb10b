import ApusLogEngine
import ApusLogShapes
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import LogCore
import Testing

@testable import ApusGroupsAndTransactions
@testable import ApusServer

@Suite("A share group works through every shape of log as a plain model has it")
struct ShareShapeTests {
    private static let deliveryLimit: Int16 = 3

    /// What the worker says of a record: by its offset it succeeds at once, at the second attempt, or never.
    private static func verdict(on offset: Int64, _ count: Int16) -> Int8 {
        switch offset % 500 {
        case 2: 3
        case 5: 2
        default: offset % 3 == 0 && count == 1 ? 2 : 1
        }
    }

    private static func counts(of offset: Int64) -> [Int16] {
        let last = (1...deliveryLimit).first { verdict(on: offset, $0) != 2 } ?? deliveryLimit
        return Array(1...last)
    }

    @Test(
        "each committed record is done or dead-lettered", arguments: 1...12 as ClosedRange<UInt64>)
    func working(seed: UInt64) throws {
        let shape = try LogShape(seed: seed)
        let directory = "/tmp/apus-shape-\(UUID128.random(PosixRandom()))"
        defer { removeTree(directory) }
        try shape.write(to: directory, world: .posix(log: CollectedLog()))
        let queue = try ShareQueue([], ["log.dirs=\(directory)", "log.cleaner.enable=false"])
        try queue.createDeadLetterTopic()
        try queue.nameDeadLetterTopic()
        try queue.set("share.isolation.level", "read_committed")
        try queue.set("share.delivery.count.limit", "\(Self.deliveryLimit)")
        try queue.set("share.retry.backoff.ms", "1")
        var (letters, stateEpoch) = ([String](), Int32(0))
        for model in shape.partitions.map(\.model) {
            // From before the log's start, and from the middle, which may be inside a batch.
            for start in [0, (model.start + model.stableEnd) / 2] {
                stateEpoch += 1
                let topic = try ShareWorker.initialize(
                    LogShape.topic, partition: Int32(model.index), at: start,
                    stateEpoch: stateEpoch, through: queue.admin)
                let worker = ShareWorker("1", try queue.fixture.connect(), topic: topic)
                worker.partition = Int32(model.index)
                let records = model.records(from: start)
                let found = try work(worker, to: model.stableEnd, isExact: start > 0, queue)
                #expect(
                    found.keys.sorted() == records.map(\.offset), "\(model.index) from \(start)")
                for record in records {
                    let (value, counts) = (record.value?.string, Self.counts(of: record.offset))
                    #expect(found[record.offset]?.value == value)
                    #expect(found[record.offset]?.counts == counts)
                    if Self.verdict(on: record.offset, .max) != 1 { letters.append(value ?? "") }
                }
            }
        }
        #expect(try queue.admin.values("dlq.t", from: 0).sorted() == letters.sorted())
        try queue.restart()
        for model in shape.partitions.map(\.model) {
            let topic = try queue.fixture.broker.shareKey("g", LogShape.topic).topic
            try eventually {
                try ShareWorker.storedStart(
                    in: topic, partition: Int32(model.index), through: queue.admin)
                    == model.stableEnd
            }
        }
    }

    @Test(
        "offsets without a record get no letter, unless a member has rejected their records",
        arguments: [(false, false), (true, false), (false, true)])
    func emptyOffsets(copies: Bool, rejects: Bool) throws {
        let queue = try ShareQueue(
            [], ["metrics.listener=127.0.0.1:0", "log.cleaner.backoff.ms=10"])
        try queue.createDeadLetterTopic()
        try queue.nameDeadLetterTopic()
        try queue.set("errors.deadletterqueue.copy.record.enable", "\(copies)")
        try queue.set("share.delivery.count.limit", "2")
        var builder = RecordBatchBuilder(compression: .zstd)
        for key in ["a", "b", "b", "b", "c", "b"] {
            builder.append(timestamp: PosixClock().wall(), key: Bytes(key), value: Bytes(key))
        }
        // Compaction removes the whole second batch, and the first record of the third.
        let batches = [try builder.build(), try batch(["x"]), try batch(["y", "z"])]
        for bytes in batches { #expect(try queue.admin.produce("t", bytes).errorCode == 0) }
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-8×1"])
        #expect(try worker.acknowledge(0...8, as: [2]) == .noError)
        #expect(try worker.fetch().acquired == ["0-8×2"])
        let settings: [(String, String?)] = [
            ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.ms", "1"),
        ]
        #expect(try queue.admin.alter((2, "t"), settings).code == .noError)
        try eventually {
            _ = try queue.admin.produce("t", batch(["later"], key: "later"))
            return try !queue.admin.values("t", from: 0).contains("y")
        }
        #expect(try worker.acknowledge(0...8, as: [rejects ? 3 : 2]) == .noError)
        try eventually { try queue.storedStart() == 9 }
        let letters = try queue.admin.values("dlq.t", from: 0)
        #expect(copies ? letters == ["a", "c", "b", "z"] : letters.count == (rejects ? 9 : 4))
        #expect(
            try queue.fixture.scrape()["kafka_server_share_dead_letters_total"] == (rejects ? 9 : 4)
        )
    }

    /// Works until the stored start offset is `end`. Returns the deliveries by offset.
    private func work(_ worker: ShareWorker, to end: Int64, isExact: Bool, _ queue: ShareQueue)
        throws -> [Int64: (value: String?, counts: [Int16])]
    {
        var found: [Int64: (value: String?, counts: [Int16])] = [:]
        try eventually {
            var request = worker.request(maxWaitMs: 5)
            (request.maxRecords, request.shareAcquireMode) = (end > 100 ? 700 : 4, isExact ? 1 : 0)
            let response = try worker.call(request)
            let (values, ranges) = (try response.values(), response.onlyPartition?.acquiredRecords)
            try #require(response.errorCode == 0 && response.onlyPartition?.errorCode ?? 0 == 0)
            var next = worker.request()
            next.maxRecords = 0
            for range in ranges ?? [] {
                var batch = ShareFetchRequest.AcknowledgementBatch()
                (batch.firstOffset, batch.lastOffset) = (range.firstOffset, range.lastOffset)
                batch.acknowledgeTypes = (range.firstOffset...range.lastOffset).map { offset in
                    guard let value = values[offset] else { return 0 }
                    found[offset, default: (value, [])].counts.append(range.deliveryCount)
                    return Self.verdict(on: offset, range.deliveryCount)
                }
                next.topics[0].partitions[0].acknowledgementBatches.append(batch)
            }
            try #require(try worker.call(next).onlyPartition?.acknowledgeErrorCode ?? 0 == 0)
            return try ShareWorker.storedStart(
                in: worker.topic, partition: worker.partition, through: queue.admin) == end
        }
        return found
    }
}
