package import ApusPrimitives

/// The content of `apus-journal/entries` and `entries.2`: copies of bytes that were appended to segments.
///
/// The two files have the same layout, and each has its own generation. Positions say which entries come first.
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
/// The headers have two blocks of the disk to themselves. Version 2 has no second file, so a release that reads only
/// the first refuses version 3. Version 1 also has only the first two headers, and its frames follow them at once.
///
/// A frame is written only after the one before it is on disk. So an invalid frame is damage if another
/// begins after it. The last one may have been torn by a power cut, and does not count.
///
/// The files have a directory of their own because Kafka refuses to start beside a directory that is not a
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

    /// A part of a file that was on disk and is invalid now. No crash leaves any.
    package struct Damage: Sendable {
        package let path: String
        package let range: Range<Int>
    }

    package static let directoryName = "apus-journal"
    /// The most that each file grows to.
    package static let sizeLimit = 64 << 20
    static let fileName = "entries"
    package static let firstFrame = 2 * block
    static let frameOverhead = 16

    private static let sector = 512
    /// What a disk loses at once.
    private static let block = 4096
    private static let headerPositions = [0, sector, block]
    private static let version: Int32 = 3
    private static let firstFrameOfVersion1 = 2 * sector

    /// One for each file; nil if no header is valid. That file then has no entries.
    package private(set) var generations: [UInt64?]
    /// The sound entries, by segment, in the order of their first ones. The runs of a segment ascend.
    package private(set) var segments: [(id: SegmentID, runs: [Run])] = []
    package private(set) var damage: [Damage] = []
    /// Where the last valid frame of each file ends, by its path.
    private(set) var ends: [(path: String, position: Int)] = []

    package static func path(in root: String) -> String { "\(root)/\(directoryName)/\(fileName)" }
    package static func paths(in root: String) -> [String] {
        [path(in: root), path(in: root) + ".2"]
    }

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
    /// - Parameter byteCount: `firstFrame` reads only the generations.
    package static func read(
        in root: String, byteCount: Int = sizeLimit, _ files: any FileSystem
    ) throws(FileError) -> JournalFile? {
        var halves: [JournalFile] = []
        for path in paths(in: root) where try files.attributes(path) != nil {
            do throws(FileError) {
                let file = try files.open(path, .read)
                let bytes = try content(of: file, count: min(file.size(), byteCount))
                halves.append(try JournalFile(bytes, path))
            } catch  where error.isMissing {
                // Its owner has just removed it.
                continue
            }
        }
        return JournalFile(joining: halves)
    }

    /// Returns nil if there is no half.
    package init?(joining halves: [JournalFile]) {
        guard let first = halves.first else { return nil }
        self = first
        for half in halves.dropFirst() {
            generations += half.generations
            damage += half.damage
            ends += half.ends
            let indices = Dictionary(uniqueKeysWithValues: zip(segments.map(\.id), 0...))
            for (id, runs) in half.segments {
                guard let index = indices[id] else {
                    segments.append((id, runs))
                    continue
                }
                // Runs of different halves stay apart, which saves a copy.
                segments[index].runs = (segments[index].runs + runs).sorted {
                    $0.position < $1.position
                }
            }
        }
    }

    /// If one block of headers cannot be read, the other stands in for it.
    private static func content(of file: any File, count: Int) throws(FileError) -> Bytes {
        do throws(FileError) { return try file.read(atMost: count, at: 0) } catch {
            guard error.isUnreadable, count >= firstFrame,
                let copy = (try? file.read(count: block, at: 0))
                    ?? (try? file.read(count: block, at: block)),
                header(in: copy, at: 0)?.version ?? 0 > 1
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
        generations = [header?.generation]
        guard let version = header?.version else {
            // The file grows only after its headers are on disk. Until then it is merely unfinished.
            let early = Self.firstFrameOfVersion1
            let hasEarlyFrame =
                early + 8 <= bytes.count && bytes.load(at: early, as: UInt64.self) != 0
            if hasEarlyFrame || bytes.count > Self.firstFrame {
                damage = [Damage(path: path, range: 0..<bytes.count)]
            }
            return
        }
        guard (1...Self.version).contains(version) else {
            throw FileError(
                operation: "read version \(version) of the journal, which a later release wrote,",
                path: path, code: FileError.badData)
        }
        readFrames(
            in: bytes, from: version == 1 ? Self.firstFrameOfVersion1 : Self.firstFrame, path)
    }

    private mutating func readFrames(in bytes: Bytes, from first: Int, _ path: String) {
        let generation = generations[0]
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
                damage.append(Damage(path: path, range: expected..<position))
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
        ends = [(path, expected)]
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
