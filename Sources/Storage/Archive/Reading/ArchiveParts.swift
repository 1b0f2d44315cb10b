internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A question about an archive, written as if all of it were in memory.
///
/// If a part is not, `run` is interrupted. It is called again once that part has been loaded.
protocol ArchiveQuery: Sendable {
    associatedtype Answer: Sendable

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> Answer
}

enum Interruption: Error, Sendable {
    case needs(PartRequest)
    case failed(ArchiveError)
}

/// What one query sees of an archive.
///
/// It holds on to each part that the query has used, so that the query ends however small the cache is. A
/// long query keeps its progress in itself and calls `release`, which bounds its memory.
struct ArchiveParts: Sendable {
    let archive: PartitionArchive
    private let cache: PartCache
    private let rangeBytes: Int
    private var held: [PartRequest.Place: any Sendable] = [:]
    /// How many bytes of batches the query is going to return. A range of that size is not wasted even if the
    /// cache drops it at once.
    var wantedBytes = 0

    init(_ archive: PartitionArchive, _ cache: PartCache, rangeBytes: Int) {
        self.archive = archive
        self.cache = cache
        self.rangeBytes = rangeBytes
    }

    var head: ArchiveHead { archive.head }

    mutating func hold(_ part: any Sendable, at place: PartRequest.Place) { held[place] = part }

    mutating func release() { held = [:] }

    func damage(in name: ObjectName, _ reason: String) -> Interruption {
        .failed(.damaged(key: archive.key(name), reason: reason))
    }

    private mutating func part<Part: Sendable>(
        of name: ObjectName, _ range: Range<Int>,
        _ decode: @escaping @Sendable (Bytes, _ key: String) throws(ArchiveError) -> Part
    ) throws(Interruption) -> Part {
        let place = PartRequest.Place(key: archive.key(name), range: range)
        guard let found = held[place] ?? cache.part(at: place) else {
            throw .needs(
                PartRequest(place: place, isWhole: name.kind == .manifest) {
                    (bytes) throws(ArchiveError) in try decode(bytes, place.key)
                })
        }
        guard let part = found as? Part else { throw damage(in: name, "its sections overlap") }
        held[place] = part
        return part
    }

    // MARK: The tree

    mutating func manifest(_ name: ObjectName) throws(Interruption) -> Manifest {
        try part(of: name, 0..<Manifest.sizeLimit) { (bytes, key) throws(ArchiveError) in
            try Manifest(sealed: bytes, key: key)
        }
    }

    /// - Precondition: the archive is not empty.
    mutating func manifest() throws(Interruption) -> Manifest {
        let manifest = try manifest(archive.manifestName)
        guard manifest.end == head.end else {
            throw damage(in: archive.manifestName, "it ends at \(manifest.end), not at \(head.end)")
        }
        return manifest
    }

    mutating func entries(of page: ArchiveEntry) throws(Interruption) -> [ArchiveEntry] {
        let entries = try part(of: page.name, page.indexRange) {
            (bytes, key) throws(ArchiveError) in
            try [ArchiveEntry](page: bytes, of: page, key: key)
        }
        // The cache may have checked it against another entry. Falling levels bound every descent.
        guard entries[0].start == page.start, entries[entries.count - 1].end == page.end,
            entries.allSatisfy({ $0.level < page.level })
        else {
            throw damage(in: page.name, "two entries disagree about it")
        }
        return entries
    }

    /// The first piece that reaches beyond `offset` and satisfies `isWanted`. If a piece satisfies it, so
    /// must the entry of its page.
    mutating func piece(
        after offset: Offset, where isWanted: (ArchiveEntry) -> Bool = { _ in true }
    ) throws(Interruption) -> ArchiveEntry? {
        guard offset < head.end, !head.isEmpty else { return nil }
        return try piece(in: try manifest().entries, after: offset, isWanted)
    }

