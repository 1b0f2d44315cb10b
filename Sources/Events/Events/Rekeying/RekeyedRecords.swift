internal import ApusPrimitives
internal import LogCore

/// The records that a step has appended to its own topic in a round. They are encoded at once, as in a
/// `Parcel`, so they hold no references.
struct RekeyedRecords: ~Copyable {
    struct Entry {
        let upstream: Int
        /// In the step's topic; -1 for a hold, which goes to all of them.
        let partition: Int
        let turn: Int64
        /// The record's `approximateSize`.
        let size: Int
        /// Where its bytes are.
        var range = 0..<0
    }

    /// What a round has left. The entries' ranges are in `encoded`.
    struct Taken {
        let entries: [Entry]
        let encoded: Bytes
        let hasHolds: Bool

        subscript(number: Int32) -> Entry { entries[Int(number)] }
    }

    private(set) var entries: [Entry] = []
    /// It counts records that were removed too.
    private(set) var bytes = 0
    private var writer = ByteWriter()
    private var hasHolds = false

    mutating func append(
        _ entry: Entry, key: RecordBytes?, value: RecordBytes?, headers: [LogHeader],
        timestamp: Int64
    ) {
        let start = writer.count
        let fixed = (key?.bytes.count ?? 0) + Self.size(of: value?.bytes.count)
        let size = headers.reduce(fixed + Self.size(ofNumber: headers.count)) {
            $0 + Self.size(of: $1.name.utf8.count) + Self.size(of: $1.value?.count)
        }
        writer.writeVarlong(entry.turn)
        writer.writeVarlong(timestamp)
        writer.writeVarint(Int32(key?.bytes.count ?? -1))
        writer.writeVarint(Int32(size))
        if let key { writer.write(raw: key.bytes) }
        write(value?.bytes)
        writer.writeVarint(Int32(headers.count))
        for header in headers {
            write(Bytes(header.name))
            write(header.value?.bytes)
        }
        var entry = entry
        entry.range = start..<writer.count
        entries.append(entry)
        bytes += entry.size
    }

    /// - Parameter readers: the partitions of the step's topic.
    mutating func appendHold(of time: Int64, upstream: Int, turn: Int64, readers: Int) {
        let start = writer.count
        writer.writeVarlong(turn)
        writer.writeVarlong(time)
        writer.writeVarint(Parcel.keyCountOfHold)
        // Two bytes follow: no value, and no headers.
        writer.writeVarint(2)
        write(nil)
        writer.writeVarint(0)
        let range = start..<writer.count
        entries.append(
            Entry(upstream: upstream, partition: -1, turn: turn, size: range.count, range: range))
        bytes += range.count * readers
        hasHolds = true
    }

    mutating func truncate(to count: Int) { entries.removeLast(entries.count - count) }

    mutating func take() -> Taken {
        bytes = 0
        return Taken(
            entries: exchange(&entries, with: []),
            encoded: exchange(&writer, with: ByteWriter()).finish(),
            hasHolds: exchange(&hasHolds, with: false))
    }

    @inline(__always) private mutating func write(_ field: Bytes?) {
        writer.writeVarint(Int32(field?.count ?? -1))
        if let field { writer.write(raw: field) }
    }

    /// The size of a field of so many bytes, with its length.
    private static func size(of count: Int?) -> Int { size(ofNumber: count ?? 0) + (count ?? 0) }

    private static func size(ofNumber number: Int) -> Int {
        (Int.bitWidth - (number << 1 | 1).leadingZeroBitCount + 6) / 7
    }
}
