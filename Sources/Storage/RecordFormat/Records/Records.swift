package import ApusPrimitives

/// Reads a batch's records in order, without copying.
///
/// A record's timestamp is the header's base plus the record's own delta, or the batch's maximum
/// where the log gives the time. Not a `Sequence`, because reading a record can throw.
package struct Records: Sendable {
    private let header: RecordBatchHeader
    /// The records, unpacked.
    package let content: Bytes
    private var position = 0
    private var index = 0
    private var lastDelta = -1

    init(header: RecordBatchHeader, content: Bytes) {
        self.header = header
        self.content = content
    }

    /// Bytes of the records not yet read, unpacked.
    package var bytesLeft: Int { content.count - position }

    /// The next record, or nil after as many as the header promises.
    ///
    /// Throws when a record's lengths do not add up, its offset is not above the one before it and
    /// within the batch, or bytes are left after the last. After a throw the cursor is of no use.
    package mutating func next() throws(BatchError) -> Record? {
        guard let place = try nextPlace() else { return nil }
        return Record(
            offset: place.offset, timestamp: place.timestamp, key: bytes(at: place.key),
            value: bytes(at: place.value), headers: try headers(of: place))
    }

    /// As `next`, but says only where the record's parts lie: for who looks at most records and
    /// keeps few, or keeps them in a form of its own. Counts no references.
    @inline(__always)
    package mutating func nextPlace() throws(BatchError) -> RecordPlace? {
        guard index < Int(header.recordCount) else {
            if bytesLeft > 0 { throw .trailingBytes(bytesLeft) }
            return nil
        }
        return try pass(try RecordFields(of: index, in: content, at: position))
    }

    /// Gets a record's offset and timestamp, and its bytes for the length of the call.
    package typealias Borrower = (
        Int64, Int64, _ key: RawSpan?, _ value: RawSpan?, _ headers: RawSpan
    ) throws -> Void

    /// Lends each record that is left, from offset `first` on. It takes a fraction of the time of `nextPlace`.
    package consuming func lend(from first: Int64, to visit: Borrower) throws {
        let content = content
        // No span outlives this closure, and each is cut with a check of its bounds.
        try unsafe content.withUnsafeBytes { memory in
            let span = unsafe memory.bytes
            var reader = unsafe FieldReader(memory, from: position)
            while index < Int(header.recordCount) {
                let place = try pass(try RecordFields(of: index, from: &reader))
                if place.offset.rawValue < first { continue }
                var key: RawSpan? = nil
                var value: RawSpan? = nil
                if let range = place.key.range { key = span.extracting(range) }
                if let range = place.value.range { value = span.extracting(range) }
                try visit(
                    place.offset.rawValue, place.timestamp.rawValue, key, value,
                    span.extracting(place.headers))
            }
            if reader.remaining > 0 { throw BatchError.trailingBytes(reader.remaining) }
        }
    }

    /// Checks the next record's offset, and moves past it.
    @inline(__always)
    private mutating func pass(_ fields: RecordFields) throws(BatchError) -> RecordPlace {
        guard fields.offsetDelta > lastDelta, fields.offsetDelta <= Int(header.lastOffsetDelta)
        else {
            throw .recordOffset(
                index: index, delta: Int32(truncatingIfNeeded: fields.offsetDelta),
                lastOffsetDelta: header.lastOffsetDelta)
        }
        position = fields.end
        lastDelta = fields.offsetDelta
        index += 1
        let timestamp =
            switch header.attributes.timestampType {
            // Deltas are foreign: they may wrap, but not trap.
            case .createTime: Timestamp(header.baseTimestamp.rawValue &+ fields.timestampDelta)
            case .logAppendTime: header.maxTimestamp
            }
        return RecordPlace(
            offset: header.baseOffset.advanced(by: Int64(fields.offsetDelta)),
            timestamp: timestamp, key: fields.key, value: fields.value, index: index - 1,
            headerCount: fields.headerCount, headers: fields.headersStart..<fields.end)
    }

    /// The bytes of a key or a value that `nextPlace` has found, shared; nil for null.
    @inline(__always)
    package func bytes(at field: RecordPlace.Field) -> Bytes? {
        field.isNull ? nil : content.slice(field.start..<field.start + field.count)
    }

    /// The headers of a record that `nextPlace` has found.
    package func headers(of place: RecordPlace) throws(BatchError) -> [RecordHeader] {
        if place.headerCount == 0 { return [] }
        do throws(DecodeError) {
            return try unsafe content.withUnsafeBytes { memory throws(DecodeError) in
                var reader = unsafe FieldReader(memory, from: place.headers.lowerBound)
                var headers: [RecordHeader] = []
                headers.reserveCapacity(place.headerCount)
                for _ in 0..<place.headerCount {
                    let (name, value) = try RecordFields.readHeader(&reader)
                    headers.append(
                        RecordHeader(key: bytes(at: name) ?? .empty, value: bytes(at: value)))
                }
                return headers
            }
        } catch {
            throw .record(index: place.index, error)
        }
    }

    /// The records not yet read.
    package mutating func rest() throws(BatchError) -> [Record] {
        var records: [Record] = []
        while let record = try next() { records.append(record) }
        return records
    }
}

/// Where the parts of a record lie among its batch's unpacked records. All of it has been checked.
package struct RecordPlace: Sendable {
    /// A key or a value; null has no bytes.
    package struct Field: Sendable {
        let start: Int
        /// -1 for null.
        let count: Int

        package var isNull: Bool { count < 0 }
        /// Where its bytes are; nil for null.
        package var range: Range<Int>? { isNull ? nil : start..<start + count }
    }

    package let offset: Offset
    package let timestamp: Timestamp
    package let key: Field
    package let value: Field
    /// The record's number in its batch.
    let index: Int
    package let headerCount: Int
    package let headers: Range<Int>
}

extension RecordPlace {
    /// Finds the header that begins at `position` of a record's headers, and moves on to the next.
    /// Returns nil where none begins.
    package static func header(
        in headers: RawSpan, at position: inout Int
    ) -> (name: Field, value: Field)? {
        unsafe headers.withUnsafeBytes { memory in
            var reader = unsafe FieldReader(memory, from: position)
            defer { position = reader.position }
            return try? RecordFields.readHeader(&reader)
        }
    }
}
