package import ApusPrimitives

/// The content of `apus-journal/entries`: copies of bytes that were appended to segments.
///
/// Numbers are big-endian, and each part starts at a multiple of `sector`.
///
/// | part | fields |
/// |---|---|
/// | header, at each of `headerPositions` | version (4), generation (8), CRC-32C of both (4) |
/// | frame, one for each sync | generation (8), CRC-32C of the rest (4), length of the entries (4), entries |
/// | entry | topic (string), partition (4), segment's base offset (8), position (4), batches (bytes) |
///
/// The first valid header names the generation. Only frames of that generation count, so what is left of
/// earlier ones is ignored. A file's first generation is random, so no record can pass for a frame.
///
/// In version 2 the headers have two blocks of the disk to themselves. Version 1 has only the first two
/// headers, and its frames follow them at once.
///
/// A frame is written only after the one before it is on disk. So an invalid frame is damage if another
/// begins after it. The last one may have been torn by a power cut, and does not count.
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
    static let fileName = "entries"
    package static let firstFrame = 2 * block
    static let frameOverhead = 16

    private static let sector = 512
    /// What a disk loses at once.
    private static let block = 4096
    private static let headerPositions = [0, sector, block]
    private static let version: Int32 = 2
    private static let firstFrameOfVersion1 = 2 * sector

    /// nil if no header is valid. The file then has no entries.
    package let generation: UInt64?
    /// The sound entries, by segment, in the order of their first ones. The runs of a segment ascend.
    package private(set) var segments: [(id: SegmentID, runs: [Run])] = []
    /// The parts of the file that were on disk and are invalid now, ascending. No crash leaves any.
    package private(set) var damage: [Range<Int>] = []

    package static func path(in root: String) -> String { "\(root)/\(directoryName)/\(fileName)" }

    // MARK: Writing

    /// All copies. A torn write leaves one of them valid, old or new.
    static func header(generation: UInt64) -> Bytes {
        var fields = ByteWriter(capacity: 12)
        fields.write(version)
        fields.write(generation)
        let checked = fields.finish()
        var writer = ByteWriter(capacity: firstFrame)
        for position in headerPositions {
            writer.writeZeros(position - writer.count)
            writer.write(raw: checked)
            writer.write(CRC32C.checksum(checked))
        }
        writer.writeZeros(firstFrame - writer.count)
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
    package static func read(
        in root: String, byteCount: Int = sizeLimit, _ files: any FileSystem
    ) throws(FileError) -> JournalFile? {
        let path = path(in: root)
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return nil }
            let file = try files.open(path, .read)
            return try JournalFile(try content(of: file, count: min(file.size(), byteCount)), path)
        } catch {
            // Its owner has just removed it.
            if error.isMissing { return nil }
            throw error
        }
    }

    /// If one block of headers cannot be read, the other stands in for it.
    private static func content(of file: any File, count: Int) throws(FileError) -> Bytes {
        do throws(FileError) { return try file.read(atMost: count, at: 0) } catch {
            guard error.isUnreadable, count >= firstFrame,
                let copy = (try? file.read(count: block, at: 0))
                    ?? (try? file.read(count: block, at: block)),
                header(in: copy, at: 0)?.version == version
            else { throw error }
            var writer = ByteWriter(capacity: count)
            for _ in 0..<2 { writer.write(raw: copy) }
            writer.write(raw: try file.read(atMost: count - firstFrame, at: firstFrame))
            return writer.finish()
        }
    }

    private static func header(
        in bytes: Bytes, at start: Int
    ) -> (version: Int32, generation: UInt64)? {
        guard start + 16 <= bytes.count,
            CRC32C.checksum(bytes.slice(start..<start + 12))
                == bytes.load(at: start + 12, as: UInt32.self)
        else { return nil }
        return (bytes.load(at: start, as: Int32.self), bytes.load(at: start + 4, as: UInt64.self))
    }

    /// - Throws: if a later release has written it.
    package init(_ bytes: Bytes, _ path: String) throws(FileError) {
        let header = Self.headerPositions.compactMap { Self.header(in: bytes, at: $0) }.first
        generation = header?.generation
        guard let version = header?.version else {
            // The file grows only after its headers are on disk. Until then it is merely unfinished.
            let early = Self.firstFrameOfVersion1
            let hasEarlyFrame =
                early + 8 <= bytes.count && bytes.load(at: early, as: UInt64.self) != 0
            if hasEarlyFrame || bytes.count > Self.firstFrame { damage = [0..<bytes.count] }
            return
        }
        guard version == 1 || version == Self.version else {
            throw FileError(
                operation: "read version \(version) of the journal, which a later release wrote,",
                path: path, code: FileError.badData)
        }
        readFrames(in: bytes, from: version == 1 ? Self.firstFrameOfVersion1 : Self.firstFrame)
    }

    private mutating func readFrames(in bytes: Bytes, from first: Int) {
        var order: [SegmentID] = []
        var found: [SegmentID: [Run]] = [:]
        func add(_ entries: [(id: SegmentID, run: Run)]) {
            for (id, run) in entries where run.position >= found[id]?.last?.end ?? 0 {
                if found[id] == nil { order.append(id) }
                found[id, default: []].append(run)
            }
        }
        var (position, expected) = (first, first)
        while position + Self.frameOverhead <= bytes.count {
            guard let frame = Frame(at: position, in: bytes, generation: generation) else {
                position += Self.sector
                continue
            }
            if position != expected {
                damage.append(expected..<position)
                let before = bytes.slice(0..<position)
                add(Frame(at: expected, in: before, generation: generation)?.salvaged ?? [])
                expected = position
            }
            guard let entries = frame.entries else {
                position += Self.sector
                continue
            }
            add(entries)
            position += Self.padded(frame.size)
            expected = position
        }
        segments = order.map { ($0, Self.joined(found[$0] ?? [])) }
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
