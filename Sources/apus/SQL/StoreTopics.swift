internal import ApusEventsSQL
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaSQL
internal import LogCore

/// The topics of a store that another process may have open, for queries.
struct StoreTopics: SQLTopics {
    private static let batchRecords = 4096
    private static let batchBytes = 1 << 20

    let store: ReadOnlyStore
    let decoder: SchemaDecoder
    let progress: ScanProgress

    nonisolated(nonsending) func names() async throws -> [String]? {
        try await store.topics().map(\.name)
    }

    nonisolated(nonsending) func size(of topic: String) async throws -> Int64? {
        var size: Int64 = 0
        for partition in try await store.topic(topic).partitions {
            size &+= Int64(try await partition.offsets().count)
        }
        return size
    }

    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        let topic = try await store.topic(scan.topic)
        decoder.beginTopic()
        let start: ReadPosition =
            scan.startsAtEnd ? .latest : scan.firstTime.map(ReadPosition.time) ?? .earliest
        var (offsets, total) = ([Int: Int64](), Int64(0))
        // The partitions that have not yet come to the last offset that is wanted.
        var unfinished: Set<Int> = []
        for partition in topic.partitions {
            let range = try await partition.offsets()
            let isWanted = scan.partitions.contains(Int64(partition.index))
            let first =
                isWanted
                ? min(max(scan.firstOffset, range.lowerBound), range.upperBound) : range.upperBound
            if first > range.lowerBound, !scan.startsAtEnd { offsets[partition.index] = first }
            if isWanted { unfinished.insert(partition.index) }
            total += range.upperBound - first
        }
        var (batch, bytes, count) = ([LogRecord](), 0, 0)
        /// Returns whether the batch is full.
        func add(_ record: LogRecord) -> Bool {
            batch.append(record)
            bytes += record.sizeInBytes
            if record.offset >= scan.lastOffset { unfinished.remove(record.partition) }
            return batch.count >= Self.batchRecords || bytes >= Self.batchBytes
        }
        /// Returns whether to go on.
        nonisolated(nonsending) func deliver() async throws -> Bool {
            (bytes, count) = (0, count + batch.count)
            let goesOn = try await take(LogRecordBlock(exchange(&batch, with: []), for: scan))
            progress.show(scan.topic, read: count, of: total)
            return goesOn && (scan.follows || !unfinished.isEmpty)
        }
        guard scan.follows else {
            for try await record in topic.records(from: start, resumingAt: offsets)
            where add(record) {
                guard try await deliver() else { return }
            }
            _ = try await deliver()
            return
        }
        // Not `follow`, which would not return while the topic is quiet.
        var reader = topic.reader(from: start, resumingAt: offsets)
        while true {
            let record = try reader.next()
            if let record, !add(record) { continue }
            guard try await deliver() else { return }
            if record == nil { try await Task.sleep(for: .milliseconds(50)) }
        }
    }

    var avroLayouts: [Int32: AvroLayout] { decoder.layouts }

    nonisolated(nonsending) func decode(
        _ records: [SQLRecord], of scan: SQLScan, _ take: TakeDecoded
    ) async throws -> Bool {
        try await decoder.deliver(records, of: scan, to: take)
    }
}
