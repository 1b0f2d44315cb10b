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
            throw region.damage(error.description, at: position)
        }
        try region.requireProgress(from: before, to: next)
        return next
    }

    private func lend(_ records: Records, from first: Int64, _ visit: LentRecord.Visitor) throws {
        // No span outlives this closure, and each is cut with a check of its bounds.
        try unsafe records.content.withUnsafeBytes { memory in
            let content = unsafe memory.bytes
            try records.forEachPlace { place in
                if place.offset.rawValue < first { return }
                var key: RawSpan? = nil
                var value: RawSpan? = nil
                if let range = place.key.range { key = content.extracting(range) }
                if let range = place.value.range { value = content.extracting(range) }
                let record = LentRecord(
                    partition: index, offset: place.offset.rawValue,
                    timestamp: place.timestamp.rawValue)
                try visit(record, key, value, content.extracting(place.headers))
            }
        }
    }
}
