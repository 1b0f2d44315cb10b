internal import ApusPrimitives

/// A line of a manifest or of a page. It describes a piece, or sums up the entries of a page.
struct ArchiveEntry: Sendable, Equatable {
    /// Zero for a piece. A page's is above those of all its entries, which bounds the depth.
    var level: UInt8 = 0
    var version: Int64
    var token: UUID128
    /// The base offset of the first batch.
    var start: Offset
    /// The offset after the last batch.
    var end: Offset
    /// Bytes of batches.
    var size: Int64
    var maxTimestamp: Timestamp
    /// The default retention counts from here: the largest timestamp or the upload time, whichever is later.
    var ageTime: Timestamp
    /// The lowest first offset of the transactions whose abort markers are here; nil without any.
    var lowestAborted: Offset?
    /// The sizes of the sections after a piece's batches. For a page, `indexBytes` is the object's size.
    var indexBytes = 0
    var abortBytes = 0
    var producerBytes = 0

    static let encodedBytes = 85
    static let levelLimit: UInt8 = 64
    /// Above the largest producer snapshot.
    private static let sectionLimit = 80 << 20

    var isPiece: Bool { level == 0 }
    /// A retention by timestamps counts from here. For a page it is only an upper bound, because some of
    /// its pieces may have no timestamps.
    var timestampAge: Timestamp { isPiece && maxTimestamp > .none ? maxTimestamp : ageTime }
    var name: ObjectName {
        ObjectName(version: version, token: token, kind: isPiece ? .piece : .page)
    }

    var indexRange: Range<Int> { isPiece ? Int(size)..<Int(size) + indexBytes : 0..<indexBytes }
    var abortRange: Range<Int> { indexRange.upperBound..<indexRange.upperBound + abortBytes }
    var producerRange: Range<Int> { abortRange.upperBound..<abortRange.upperBound + producerBytes }

    func write(into writer: inout ByteWriter) {
        writer.write(level)
        writer.write(version)
        writer.write(token)
        writer.write(start.rawValue)
        writer.write(end.rawValue)
        writer.write(size)
        writer.write(maxTimestamp.rawValue)
        writer.write(ageTime.rawValue)
        writer.write((lowestAborted ?? .none).rawValue)
        for count in [indexBytes, abortBytes, producerBytes] { writer.write(Int32(count)) }
    }
}

extension ArchiveEntry {
    /// The entry of the page that holds `entries`.
    ///
    /// - Precondition: there is at least one.
    init(summing entries: [ArchiveEntry], version: Int64, token: UUID128) {
        self = entries[0]
        (self.version, self.token, size) = (version, token, entries.size)
        for entry in entries {
            level = max(level, entry.level + 1)
            end = entry.end
            maxTimestamp = max(maxTimestamp, entry.maxTimestamp)
            ageTime = max(ageTime, entry.ageTime)
            if let first = entry.lowestAborted {
                lowestAborted = min(lowestAborted ?? first, first)
            }
        }
        indexBytes = ArchiveSeal.overhead + 4 + entries.count * Self.encodedBytes
        (abortBytes, producerBytes) = (0, 0)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        level = try reader.readInteger(UInt8.self)
        version = try reader.readInt64()
        token = try reader.readUUID()
        start = Offset(try reader.readInt64())
        end = Offset(try reader.readInt64())
        size = try reader.readInt64()
        maxTimestamp = Timestamp(try reader.readInt64())
        ageTime = Timestamp(try reader.readInt64())
        let lowest = Offset(try reader.readInt64())
        lowestAborted = lowest >= .zero ? lowest : nil
        indexBytes = Int(try reader.readInt32())
        abortBytes = Int(try reader.readInt32())
        producerBytes = Int(try reader.readInt32())
        try reader.check(level <= Self.levelLimit && version > 0, "an entry has no valid name")
        try reader.check(.zero <= start && start < end, "an entry has no offsets")
        try reader.check(ageTime.rawValue >= 0, "an entry has no time")
        let sections = isPiece ? [indexBytes, abortBytes, producerBytes] : [indexBytes]
        try reader.check(
            size > 0 && (!isPiece || size <= Int64(UInt32.max))
                && sections.allSatisfy((1...Self.sectionLimit).contains),
            "an entry has an impossible size")
    }
}

extension [ArchiveEntry] {
    /// Reads entries that ascend. There is at least one.
    init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.readList { (reader) throws(DecodeError) in try ArchiveEntry(from: &reader)
        }
        try reader.check(!isEmpty, "there are no entries")
        try reader.check(isAscending, "entries overlap")
        try reader.check(size < .max, "the sizes are too large")
    }

    /// Whether no entry begins before the last one ends. Lost records may leave a gap between two.
    var isAscending: Bool { zip(self, dropFirst()).allSatisfy { $0.end <= $1.start } }

    /// Bytes of batches. The sum saturates.
    var size: Int64 { reduce(0) { $0.saturatingSum($1.size) } }

    func write(into writer: inout ByteWriter) {
        writer.write(elementCount: count, compact: false)
        for entry in self { entry.write(into: &writer) }
    }

    /// The object of a page with these entries.
    func sealedPage(key: String) -> Bytes {
        var writer = ByteWriter()
        write(into: &writer)
        return ArchiveSeal.seal(writer.finish(), as: .page, key: key)
    }

    /// Reads the page that `entry` sums up.
    init(page bytes: Bytes, of entry: ArchiveEntry, key: String) throws(ArchiveError) {
        self = try ArchiveSeal.decode(bytes, as: .page, key: key) { (reader) throws(DecodeError) in
            let entries = try [ArchiveEntry](from: &reader)
            let sum = ArchiveEntry(summing: entries, version: entry.version, token: entry.token)
            try reader.check(sum == entry, "it does not match the entry that names it")
            return entries
        }
    }
}

extension Int64 {
    func saturatingSum(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? (other > 0 ? .max : .min) : sum
    }
}
