internal import ApusPrimitives
internal import ApusRecordFormat

/// Where a record is that `forEachRecord` lends. Its bytes come beside it, as spans.
public struct LentRecord: Sendable, Hashable {
    /// Gets one record. The spans are valid during the call. `LogHeader.forEach(in:)` reads `headers`.
    public typealias Visitor = (
        _ record: LentRecord, _ key: RawSpan?, _ value: RawSpan?, _ headers: RawSpan
    ) throws -> Void

    /// The number of its partition: 0 upward.
    public let partition: Int
    /// Its place in the partition.
    public let offset: Int64
    /// Milliseconds since 1970-01-01 UTC; -1 where the writer gave none.
    public let timestamp: Int64
}

extension RecordBytes {
    /// A copy of lent bytes, which may be kept.
    public init(copying span: RawSpan) {
        self.init(unsafe span.withUnsafeBytes { unsafe Bytes(copying: $0) })
    }

    /// The same for a key or a value; nil where there is none.
    public init?(copying span: RawSpan?) {
        guard let span else { return nil }
        self.init(copying: span)
    }
}

extension LogHeader {
    /// Calls `body` with each header of a lent record, in the writer's order. Names are UTF-8.
    public static func forEach(
        in headers: RawSpan, _ body: (_ name: RawSpan, _ value: RawSpan?) throws -> Void
    ) rethrows {
        var position = 0
        while let (name, value) = RecordPlace.header(in: headers, at: &position) {
            var content: RawSpan? = nil
            if let range = value.range { content = headers.extracting(range) }
            try body(headers.extracting(name.range ?? 0..<0), content)
        }
    }
}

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
        let found: CommittedSlice
        do throws(LogError) {
            found = try log.readCommitted(
                from: Offset(before), upTo: Offset(end), maxBytes: room, withTrust: false)
        } catch {
            return try resumeOffset(after: translate(error), at: before)
        }
        guard let region = found.slice.region else { return end }
        if region.count > room { buffer = ByteStorage(capacity: region.count) }
        var batches = RecordBatches(try Self.bytes(of: region, in: buffer))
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
        try Self.requireProgress(from: before, to: next, in: region)
        return next
    }

    private func lend(_ records: Records, from first: Int64, _ visit: LentRecord.Visitor) throws {
        var rest = records
        // No span outlives this closure, and each is cut with a check of its bounds.
        try unsafe records.content.withUnsafeBytes { memory in
            let content = unsafe memory.bytes
            while let place = try rest.nextPlace() {
                if place.offset.rawValue < first { continue }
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
