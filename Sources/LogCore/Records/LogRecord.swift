internal import ApusLogEngine
package import ApusPrimitives
package import ApusRecordFormat

/// A record as it was read from a topic. It shares memory with the records beside it, as `RecordBytes` does.
public struct LogRecord: Sendable {
    /// Where a key or a value lies in `content`.
    private struct Place {
        var start: Int32 = 0
        /// -1 where there is none.
        var count: Int32 = -1

        /// - Precondition: the range ends less than 2 GiB after `origin`, as within any record.
        init(_ range: Range<Int>?, after origin: Int = 0) {
            if let range { (start, count) = (Int32(range.lowerBound - origin), Int32(range.count)) }
        }
    }

    /// The number of its partition: 0 upward.
    public let partition: Int
    /// Its place in the partition: 0 upward, each record above the one before it. Offsets are not
    /// always consecutive: compaction leaves gaps.
    public let offset: Int64
    /// Milliseconds since 1970-01-01 UTC; -1 where the writer gave none.
    public let timestamp: Int64
    /// Key, value and headers. One reference for all three: counting references is most of what a record costs.
    private let content: Bytes
    private let keyPlace: Place
    private let valuePlace: Place
    /// From here to the end of `content` lie the headers, in the form that they have in a batch.
    private let headersStart: Int32

    /// What the record is about; records of one key go to one partition. nil where there is none.
    public var key: RecordBytes? { bytes(at: keyPlace) }
    /// nil says, in a compacted topic, that the key is deleted.
    public var value: RecordBytes? { bytes(at: valuePlace) }

    /// In the writer's order. They are decoded at each use.
    public var headers: [LogHeader] {
        let encoded = content.slice(Int(headersStart)..<content.count)
        return RecordBytes(encoded).withSpan { span in
            var (headers, position): ([LogHeader], Int) = ([], 0)
            while let (name, value) = RecordPlace.header(in: span, at: &position) {
                headers.append(
                    LogHeader(
                        encoded.slice(name.range ?? 0..<0).text ?? "",
                        value.range.map { RecordBytes(encoded.slice($0)) }))
            }
            return headers
        }
    }

    /// The value of the first header named `name`; nil when there is none, or it has no value.
    public func header(_ name: String) -> RecordBytes? {
        headers.first { $0.name.exact == name.exact }?.value
    }

    /// Costs less than `headers`.
    package var hasHeaders: Bool { Int(headersStart) < content.count }

    /// About what its key, value and headers take.
    package var sizeInBytes: Int { content.count }

    /// The bytes of `key` without a reference. The caller keeps the record alive while it uses them.
    package var lentKey: UnsafeRawBufferPointer? { unsafe memory(at: keyPlace) }
    /// Likewise, the bytes of `value`.
    package var lentValue: UnsafeRawBufferPointer? { unsafe memory(at: valuePlace) }

    @inline(__always) private func memory(at place: Place) -> UnsafeRawBufferPointer? {
        if place.count < 0 { return nil }
        let range = Int(place.start)..<Int(place.start + place.count)
        return unsafe content.withUnsafeBytes { unsafe UnsafeRawBufferPointer(rebasing: $0[range]) }
    }

    private func bytes(at place: Place) -> RecordBytes? {
        if place.count < 0 { return nil }
        return RecordBytes(content.slice(Int(place.start)..<Int(place.start + place.count)))
    }

    /// - Parameter records: those of a batch, unpacked, in which the place was found.
    @inline(__always)
    package init(_ place: RecordPlace, in records: Bytes, partition: Int) {
        let (key, value, headers) = (place.key.range, place.value.range, place.headers)
        let origin = (key ?? value ?? headers).lowerBound
        self.partition = partition
        offset = place.offset.rawValue
        timestamp = place.timestamp.rawValue
        content = records.slice(origin..<headers.upperBound)
        keyPlace = Place(key, after: origin)
        valuePlace = Place(value, after: origin)
        headersStart = Int32(headers.lowerBound - origin)
    }

    /// - Parameter stored: a record as it lies in a batch, from the first byte of its key on.
    package init(
        fromKeyOn stored: Bytes, keyCount: Int, partition: Int, offset: Int64, timestamp: Int64
    ) throws(DecodeError) {
        var reader = ByteReader(stored)
        try reader.skip(keyCount)
        let valueCount = Int(try reader.readVarint())
        let valueStart = reader.position
        try reader.skip(max(valueCount, 0))
        _ = try reader.readVarint()
        (self.partition, self.offset, self.timestamp) = (partition, offset, timestamp)
        content = stored
        keyPlace = Place(0..<keyCount)
        valuePlace = Place(valueCount < 0 ? nil : valueStart..<valueStart + valueCount)
        headersStart = Int32(reader.position)
    }

    /// The same record in memory of its own.
    package func detached() -> LogRecord { LogRecord(self, content: content.detached) }

    private init(_ other: LogRecord, content: Bytes) {
        (partition, offset, timestamp) = (other.partition, other.offset, other.timestamp)
        (keyPlace, valuePlace) = (other.keyPlace, other.valuePlace)
        headersStart = other.headersStart
        self.content = content
    }

