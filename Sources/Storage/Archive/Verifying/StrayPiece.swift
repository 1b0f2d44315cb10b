internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// A listed piece that no readable manifest or page describes, as its own bytes describe it.
struct StrayPiece: Sendable {
    let entry: ArchiveEntry
    /// The leader epoch of its last batch, from where that batch begins.
    let lastEpoch: LeaderEpochs.Entry
}

extension DirectReader {
    private static let firstTailBytes = 128 << 10

    /// Gives nil if the piece is gone, or if its end is damaged.
    func stray(
        _ name: ObjectName, listedAs listed: ObjectPage.Entry,
        then: @escaping ArchiveCompletion<StrayPiece?>
    ) {
        guard listed.size > 0 else { return then(.success(nil)) }
        let finish: ArchiveCompletion<StrayPiece?> = { result in
            then(result.flatMapError { $0.isLoss ? .success(nil) : .failure($0) })
        }
        // The sizes of the sections are not known, so ever more of the end is read.
        let tailBytes = Locked(Self.firstTailBytes)
        Repetition.run { again in
            let tail = max(listed.size - tailBytes.withLock { $0 }, 0)..<listed.size
            let received: ArchiveCompletion<Draft?> = onSuccess(orElse: finish) { draft in
                if let draft { return complete(draft, then: finish) }
                tailBytes.withLock { $0 *= 8 }
                again()
            }
            read(name, tail, then: received) { (bytes, key) throws(ArchiveError) in
                let draft = try Self.draft(name, listed, tail: bytes, at: tail.lowerBound, key: key)
                guard draft != nil || tail.lowerBound > 0 else {
                    throw .damaged(key: key, reason: "it has no footer")
                }
                return draft
            }
        }
    }

    /// A piece whose entry lacks only its end.
    private struct Draft: Sendable {
        let entry: ArchiveEntry
        let index: PieceIndex
    }

    /// nil unless the tail has all three sections.
    private static func draft(
        _ name: ObjectName, _ listed: ObjectPage.Entry, tail: Bytes, at position: Int, key: String
    ) throws(ArchiveError) -> Draft? {
        guard let producers = section(.producers, in: tail, endingAt: tail.count, key: key),
            let aborts = section(.aborts, in: tail, endingAt: producers, key: key),
            let index = section(.index, in: tail, endingAt: aborts, key: key)
        else { return nil }
        var entry = ArchiveEntry(
            version: name.version, token: name.token,
            start: try PieceIndex.firstOffset(sealed: tail.slice(index..<aborts), key: key),
            end: Offset(.max), size: Int64(position + index), maxTimestamp: .none, ageTime: .none,
            indexBytes: aborts - index, abortBytes: producers - aborts,
            producerBytes: tail.count - producers)
        let footer = try PieceFooter(tail.slice(index..<tail.count), of: entry, key: key)
        let latest = footer.index.marks.reduce(Timestamp.none) { max($0, $1.maxTimestamp) }
        entry.maxTimestamp = latest
        entry.ageTime = max(latest, Timestamp(max(listed.modified, 0)))
        entry.lowestAborted = footer.aborted.map(\.firstOffset).min()
        return Draft(entry: entry, index: footer.index)
    }

    /// Where the section begins. Its checksum covers the key, so no record can pass for one.
    private static func section(
        _ kind: ArchiveSeal.Kind, in bytes: Bytes, endingAt end: Int, key: String
    ) -> Int? {
        stride(from: end - ArchiveSeal.overhead, through: 0, by: -1).first {
            bytes[$0 + 4] == kind.rawValue && bytes[$0] == UInt8(ascii: "A")
                && (try? ArchiveSeal.open(bytes.slice($0..<end), as: kind, key: key)) != nil
        }
    }

    private func complete(_ draft: Draft, then: @escaping ArchiveCompletion<StrayPiece?>) {
        let rest = draft.index.marks[draft.index.marks.count - 1].offset..<draft.entry.end
        batches(in: rest, of: draft.entry, draft.index) { result in
            then(
                result.map { bytes in
                    var (batches, last) = (RecordBatches(bytes), RecordBatchHeader?.none)
                    while let batch = try? batches.next() { last = batch.header }
                    guard let last, batches.position == bytes.count,
                        draft.entry.start >= .zero, last.nextOffset > draft.entry.start
                    else { return nil }
                    var entry = draft.entry
                    entry.end = last.nextOffset
                    let epoch = LeaderEpochs.Entry(last.partitionLeaderEpoch, from: last.baseOffset)
                    return StrayPiece(entry: entry, lastEpoch: epoch)
                })
        }
    }
}

extension PieceIndex {
    /// The offset of the first mark.
    fileprivate static func firstOffset(sealed bytes: Bytes, key: String) throws(ArchiveError)
        -> Offset
    {
        try ArchiveSeal.decode(bytes, as: .index, key: key) { (reader) throws(DecodeError) in
            _ = (try reader.readString(compact: false), try reader.readInt32())
            _ = try reader.readBytes(count: 4 * (try reader.readCount(compact: false)))
            _ = try reader.readCount(compact: false)
            let first = Offset(try reader.readInt64())
            _ = try reader.readBytes(count: reader.remaining)
            return first
        }
    }
}
