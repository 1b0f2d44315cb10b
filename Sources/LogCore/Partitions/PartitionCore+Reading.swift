internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

extension PartitionCore {
    /// Records and where to read on.
    struct Chunk: Sendable {
        var records: [LogRecord]
        var next: Int64

        /// Makes room for so many records more, at least twice what there was: what is asked for
        /// batch by batch must not copy all that there is each time.
        mutating func reserve(_ count: Int) {
            if records.capacity - records.count >= count { return }
            records.reserveCapacity(max(records.count + count, 2 * records.count))
        }
    }

    /// Records from `offset` on: at least one unless the partition ends there, at most
    /// `maxRecords`, and about `maxBytes` of batches, before and after unpacking: beyond that, one
    /// batch.
    ///
    /// Checksums are compared. Transactions are as a consumer of committed data sees them: what was
    /// aborted, and markers, are passed over, and reading ends before the first that is open.
    ///
    /// - Parameter isCommitted: false to read what is in open and aborted transactions, too.
    func read(
        from offset: Int64, maxBytes: Int, maxRecords: Int = .max, isCommitted: Bool = true
    ) throws(LogStoreError) -> Chunk {
        transactions.awaitEnds()
        let maxBytes = min(max(maxBytes, 1), Int(Int32.max))
        var chunk = Chunk(records: [], next: offset)
        var bytesLeft = maxBytes
        var room = maxBytes
        // Who wants few records is not to wait for many: begin with little, and read on.
        var step = maxRecords < maxBytes / 64 ? max(maxRecords * 64, 4096) : maxBytes
        while chunk.records.isEmpty
            || (chunk.records.count < maxRecords && bytesLeft > 0 && room > 0)
        {
            let before = chunk.next
            let wanted = min(step, max(bytesLeft, 1))
            let found: StoreLog.Batches
            do throws(LogStoreError) {
                found = try storeLog.batches(
                    from: before, maxBytes: wanted, isCommitted: isCommitted)
            } catch {
                chunk.next = try resumeOffset(after: error, at: before)
                continue
            }
            guard let region = found.region else { break }
            bytesLeft -= region.count
            step = min(step * 2, maxBytes)
            log.noteScan(of: region)
            let bytes = try region.bytes(in: ByteStorage(capacity: region.count))
            try decode(bytes, of: region, without: found.aborted, maxRecords, &room, into: &chunk)
            try region.requireProgress(from: before, to: chunk.next)
        }
        return chunk
    }

    /// A chunk from `offset` on, or from the start of the partition if that lies after it.
    func readRetained(from offset: Int64, maxRecords: Int = .max) throws(LogStoreError) -> Chunk {
        var first = offset
        while true {
            do throws(LogStoreError) {
                return try read(
                    from: first, maxBytes: StoreLog.chunkBytes, maxRecords: maxRecords)
            } catch {
                guard case .offsetOutOfRange(_, let start, _) = error, start > first else {
                    throw error
                }
                first = start
            }
        }
    }

    private func decode(
        _ bytes: Bytes, of region: FileRegion, without aborted: [AbortedTransaction],
        _ maxRecords: Int, _ room: inout Int, into chunk: inout Chunk
    ) throws(LogStoreError) {
        var batches = RecordBatches(bytes)
        // A batch may use up the room and give nothing, if compaction has removed its last records.
        while chunk.records.isEmpty || (chunk.records.count < maxRecords && room > 0) {
            let position = batches.position
            do throws(BatchError) {
                guard let batch = try batches.next() else { return }
                try batch.validate(from: .log)
                if batch.header.isVoid(aborted) {
                    chunk.next = max(chunk.next, batch.header.nextOffset.rawValue)
                } else {
                    try decode(batch, maxRecords, &room, into: &chunk)
                }
            } catch {
                throw region.failure(error, at: position)
            }
        }
    }

    private func decode(
        _ batch: RecordBatch, _ maxRecords: Int, _ room: inout Int, into chunk: inout Chunk
    ) throws(BatchError) {
        // The limit is behind the log's lock, and only a compressed batch needs it.
        let isCompressed = batch.header.compression != .none
        var records = try batch.records(
            decompressionLimit: isCompressed ? log.configuration.decompressionLimit : .max)
        room -= records.bytesLeft
        let wanted = min(Int(batch.header.recordCount), maxRecords - chunk.records.count)
        // No more than there can be: the count in a header is a promise only.
        chunk.reserve(min(wanted, records.bytesLeft / 7 + 1))
        let content = records.content
        while let place = try records.nextPlace() {
            guard place.offset.rawValue >= chunk.next else { continue }
            guard chunk.records.count < maxRecords else { return }
            chunk.records.append(LogRecord(place, in: content, partition: index))
            chunk.next = place.offset.rawValue + 1
        }
        chunk.next = max(chunk.next, batch.header.nextOffset.rawValue)
    }

    /// - Throws: `offsetOutOfRange` for an offset that no record here can have yet.
    func check(_ offset: Int64) throws(LogStoreError) {
        let end = try endOffset
        guard offset >= 0, offset <= end else {
            throw .offsetOutOfRange(requested: offset, start: try startOffset, end: end)
        }
    }

    /// Whether a reader gets anything from `offset` on.
    func hasRecords(from offset: Int64) throws(LogStoreError) -> Bool {
        try !read(from: offset, maxBytes: 1, maxRecords: 1).records.isEmpty
    }
}
