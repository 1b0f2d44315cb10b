internal import ApusPrimitives

/// A record as it lies in a batch: length, attributes (no bit has a meaning), deltas to the header,
/// key, value, headers. Lengths are signed varints; -1 is null.
struct RecordFields {
    /// The bytes of a record without key, value and headers: each field takes one.
    static let leastSize = 7

    /// Where the attributes begin, the first byte after the length.
    let start: Int
    let timestampDelta: Int64
    let offsetDelta: Int
    /// The bytes that `offsetDelta` was read from.
    let offsetStart: Int
    let offsetEnd: Int
    let key: RecordPlace.Field
    let value: RecordPlace.Field
    let headerCount: Int
    let headersStart: Int
    /// Whether a header's name is as long as those of `QueueHeaders`.
    let mayHaveQueueHeaders: Bool
    /// Where the next record begins.
    let end: Int

    /// Reads record number `index` of a batch's unpacked records.
    @inline(__always)
    init(of index: Int, in content: Bytes, at position: Int) throws(BatchError) {
        self = try unsafe content.withUnsafeBytes { memory throws(BatchError) in
            var reader = unsafe FieldReader(memory, from: position)
            return try RecordFields(of: index, from: &reader)
        }
    }

    @inline(__always)
    init(of index: Int, from reader: inout FieldReader) throws(BatchError) {
        do throws(DecodeError) { try self.init(from: &reader) } catch {
            throw .record(index: index, error)
        }
    }

    @inline(__always)
    private init(from reader: inout FieldReader) throws(DecodeError) {
        let length = try reader.readVarint()
        start = reader.position
        try reader.require(length)
        end = start + length
        _ = try reader.readByte()
        timestampDelta = try reader.readVarlong()
        offsetStart = reader.position
        offsetDelta = try reader.readVarint()
        offsetEnd = reader.position
        key = try reader.readField()
        value = try reader.readField()
        headerCount = try Self.readHeaderCount(&reader, end: end)
        headersStart = reader.position
        var hasLength = false
        for _ in 0..<headerCount {
            if try Self.readHeader(&reader).name.count == QueueHeaders.nameLength {
                hasLength = true
            }
        }
        mayHaveQueueHeaders = hasLength
        guard reader.position == end else {
            throw DecodeError(
                .invalid("record declares \(length) bytes, holds \(reader.position - start)"),
                at: start)
        }
    }

    @inline(__always)
    private static func readHeaderCount(
        _ reader: inout FieldReader, end: Int
    ) throws(DecodeError) -> Int {
        let start = reader.position
        let count = try reader.readVarint()
        guard count >= 0 else { throw DecodeError(.negativeLength(count), at: start) }
        // A header has at least the two bytes of its lengths.
        guard count == 0 || count <= (end - reader.position) / 2 else {
            throw DecodeError(
                .countTooLarge(count, available: end - reader.position), at: start)
        }
        return count
    }

    @inline(__always)
    static func readHeader(
        _ reader: inout FieldReader
    ) throws(DecodeError) -> (name: RecordPlace.Field, value: RecordPlace.Field) {
        let start = reader.position
        let name = try reader.readField()
        if name.isNull { throw DecodeError(.unexpectedNull, at: start) }
        return (name, try reader.readField())
    }
}
