internal import ApusLogEngine
internal import ApusPrimitives

/// Reading by key, with the key index (`isIndexed`) or without it.
extension PartitionCore {
    /// Entries that one search of the index returns at most.
    private static let pageSize = 4096

    /// See `LogPartition.history`.
    func history(
        of key: RecordBytes, from offset: Int64, maxRecords: Int, isIndexed: Bool
    ) throws(LogStoreError) -> KeyHistory {
        try transactions.revealCommits(in: storeLog)
        let first = max(offset, 0)
        var records: [LogRecord] = []
        var unindexed: Int64? = first
        if isIndexed { unindexed = try collect(key, from: first, maxRecords, into: &records) }
        if let unindexed, records.count < maxRecords {
            try scan(for: key, in: unindexed..<Int64.max) { record in
                records.append(record)
                return records.count < maxRecords
            }
        }
        var last = records.last
        if last == nil, first > 0 {
            last = try newestRecord(of: key, below: first, isIndexed: isIndexed)
        }
        return KeyHistory(records: records, version: KeyVersion(key: key, after: last))
    }

    /// Appends the key's records that the index knows. Returns the offset from which the log has to be
    /// scanned for more, if any.
    private func collect(
        _ key: RecordBytes, from first: Int64, _ maxRecords: Int, into records: inout [LogRecord]
    ) throws(LogStoreError) -> Int64? {
        var reader = KeyedRecordReader(key, in: self)
        var next = first
        while records.count < maxRecords {
            let limit = min(maxRecords - records.count, Self.pageSize)
            let page = try keyIndex.page(
                for: key, KeySearch(offsets: next..<Int64.max, limit: limit), in: storeLog)
            if records.isEmpty { records.reserveCapacity(page.entries.count) }
            reader.hasMissed = false
            for entry in page.entries {
                if let record = try reader.record(of: entry, in: page) { records.append(record) }
                next = entry.offset + 1
            }
            if page.entries.count == limit || reader.hasMissed { continue }
            return page.isComplete ? nil : max(page.end, next)
        }
        return nil
    }

    /// The newest record of `key`, or the newest below an offset.
    func newestRecord(
        of key: RecordBytes, below bound: Int64 = .max, isIndexed: Bool
    ) throws(LogStoreError) -> LogRecord? {
        try transactions.revealCommits(in: storeLog)
        guard isIndexed else {
            let newest = try newestOffsets.newestRecord(forKey: key, in: self)
            guard let newest, newest.offset >= bound else { return newest }
            return try scanForNewest(key, in: 0..<bound)
        }
        var reader = KeyedRecordReader(key, in: self)
        var (first, newest): (Int64, LogRecord?) = (0, nil)
        // If compaction has removed a record meanwhile, its successor is among those indexed since.
        repeat {
            reader.hasMissed = false
            let (record, end) = try newestIndexed(key, in: first..<bound, &reader)
            (first, newest) = (max(first, end), record ?? newest)
        } while reader.hasMissed && first < bound
        return newest
    }

    /// Also returns where the index ended when the search began.
    private func newestIndexed(
        _ key: RecordBytes, in offsets: Range<Int64>, _ reader: inout KeyedRecordReader
    ) throws(LogStoreError) -> (LogRecord?, end: Int64) {
        var search = KeySearch(offsets: offsets, limit: 1, isNewestFirst: true)
        var page = try keyIndex.page(for: key, search, in: storeLog)
        let end = page.end
        if !page.isComplete,
            let record = try scanForNewest(key, in: offsets.clamped(to: end..<Int64.max))
        {
            return (record, end)
        }
        while let entry = page.entries.first {
            if let record = try reader.record(of: entry, in: page) { return (record, end) }
            search.offsets = offsets.lowerBound..<entry.offset
            page = try keyIndex.page(for: key, search, in: storeLog)
        }
        return (nil, end)
    }

    /// - Throws: `unexpectedEndOffset` unless each key ends where its version says.
    func requireUnchanged(_ versions: [KeyVersion], isIndexed: Bool) throws(LogStoreError) {
        for version in versions {
            let newest = try newestRecord(of: version.key, isIndexed: isIndexed)
            let actual = KeyVersion(key: version.key, after: newest).endOffset
            guard actual == version.endOffset else {
                throw .unexpectedEndOffset(expected: version.endOffset, actual: actual)
            }
        }
    }

    // MARK: Without an index

    func scanForNewest(
        _ key: RecordBytes, in offsets: Range<Int64>
    ) throws(LogStoreError) -> LogRecord? {
        var newest: LogRecord?
        try scan(for: key, in: offsets) { record in
            newest = record
            return true
        }
        return newest
    }

    /// Visits the key's records among `offsets` until `visit` returns false. Records that retention
    /// deletes meanwhile are skipped.
    private func scan(
        for key: RecordBytes, in offsets: Range<Int64>, _ visit: (LogRecord) -> Bool
    ) throws(LogStoreError) {
        var next = offsets.lowerBound
        var end = min(offsets.upperBound, try stableEnd)
        while next < end {
            let chunk = try readRetained(from: next)
            for record in chunk.records where record.key == key {
                guard record.offset < offsets.upperBound, visit(record.detached()) else { return }
            }
            if chunk.next == next { return }
            next = chunk.next
            // Compaction may have removed a record for a newer one after `end`.
            if next >= end, try bounds.activeStart > end {
                end = min(offsets.upperBound, try stableEnd)
            }
        }
    }

    func warnOfKeyIndex(_ error: any Error) {
        if ending != nil { return }
        log.context.world.log(.warn, "key index of log \(log.topicPartition): \(error)")
    }
}
