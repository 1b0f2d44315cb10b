internal import ApusPrimitives
internal import LogCore

/// One partition of an ordinary input, somewhere upstream.
struct Origin: Hashable, Comparable, Sendable {
    /// A hash of the topic's name and id, so that offsets in an earlier topic of that name do not count.
    let topic: UInt32
    let partition: Int32

    /// Stands for no partition. With `closesWindowsAtEnd` its offset is 1 while no window is open upstream.
    static let closedWindows = Origin(Place("", -1), topicID: "")

    init(_ place: Place, topicID: String) {
        topic = Bytes("\(place.topic) \(topicID)").murmur2
        partition = Int32(clamping: place.partition)
    }

    fileprivate init(from reader: inout ByteReader) throws {
        (topic, partition) = (try reader.readUInt32(), try reader.readInt32())
    }

    static func < (left: Origin, right: Origin) -> Bool {
        (left.topic, left.partition) < (right.topic, right.partition)
    }

    static func encode(_ offsets: [Origin: Int64]) -> Bytes {
        var writer = ByteWriter(capacity: 16 * offsets.count)
        for (origin, offset) in offsets.sorted(by: { $0.key < $1.key }) {
            writer.write(origin.topic)
            writer.write(origin.partition)
            writer.write(offset)
        }
        return writer.finish()
    }

    static func decode(_ bytes: Bytes) throws -> [Origin: Int64] {
        var (reader, offsets) = (ByteReader(bytes), [Origin: Int64]())
        while reader.remaining > 0 {
            let origin = try Origin(from: &reader)
            offsets[origin] = try reader.readInt64()
        }
        return offsets
    }
}

/// The value of a record in the topic of a re-key step: records from one upstream partition, and how
/// far that partition has come after them. Stored topics and states depend on this layout.
///
/// | Field | Bytes |
/// |---|---|
/// | `magic` | 4 |
/// | `upstream` | 4 |
/// | `number`, `watermark` | 8 each |
/// | `progress` | 4 for its length, or -1; then each `Origin` with its offset |
/// | each record | its turn, its timestamp, the lengths of its key (or -1) and of the rest, as varints; then the record as in a batch, from its key on |
/// | among them, each *hold* | like an empty record, with the time that is held upstream as its timestamp, and -2 as the length of its key |
struct Parcel {
    /// A record, and its place in the order of all records upstream.
    struct Entry {
        let turn: Int64
        let record: LogRecord
        /// Where the next entry begins.
        let end: Int
        /// Whether it is no record, and says that from now on its timestamp is held upstream.
        let isHold: Bool
    }

    static let keyCountOfHold: Int32 = -2

    /// "APR1".
    private static let magic: UInt32 = 0x4150_5231
    /// "APR2", for a parcel that may have holds. Releases that would take a hold for a record refuse it.
    private static let magicWithHolds: UInt32 = 0x4150_5232
    /// What a parcel, its batch, and its key in a state add to one record, at most.
    static let overhead = 512

    let bytes: Bytes
    /// In the step's topic.
    let offset: Int64
    let upstream: Int
    /// Counts the parcels from that upstream partition to this one.
    let number: Int64
    /// No later record from upstream has an earlier turn.
    let watermark: Int64
    /// The encoded offsets below which all input has had its effect; nil if they have not changed.
    let progress: Bytes?
    /// Where the first entry begins.
    let start: Int

    /// nil if the bytes are not a parcel.
    init?(_ bytes: Bytes, offset: Int64) {
        var reader = ByteReader(bytes)
        do {
            let magic = try reader.readUInt32()
            guard magic == Self.magic || magic == Self.magicWithHolds else { return nil }
            upstream = Int(try reader.readUInt32())
            (number, watermark) = (try reader.readInt64(), try reader.readInt64())
            progress = try reader.readNullableBytes(compact: false)
        } catch {
            return nil
        }
        (self.bytes, self.offset, start) = (bytes, offset, reader.position)
    }

    /// nil after the last entry.
    ///
    /// - Parameter position: the `end` of an entry, or 0 for the first.
    @inline(__always) func entry(at position: Int, partition: Int) throws -> Entry? {
        var reader = ByteReader(bytes)
        try reader.skip(max(position, start))
        if reader.remaining == 0 { return nil }
        let (turn, timestamp) = (try reader.readVarlong(), try reader.readVarlong())
        let keyCount = Int(try reader.readVarint())
        var record = try LogRecord(
            fromKeyOn: try reader.readBytes(count: Int(try reader.readVarint())),
            keyCount: max(keyCount, 0), partition: partition, offset: offset, timestamp: timestamp)
        if keyCount < 0 {
            record = LogRecord(
                partition: partition, offset: offset, timestamp: timestamp, key: nil,
                value: record.value, headers: record.headers)
        }
        return Entry(
            turn: turn, record: record, end: reader.position,
            isHold: keyCount == Self.keyCountOfHold)
    }

    /// - Parameter records: their numbers in `all`.
    static func encode(
        _ records: ArraySlice<Int32>, of all: RekeyedRecords.Taken, upstream: Int,
        number: Int64,
        watermark: Int64, progress: Bytes?
    ) -> Bytes {
        var writer = ByteWriter()
        writer.write(all.hasHolds ? magicWithHolds : magic)
        writer.write(UInt32(upstream))
        writer.write(number)
        writer.write(watermark)
        writer.write(bytes: progress, compact: false)
        let header = writer.finish()
        let parcel = Bytes(unwritten: records.reduce(header.count) { $0 + all[$1].range.count })
        parcel.overwrite(with: header, at: 0)
        var position = header.count
        // It is safe: each range was noted when those bytes were written.
        unsafe all.encoded.withUnsafeBytes { encoded in
            for record in records {
                unsafe parcel.overwrite(
                    with: .init(rebasing: encoded[all[record].range]), at: position)
                position += all[record].range.count
            }
        }
        return parcel
    }
}
