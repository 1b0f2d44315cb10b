internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// Why a query has to do without a copy.
enum CopyFailure: Error {
    /// The copy may differ from its topic.
    case outdated
    case tooLarge
    case disk(any Error)
}

/// The records of all partitions of a table's topic, in one local compacted log.
///
/// A key is the partition, -1 and the record's key. A value is the offset, the timestamp, flags and the
/// record's value. Tombstones stay, because their key may have a row in another partition. A record
/// that queries leave out has its offset in place of the -1, so that it replaces no row.
struct CopiedRecords: Sendable {
    private static let hasKey: Int64 = 1
    private static let hasValue: Int64 = 2

    let store: CopyStore
    let log: LogPartition

    static func onDisk<Success>(_ body: () async throws -> Success) async throws -> Success {
        do { return try await body() } catch {
            throw error is CancellationError ? error : CopyFailure.disk(error)
        }
    }

    /// Returns the size of the log's segments.
    func append(_ records: [LogRecord], of table: SourceCoder) async throws -> Int {
        let copied = records.map { record in
            let isLeftOut = record.key == nil || table.rejects(SQLRecord(record, withHeaders: true))
            let flags =
                (record.key == nil ? 0 : Self.hasKey) | (record.value == nil ? 0 : Self.hasValue)
            let key = Bytes(
                numbers: Int64(record.partition), isLeftOut ? record.offset : -1,
                rest: record.key?.bytes ?? .empty)
            let value = Bytes(
                numbers: record.offset, record.timestamp, flags, rest: record.value?.bytes ?? .empty
            )
            return NewRecord(RecordBytes(value), key: RecordBytes(key), headers: record.headers)
        }
        return try await Self.onDisk {
            try await store.append(copied, to: log)
            return try await store.perform { try log.sizeInBytes() }
        }
    }

    /// Delivers the newest record of each key in each partition, because producers place keys differently.
    ///
    /// - Parameter starts: by partition, the first offset that the topic still has.
    nonisolated(nonsending) func lookUp(
        _ keys: [Bytes], from starts: [Int64], _ take: SQLTopics.Take
    ) async throws {
        for key in keys {
            let found = try await perform {
                try starts.indices.compactMap {
                    try log.newestRecord(
                        forKey: RecordBytes(Bytes(numbers: Int64($0), -1, rest: key)))
                }
            }
            guard try await take(Self.originals(of: found, from: starts)) else { return }
        }
    }

    nonisolated(nonsending) func scan(from starts: [Int64], _ take: SQLTopics.Take) async throws {
        var (next, end) = try await perform { (try log.startOffset, try log.endOffset) }
        while next < end {
            let chunk = try await perform { [next] in try log.chunk(from: next) }
            // Compaction may have removed a record for one that was appended during this scan.
            if chunk.records.count < chunk.next - next {
                end = try await perform { try log.endOffset }
            }
            guard chunk.next > next else { throw CopyFailure.outdated }
            guard try await take(Self.originals(of: chunk.records, from: starts)) else { return }
            next = chunk.next
        }
    }

    private func perform<Success: Sendable>(_ body: @escaping @Sendable () throws -> Success)
        async throws -> Success
    {
        try Task.checkCancellation()
        return try await Self.onDisk { try await store.perform(body) }
    }

    private static func originals(of copies: [LogRecord], from starts: [Int64]) throws
        -> [SQLRecord]
    {
        try copies.compactMap { copy in
            var record = SQLRecord(copy, withHeaders: true)
            guard let key = record.key, key.count >= 16, let value = record.value, value.count >= 24
            else { throw CopyFailure.outdated }
            let flags = value.load(at: 16, as: Int64.self)
            record.partition = Int(key.load(at: 0, as: Int64.self))
            record.offset = value.load(at: 0, as: Int64.self)
            record.timestamp = value.load(at: 8, as: Int64.self)
            record.key = flags & hasKey == 0 ? nil : key.slice(16..<key.count)
            record.value = flags & hasValue == 0 ? nil : value.slice(24..<value.count)
            let isKept =
                starts.indices.contains(record.partition)
                && record.offset >= starts[record.partition]
            return isKept ? record : nil
        }
    }
}
