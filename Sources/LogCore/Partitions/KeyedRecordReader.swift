internal import ApusLogEngine
internal import ApusPrimitives

/// Reads the records that entries of a key index stand for.
///
/// It reads just a record's own bytes where the entry has their position, and compares their checksum.
/// Otherwise, and if that fails, it reads the record's batch, which tells damage from compaction.
struct KeyedRecordReader {
    private let partition: PartitionCore
    private let key: RecordBytes
    /// The segment that was read last.
    private var segment: (offsets: Range<Int64>, file: any File)?
    /// The batch that was read last, from some offset on.
    private var batch: (offsets: Range<Int64>, records: [LogRecord]) = (0..<0, [])
    /// An entry's record has been removed, perhaps for a newer one that the index did not have yet.
    var hasMissed = false

    init(_ key: RecordBytes, in partition: PartitionCore) {
        self.key = key
        self.partition = partition
    }

    /// The record of an entry of `page`; nil if it is gone or has another key.
    mutating func record(
        of entry: KeyEntry, in page: borrowing KeyIndex.Page
    ) throws(LogStoreError) -> LogRecord? {
        let hasPosition = entry.byteCount > key.count && entry.offset >= page.firstUnmoved
        if hasPosition, let record = try recordAtPosition(of: entry) { return record }
        guard let record = try recordInBatch(at: entry.offset) else {
            hasMissed = true
            if try entry.offset >= partition.startOffset { partition.keyIndex.noteMovedRecord() }
            return nil
        }
        guard record.key == key else { return nil }
        if hasPosition { partition.keyIndex.noteMovedRecord() }
        // A history must not keep a whole batch in memory for each of its records.
        return record.detached()
    }

    private mutating func recordAtPosition(of entry: KeyEntry) throws(LogStoreError) -> LogRecord? {
        if segment?.offsets.contains(entry.offset) != true {
            segment = try partition.calling { [partition] () throws(LogError) in
                try partition.log.segmentFile(holding: Offset(entry.offset))
            }
        }
        guard let bytes = try? segment?.file.read(count: entry.byteCount, at: Int(entry.position)),
            KeyEntry.checksum(of: bytes, keyCount: key.count) == entry.checksum,
            bytes.slice(0..<key.count) == key.bytes
        else { return nil }
        return try? LogRecord(
            fromKeyOn: bytes, keyCount: key.count, partition: partition.index, offset: entry.offset,
            timestamp: entry.timestamp)
    }

    private mutating func recordInBatch(at offset: Int64) throws(LogStoreError) -> LogRecord? {
        if !batch.offsets.contains(offset) {
            do throws(LogStoreError) {
                let chunk = try partition.read(from: offset, maxBytes: 1)
                batch = (offset..<chunk.next, chunk.records)
            } catch {
                if case .offsetOutOfRange = error { return nil }
                throw error
            }
        }
        let records = batch.records
        let index = KeyRun.bisect(records.indices) { records[$0].offset < offset }
        return index < records.count && records[index].offset == offset ? records[index] : nil
    }
}
