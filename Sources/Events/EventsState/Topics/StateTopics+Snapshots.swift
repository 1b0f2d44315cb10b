internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

// A snapshot is cut into records. Those of several writers may be mixed, and a retry may repeat some.

/// What each record of one snapshot says about the whole.
struct SnapshotLabel: Sendable, Hashable {
    let writer: UInt64
    let position: Int64
    let digest: Digest
}

private struct Chunk {
    /// "APSS", and the format's version.
    private static let magic: UInt64 = 0x4150_5353_0000_0001

    let label: SnapshotLabel
    /// Where `part` lies in the snapshot.
    let start: Int
    let part: Bytes

    var encoded: Bytes {
        var output = ByteWriter(capacity: part.count + 40)
        output.write(Self.magic)
        output.write(label.writer)
        output.write(label.position)
        output.write(UInt32(label.digest.size))
        output.write(label.digest.checksum)
        output.write(UInt32(start))
        output.write(raw: part)
        return output.finish()
    }
}

extension Chunk {
    /// nil for any other record.
    fileprivate init?(_ record: LogRecord) {
        var input = ByteReader(record.value?.bytes ?? .empty)
        do {
            guard try input.readInteger(UInt64.self) == Self.magic else { return nil }
            label = SnapshotLabel(
                writer: try input.readInteger(UInt64.self), position: try input.readInt64(),
                digest: Digest(size: Int(try input.readUInt32()), checksum: try input.readUInt32()))
            start = Int(try input.readUInt32())
            part = try input.readBytes(count: input.remaining)
        } catch {
            return nil
        }
        guard label.digest.size <= Snapshot.sizeLimit, start + part.count <= label.digest.size,
            label.position > 0, !part.isEmpty
        else { return nil }
    }
}

extension StateTopics {
    /// Writes the snapshot, and reads it back. Returns the offset of its first record.
    func write(_ snapshot: Snapshot, writer: UInt64, position: Int64, chunkBytes: Int) async throws
        -> Int64
    {
        let bytes = snapshot.bytes
        let label = SnapshotLabel(writer: writer, position: position, digest: Digest(of: bytes))
        let before = try await end(of: snapshots)
        let step = 16 * chunkBytes
        for first in stride(from: 0, to: bytes.count, by: step) {
            let starts = stride(from: first, to: min(first + step, bytes.count), by: chunkBytes)
            let chunks = starts.map {
                Chunk(
                    label: label, start: $0,
                    part: bytes.slice($0..<min($0 + chunkBytes, bytes.count)))
            }
            try await append(chunks.map(\.encoded), to: snapshots)
        }
        guard let found = try await readSnapshot(from: before, where: { $0 == label }) else {
            throw EventLogError(.unavailable, "it could not be read back from \(snapshots)")
        }
        return found.firstOffset
    }

    /// The newest whole snapshot whose position is at least this.
    func newestSnapshot(atLeast position: Int64) async throws -> Snapshot? {
        var firstOffsets: [SnapshotLabel: Int64] = [:]
        try await read(snapshots, from: try await start(of: snapshots), until: .end) { records in
            for record in records {
                guard let label = Chunk(record)?.label, label.position >= position else { continue }
                firstOffsets[label] = firstOffsets[label] ?? record.offset
            }
            return true
        }
        let newestFirst = firstOffsets.sorted {
            ($0.key.position, $0.value) > ($1.key.position, $1.value)
        }
        for (label, offset) in newestFirst {
            let found = try await readSnapshot(from: offset) { $0 == label }
            if let found { return found.snapshot }
        }
        return nil
    }

    /// nil if a record of it is missing, or if its checksum is wrong.
    func readSnapshot(from offset: Int64, where isWanted: (SnapshotLabel) -> Bool) async throws
        -> (snapshot: Snapshot, firstOffset: Int64)?
    {
        var whole = ByteWriter()
        var first: (label: SnapshotLabel, offset: Int64)?
        try await read(snapshots, from: offset, until: .end) { records in
            for record in records {
                guard let chunk = Chunk(record), isWanted(chunk.label), chunk.start == whole.count
                else { continue }
                first = first ?? (chunk.label, record.offset)
                whole.write(raw: chunk.part)
            }
            return whole.count != first?.label.digest.size
        }
        let bytes = whole.finish()
        guard let first, Digest(of: bytes) == first.label.digest else { return nil }
        return (Snapshot(bytes), first.offset)
    }

    /// Whether an instance could start from the snapshot, as far as the topics' ids and offsets tell.
    func has(_ snapshot: StoredSnapshot) async throws -> Bool {
        guard try await log.facts(of: snapshots)?.id.exact == snapshot.topicID.exact,
            try await start(of: snapshots) <= snapshot.firstOffset,
            try await start(of: commands) < snapshot.position
        else { return false }
        return try await snapshot.firstOffset < end(of: snapshots)
    }

    /// Deletes what comes before a snapshot, in both topics. The last record that it contains stays, as its anchor.
    func trim(before snapshot: StoredSnapshot) async throws {
        guard try await backend.describe(snapshots).id.exact == snapshot.topicID.exact else {
            return
        }
        try await backend.trim(before: [
            Place(commands, 0): snapshot.position - 1, Place(snapshots, 0): snapshot.firstOffset,
        ])
    }
}
