package import ApusPrimitives

/// The content of `apus-journal/entries`: copies of bytes that were appended to segments.
///
/// Numbers are big-endian, and each part starts at a multiple of `sector`.
///
/// | part | fields |
/// |---|---|
/// | header, twice | version (4), generation (8), CRC-32C of both (4) |
/// | frame, one for each sync | generation (8), CRC-32C of the rest (4), length of the entries (4), entries |
/// | entry | topic (string), partition (4), segment's base offset (8), position (4), batches (bytes) |
///
/// The first valid header names the generation. Only frames of that generation count, so what is left of
/// earlier ones is ignored. A file's first generation is random, so no record can pass for a frame.
///
/// The file has a directory of its own because Kafka refuses to start beside a directory that is not a
/// partition's.
package struct JournalFile: Sendable {
    package struct SegmentID: Sendable, Hashable {
        package let partition: TopicPartition
        let baseOffset: Offset

        /// Relative to the log directory.
        package var path: String { "\(partition)/" + LogFileName.name(baseOffset, .log) }
    }

    /// Whole batches that follow one another in a segment.
    package struct Run: Sendable {
        package let position: Int
        package let bytes: Bytes

        package var end: Int { position + bytes.count }
    }

    package static let directoryName = "apus-journal"
    /// The most that a journal grows to.
    package static let sizeLimit = 32 << 20
    static let firstFrame = 2 * sector
    static let frameOverhead = 16

    private static let sector = 512
    private static let version: Int32 = 1

    /// nil if both headers are invalid. The file then has no entries.
    let generation: UInt64?
    /// In the order of their first entries. The runs of a segment ascend.
    package private(set) var segments: [(id: SegmentID, runs: [Run])] = []
    /// The position of an invalid frame that valid ones follow. No crash leaves that.
    private(set) var damage: Int?

    package static func path(in root: String) -> String { "\(root)/\(directoryName)/entries" }

    // MARK: Writing

    /// Both copies. A torn write leaves one of them valid, old or new.
    static func header(generation: UInt64) -> Bytes {
        var fields = ByteWriter(capacity: 12)
        fields.write(version)
        fields.write(generation)
        let checked = fields.finish()
        var writer = ByteWriter(capacity: firstFrame)
        for _ in 0..<2 {
            writer.write(raw: checked)
            writer.write(CRC32C.checksum(checked))
            writer.writeZeros(padded(writer.count) - writer.count)
        }
        return writer.finish()
    }

    static func padded(_ count: Int) -> Int { (count + sector - 1) / sector * sector }

    static func entrySize(of id: SegmentID, byteCount: Int) -> Int {
        22 + id.partition.topic.utf8.count + byteCount
    }

    static func frame(of entries: [(id: SegmentID, run: Run)], generation: UInt64) -> Bytes {
        let length = entries.reduce(0) { $0 + entrySize(of: $1.id, byteCount: $1.run.bytes.count) }
        var writer = ByteWriter(capacity: frameOverhead + length)
        writer.write(generation)
        writer.write(0 as UInt32)
        writer.write(Int32(length))
        for (id, run) in entries {
            writer.write(string: id.partition.topic, compact: false)
            writer.write(id.partition.partition.rawValue)
            writer.write(id.baseOffset.rawValue)
            writer.write(Int32(run.position))
            writer.write(bytes: run.bytes, compact: false)
        }
        let frame = writer.finish()
        frame.overwrite(CRC32C.checksum(frame.slice(12..<frame.count)), at: 8)
        return frame
    }

    // MARK: Reading

    /// Returns nil if the log directory has no journal.
    ///
    /// - Parameter byteCount: `firstFrame` reads only the generation.
    static func read(
        in root: String, byteCount: Int = sizeLimit, _ files: any FileSystem
    ) throws(FileError) -> JournalFile? {
        let path = path(in: root)
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return nil }
            let file = try files.open(path, .read)
            return try JournalFile(try file.read(atMost: min(file.size(), byteCount), at: 0), path)
        } catch {
            // Its owner has just removed it.
            if error.isMissing { return nil }
            throw error
        }
    }

    /// - Throws: if a later release has written it.
    package init(_ bytes: Bytes, _ path: String) throws(FileError) {
        let header = [0, Self.sector].first { start in
            start + 16 <= bytes.count
                && CRC32C.checksum(bytes.slice(start..<start + 12))
                    == bytes.load(at: start + 12, as: UInt32.self)
        }
        generation = header.map { bytes.load(at: $0 + 4, as: UInt64.self) }
        guard let header else { return }
        let version = bytes.load(at: header, as: Int32.self)
        guard version == Self.version else {
            throw FileError(
                operation: "read version \(version) of the journal, which a later release wrote,",
                path: path, code: FileError.badData)
        }
        var order: [SegmentID] = []
        var found: [SegmentID: [Run]] = [:]
        var (position, expected) = (Self.firstFrame, Self.firstFrame)
        while position + Self.frameOverhead <= bytes.count {
            guard let (entries, size) = frame(at: position, in: bytes) else {
                position += Self.sector
                continue
            }
            if position != expected { damage = damage ?? expected }
            for (id, run) in entries {
                if found[id] == nil { order.append(id) }
                found[id, default: []].append(run)
            }
            position += Self.padded(size)
            expected = position
        }
        segments = order.map { ($0, Self.joined(found[$0] ?? [])) }
    }

    private func frame(
        at start: Int, in bytes: Bytes
    ) -> (entries: [(SegmentID, Run)], size: Int)? {
        guard bytes.load(at: start, as: UInt64.self) == generation else { return nil }
        let end = start + Self.frameOverhead + Int(bytes.load(at: start + 12, as: UInt32.self))
        guard end <= bytes.count,
            CRC32C.checksum(bytes.slice(start + 12..<end))
                == bytes.load(at: start + 8, as: UInt32.self)
        else { return nil }
        var reader = ByteReader(bytes.slice(start + Self.frameOverhead..<end))
        var entries: [(SegmentID, Run)] = []
        while reader.remaining > 0 {
            guard let topic = try? reader.readString(compact: false),
                PartitionDirectoryName.isTopicName(topic),
                let index = try? reader.readInt32(), index >= 0,
                let base = try? reader.readInt64(), base >= 0,
                let position = try? reader.readInt32(), position >= 0,
                let batches = try? reader.readBytes(compact: false)
            else { return nil }
            let partition = TopicPartition(topic: topic, partition: PartitionIndex(index))
            entries.append(
                (
                    SegmentID(partition: partition, baseOffset: Offset(base)),
                    Run(position: Int(position), bytes: batches)
                ))
        }
        return (entries, end - start)
    }

    /// Joins the runs that touch.
    private static func joined(_ runs: [Run]) -> [Run] {
        var all: [Run] = []
        var first = 0
        for last in runs.indices
        where last == runs.count - 1 || runs[last].end != runs[last + 1].position {
            var writer = ByteWriter(capacity: runs[last].end - runs[first].position)
            for run in runs[first...last] { writer.write(raw: run.bytes) }
            all.append(Run(position: runs[first].position, bytes: writer.finish()))
            first = last + 1
        }
        return all
    }
}
