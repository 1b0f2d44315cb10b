internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

extension PartitionCore {
    /// Lends the first committed records of `offsets`, and returns where to go on. No lock is held while
    /// `visit` runs.
    ///
    /// - Parameter buffer: takes the chunk. A larger batch replaces it.
    func lendChunk(
        of offsets: Range<Int64>, _ buffer: inout ByteStorage, _ visit: LentRecord.Visitor
    ) throws -> Int64 {
        if let ending { throw ending }
        let (before, end, room) = (offsets.lowerBound, offsets.upperBound, buffer.capacity)
        let found: StoreLog.Batches
        do throws(LogStoreError) {
            found = try storeLog.batches(from: before, upTo: Offset(end), maxBytes: room)
        } catch {
            return try resumeOffset(after: error, at: before)
        }
        guard let region = found.region else { return end }
        if region.count > room { buffer = ByteStorage(capacity: region.count) }
        log.noteScan(of: region)
        var batches = RecordBatches(try region.bytes(in: buffer))
        let limit = log.configuration.decompressionLimit
        var (position, next) = (0, before)
        do {
            while let batch = try batches.next() {
                try batch.validate(from: .log)
                if !batch.header.isVoid(found.aborted) {
                    try lend(try batch.records(decompressionLimit: limit), from: next, visit)
                }
                next = max(next, batch.header.nextOffset.rawValue)
                position = batches.position
            }
        } catch let error as BatchError {
            throw region.failure(error, at: position)
        }
        try region.requireProgress(from: before, to: next)
        return next
    }

    private func lend(_ records: Records, from first: Int64, _ visit: LentRecord.Visitor) throws {
        try records.lend(from: first) { [index] offset, timestamp, key, value, headers in
            let record = LentRecord(partition: index, offset: offset, timestamp: timestamp)
            try visit(record, key, value, headers)
        }
    }
}
