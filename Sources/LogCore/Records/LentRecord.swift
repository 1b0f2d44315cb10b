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