    private mutating func piece(
        in entries: [ArchiveEntry], after offset: Offset, _ isWanted: (ArchiveEntry) -> Bool
    ) throws(Interruption) -> ArchiveEntry? {
        let first = entries.indices.firstWhere { entries[$0].end > offset }
        for entry in entries[first...] where isWanted(entry) {
            if entry.isPiece { return entry }
            if let found = try piece(in: try self.entries(of: entry), after: offset, isWanted) {
                return found
            }
        }
        return nil
    }

    /// Entries that cover exactly the pieces which reach beyond the head's start. The first is a piece.
    mutating func liveEntries() throws(Interruption) -> [ArchiveEntry] {
        if head.isEmpty { return [] }
        let start = head.start
        var live = try manifest().entries.filter { $0.end > start }
        while let first = live.first, !first.isPiece {
            live.replaceSubrange(0...0, with: try entries(of: first).filter { $0.end > start })
        }
        return live
    }

    // MARK: A piece

    mutating func index(of piece: ArchiveEntry) throws(Interruption) -> PieceIndex {
        try part(of: piece.name, piece.indexRange) { (bytes, key) throws(ArchiveError) in
            try PieceIndex(sealed: bytes, of: piece, key: key)
        }
    }

    mutating func aborted(in piece: ArchiveEntry) throws(Interruption) -> [AbortedTransaction] {
        if piece.lowestAborted == nil { return [] }
        return try part(of: piece.name, piece.abortRange) { (bytes, key) throws(ArchiveError) in
            try [AbortedTransaction](sealed: bytes, of: piece, key: key)
        }
    }

    /// In the format of `ProducerSnapshot`.
    mutating func producers(after piece: ArchiveEntry) throws(Interruption) -> Bytes {
        try part(of: piece.name, piece.producerRange) { (bytes, key) throws(ArchiveError) in
            try ArchiveSeal.decode(bytes, as: .producers, key: key) {
                (reader) throws(DecodeError) in
                let snapshot = try reader.readBytes(count: reader.remaining)
                _ = try ProducerSnapshot.decode(snapshot)
                return snapshot
            }
        }
    }

    /// Whether the cache is too small to give each reader ranges of the full size.
    var isCrowded: Bool { cache.fairRangeBytes < rangeBytes }

    /// The range of whole blocks in which `position` is read: one that is at hand, or else the one to load.
    func range(at position: Int, of piece: ArchiveEntry, _ index: PieceIndex) -> Range<Int> {
        let key = archive.key(piece.name)
        var known = held.keys.filter { $0.key == key && $0.range.contains(position) }.map(\.range)
        if known.isEmpty { known = cache.ranges(of: key, holding: position) }
        let longest = known.max { ($0.upperBound, $0.lowerBound) < ($1.upperBound, $1.lowerBound) }
        return longest ?? newRange(at: position, of: piece, index)
    }

    /// A full range is aligned, so that readers share it. A shorter one ends with a batch, so that little of it has
    /// to stay in the cache for the next read.
    private func newRange(at position: Int, of piece: ArchiveEntry, _ index: PieceIndex) -> Range<
        Int
    > {
        let (block, size, fair) = (index.blockBytes, Int(piece.size), cache.fairRangeBytes)
        let full = max(rangeBytes / block, 1) * block
        guard fair < rangeBytes else {
            let start = position / full * full
            return start..<min(start + full, size)
        }
        let start = position / block * block
        let limit = start + max(fair, min(wantedBytes, rangeBytes / 4)) / block * block
        let marks = index.marks
        let next = marks.indices.firstWhere { marks[$0].position > position }
        let last = max(marks.indices.firstWhere { marks[$0].position > limit } - 1, next)
        let end = limit < size && last < marks.count ? marks[last].position : size
        return start..<min((end + block - 1) / block * block, start + full, size)
    }

    /// - Parameter range: from `range(at:of:_:)`.
    mutating func bytes(
        in range: Range<Int>, of piece: ArchiveEntry, _ index: PieceIndex
    ) throws(Interruption) -> Bytes {
        try part(of: piece.name, range) { (bytes, key) throws(ArchiveError) in
            try index.verify(bytes, at: range.lowerBound, key: key)
            return bytes
        }
    }
}
