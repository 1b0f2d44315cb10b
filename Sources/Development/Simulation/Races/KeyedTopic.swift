internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Writes keys to a compacted topic, deletes its oldest records, and reads it back.
///
/// It checks that:
/// - each key has its newest acknowledged record or a later one, unless that was deleted;
/// - after DeleteRecords has succeeded, no later leader's log begins earlier.
///
/// The topic acknowledges after the flush, so a loss of power excuses nothing.
///
/// `@unchecked Sendable`: see `SideClient`.
final class KeyedTopic: SideClient, @unchecked Sendable {
    private struct Entry {
        let offset: Int64
        let number: Int32
    }

    static let name = "keyed"
    static let creation = CreateTopicsRequest(
        name, partitions: 1, replicas: 3,
        configuration: [
            ("cleanup.policy", "compact,delete"), ("retention.ms", "-1"),
            ("min.cleanable.dirty.ratio", "0.01"), ("internal.segment.bytes", "1000"),
            ("acknowledge.after.flush", "true"),
        ])
    private static let keyCount: Int32 = 7

    private var number: Int32 = 0
    /// By key.
    private var acknowledged: [Int32: Entry] = [:]
    private var acknowledgedEnd: Int64 = 0
    /// The highest offset that it has asked to delete up to.
    private var deletionLimit: Int64 = 0
    /// The highest for which that has succeeded.
    private var deletedBelow: Int64 = 0

    init(in scene: ClusterScene, seed: UInt64) {
        super.init(Self.name, pace: 5...100, in: scene, seed: seed)
    }

    private var leader: Int32 { partition(name)?.leader.rawValue ?? -1 }

    override func step() {
        switch random.below(8) {
        case 0, 1: deleteRecords()
        case 2: askStart { [self] in read(from: $0, at: $1) }
        default: write()
        }
    }

    private func write() {
        number += 1
        let (number, key) = (number, Int32(random.below(Int(Self.keyCount))))
        let value = RecordMark(producer: key, number: number).encoded(padding: 100)
        let records = RecordBatchBuilder.batch(
            [(Bytes("\(key)"), value)], at: scene.agenda.clock.wall())
        var request = ProduceRequest(records, to: name)
        request.timeoutMs = 2000
        link.ask(leader, request, version: 12) { [self] result in
            let response = try? result.get().responses.first?.partitionResponses.first
            if succeeded(response?.errorCode, "a write", allowing: [.invalidTimestamp]),
                let offset = response?.baseOffset
            {
                acknowledged[key] = Entry(offset: offset, number: number)
                acknowledgedEnd = offset + 1
            }
            stepLater()
        }
    }

    // MARK: Deleting

    private func deleteRecords() {
        // Enough records stay for compaction to have work.
        let offset = acknowledgedEnd - Int64(15 + random.below(10))
        guard offset > deletionLimit else { return write() }
        deletionLimit = offset
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = offset
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = (name, [partition])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([topic], 2000)
        link.ask(leader, request, version: 2) { [self] result in
            let code = try? result.get().topics.first?.partitions.first?.errorCode
            // A new leader may not know yet that the offset is committed.
            guard succeeded(code, "DeleteRecords", allowing: [.offsetOutOfRange])
            else { return stepLater() }
            deletedBelow = offset
            askStart { [self] _, _ in stepLater() }
        }
    }

    /// Asks until a leader responds.
    private func askStart(_ found: @escaping @Sendable (_ start: Int64, _ leader: Int32) -> Void) {
        let id = TopicPartition(topic: name, partition: PartitionIndex(0))
        // Without the epoch, a node that has missed the latest elections might respond.
        let epoch = partition(name)?.leaderEpoch.rawValue ?? -1
        let (leader, request) = (leader, OffsetQuestion.start.request([id], epoch: epoch))
        link.ask(leader, request, version: OffsetQuestion.version) { [self] result in
            let response = try? result.get().topics.first?.partitions.first
            guard succeeded(response?.errorCode, "ListOffsets"), let start = response?.offset else {
                return link.later(5...100) { [self] in askStart(found) }
            }
            scene.judge.require(
                start <= deletionLimit,
                "\(name) begins at \(start), but only records before \(deletionLimit) were deleted")
            let hadNoRoom = scene.judge.count(of: .exitAfterFullDisk) > 0
            scene.judge.require(
                start >= deletedBelow || scene.judge.excuse(.logStartMovesBack, if: hadNoRoom),
                "\(name) begins at \(start), though records before \(deletedBelow) were deleted")
            deletedBelow = min(deletedBelow, start)
            found(start, leader)
        }
    }

    // MARK: Reading

    /// Reads at one node only, because each replica compacts by itself.
    private func read(from offset: Int64, at node: Int32, found: [Int32: Entry] = [:]) {
        let request = FetchRequest(name, partitions: [0], from: offset)
        link.ask(node, request, version: 12) { [self] result in
            let data = try? result.get().responses.first?.partitions.first
            // A deletion that timed out may still take effect.
            guard succeeded(data?.errorCode, "a fetch", allowing: [.offsetOutOfRange]), let data,
                data.highWatermark >= acknowledgedEnd
            else { return stepLater() }
            var (found, end) = (found, offset)
            do throws(BatchError) {
                if case .bytes(let bytes)? = data.records { try Self.add(bytes, to: &found, &end) }
            } catch {
                return scene.judge.accuse("\(name): the records from \(offset) on: \(error)")
            }
            if end >= data.highWatermark {
                check(found)
            } else if end > offset {
                return read(from: end, at: node, found: found)
            }
            stepLater()
        }
    }

    private static func add(
        _ bytes: Bytes, to found: inout [Int32: Entry], _ end: inout Int64
    ) throws(BatchError) {
        var batches = RecordBatches(bytes)
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            var cursor = try batch.records(decompressionLimit: 1 << 20)
            while let record = try cursor.next() {
                guard let mark = RecordMark(record.value) else { continue }
                found[mark.producer] = Entry(offset: record.offset.rawValue, number: mark.number)
            }
            end = batch.header.nextOffset.rawValue
        }
    }

    private func check(_ found: [Int32: Entry]) {
        progress += 1
        for key in 0..<Self.keyCount {
            guard let written = acknowledged[key], written.offset >= deletionLimit else { continue }
            let offset = found[key]?.offset ?? -1
            scene.judge.require(
                offset > written.offset
                    || offset == written.offset && found[key]?.number == written.number,
                "\(name) lost key \(key) at offset \(written.offset); its newest is at \(offset)")
        }
    }
}

extension FetchRequest {
    /// Without a session and a leader epoch, so only the leader serves it.
    init(_ name: String, partitions: [Int32], from offset: Int64) {
        var topic = FetchTopic()
        topic.topic = name
        topic.partitions = partitions.map { index in
            var partition = FetchPartition()
            (partition.partition, partition.fetchOffset) = (index, offset)
            partition.partitionMaxBytes = 1 << 20
            return partition
        }
        self.init()
        (maxBytes, sessionEpoch, topics) = (1 << 20, -1, [topic])
    }
}