    /// A record with a copy of the given content, for tests of code that takes records.
    ///
    /// - Precondition: the content is less than 2 GiB.
    public init(
        partition: Int, offset: Int64, timestamp: Int64, key: RecordBytes?, value: RecordBytes?,
        headers: [LogHeader] = []
    ) {
        var writer = ByteWriter()
        func write(_ field: RecordBytes?, to writer: inout ByteWriter) -> Place {
            writer.writeVarint(Int32(field?.count ?? -1))
            guard let field else { return Place(nil) }
            writer.write(raw: field.bytes)
            return Place(writer.count - field.count..<writer.count)
        }
        self.partition = partition
        self.offset = offset
        self.timestamp = timestamp
        keyPlace = write(key, to: &writer)
        valuePlace = write(value, to: &writer)
        headersStart = Int32(writer.count)
        for header in headers {
            _ = write(RecordBytes(header.name), to: &writer)
            _ = write(header.value, to: &writer)
        }
        content = writer.finish()
    }
}

extension LogRecord: Hashable, CustomReflectable {
    public static func == (left: LogRecord, right: LogRecord) -> Bool {
        (left.partition, left.offset, left.timestamp)
            == (right.partition, right.offset, right.timestamp)
            && left.key == right.key && left.value == right.value && left.headers == right.headers
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(partition)
        hasher.combine(offset)
        hasher.combine(key)
        hasher.combine(value)
    }

    /// What `print` and debuggers show.
    public var customMirror: Mirror {
        Mirror(
            self,
            children: [
                "partition": partition, "offset": offset, "timestamp": timestamp, "key": key as Any,
                "value": value as Any, "headers": headers,
            ], displayStyle: .struct)
    }
}

/// A name and a value beside a record: a content type, a trace id. A name may occur more than once.
public struct LogHeader: Sendable, Hashable {
    public var name: String
    /// nil is a header without a value.
    public var value: RecordBytes?

    /// A header with a value, or none.
    public init(_ name: String, _ value: RecordBytes?) {
        self.name = name
        self.value = value
    }

    /// Names are compared by their bytes.
    public static func == (left: Self, right: Self) -> Bool {
        left.name.exact == right.name.exact && left.value == right.value
    }
}

/// A record to be appended.
///
///     NewRecord("paid", key: "order-17")
///     NewRecord(body, key: id, headers: [LogHeader("type", "invoice")])
///     NewRecord(nil, key: "order-17")     // in a compacted topic: the key is deleted
public struct NewRecord: Sendable, Hashable {
    /// Decides on the partition, and in a compacted topic on which records replace one another.
    public var key: RecordBytes?
    /// nil deletes the key in a compacted topic.
    public var value: RecordBytes?
    /// Kept in this order.
    public var headers: [LogHeader]
    /// Milliseconds since 1970-01-01 UTC; nil for the time of the append.
    public var timestamp: Int64?

    /// A record with that value, and what else is given.
    public init(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil
    ) {
        self.key = key
        self.value = value
        self.headers = headers
        self.timestamp = timestamp
    }
}

/// Where in a partition appended records are.
public struct Appended: Sendable, Hashable {
    /// The number of the partition.
    public let partition: Int
    /// The records' offsets, consecutive, in the order in which they were given.
    public let offsets: Range<Int64>
    /// The time of the append, in milliseconds since 1970-01-01 UTC: the timestamp of each record
    /// that came without one (of every record, with `TopicSettings.Timestamps.ofAppend`).
    public let timestamp: Int64

    /// The first record's offset; the record's, where it was one.
    public var offset: Int64 { offsets.lowerBound }

    package init(partition: Int, offsets: Range<Int64>, timestamp: Int64) {
        self.partition = partition
        self.offsets = offsets
        self.timestamp = timestamp
    }
}

/// What an append promises when it returns.
#if hasAttribute(nonexhaustive)
@nonexhaustive(warn)
#endif
public enum Durability: String, Sendable, Hashable, CaseIterable {
    /// The records are with the operating system: they outlive a crash of the process, and the last
    /// ones not a power cut. Costs no wait for the disk.
    case pageCache = "page-cache"
    /// The default. The records, and all before them in the partition, are on the disk. Appends that
    /// wait at the same time share a sync.
    case synced
}

/// Where reading begins.
#if hasAttribute(nonexhaustive)
@nonexhaustive(warn)
#endif
public enum ReadPosition: Sendable, Hashable {
    /// The first record that is still there.
    case earliest
    /// After the last record: only what is appended from now on.
    case latest
    /// The record at this offset, or the next one where compaction has removed it.
    case offset(Int64)
    /// The first record with this timestamp or a later one, in milliseconds since 1970-01-01 UTC;
    /// after the last record where there is none.
    case time(Int64)
}

extension LogRecord {
    /// Appends the records at these places of a batch's unpacked records.
    package static func append(
        at places: [RecordPlace], in content: Bytes, partition: Int, to records: inout [LogRecord]
    ) {
        if records.isEmpty { records.reserveCapacity(places.count) }
        for place in places { records.append(LogRecord(place, in: content, partition: partition)) }
    }

    /// The sum of their `sizeInBytes`. It copies no record.
    package static func sizeInBytes(of records: [LogRecord]) -> Int {
        records.indices.reduce(0) { $0 + records[$1].content.count }
    }

    /// The records of a batch, without those before `offset`.
    package static func records(
        of batch: RecordBatch, from offset: Int64, partition: Int
    ) throws(BatchError) -> [LogRecord] {
        var records = try batch.records(
            decompressionLimit: LogConfiguration.defaultDecompressionLimit)
        let content = records.content
        var found: [LogRecord] = []
        while let place = try records.nextPlace() {
            if place.offset.rawValue < offset { continue }
            found.append(LogRecord(place, in: content, partition: partition))
        }
        return found
    }
}
