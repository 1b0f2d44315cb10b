internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Finds the record with the lowest offset whose timestamp is at least `timestamp`.
struct TimeQuery: ArchiveQuery {
    private let timestamp: Timestamp
    private let bound: Offset
    /// No record below this offset is the answer.
    private var next = Offset.zero

    init(_ timestamp: Timestamp, below bound: Offset = Offset(.max)) {
        self.timestamp = timestamp
        self.bound = bound
    }

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> TimestampedOffset? {
        let (wanted, bound) = (timestamp, bound)
        next = max(next, parts.head.start)
        let mayHold = { (entry: ArchiveEntry) in entry.maxTimestamp >= wanted && entry.start < bound
        }
        while let piece = try parts.piece(after: next, where: mayHold) {
            let index = try parts.index(of: piece)
            let marks = index.marks[index.markNumber(for: next)...]
            guard let mark = marks.firstIndex(where: { $0.maxTimestamp >= wanted }) else {
                next = piece.end
                parts.release()
                continue
            }
            if marks[mark].offset >= bound { return nil }
            var found: TimestampedOffset?
            var walk = PieceWalk(piece, index, mark: mark)
            let following = marks[mark...].dropFirst().first
            while found == nil, walk.position < following?.position ?? Int(piece.size) {
                let header = try walk.peek(&parts)
                if header.nextOffset > next, header.maxTimestamp >= wanted || header.hasDoubtfulTime
                {
                    try walk.forEachTime(header, &parts) { [next] offset, time in
                        guard found == nil, offset >= next, time >= wanted else { return }
                        found = TimestampedOffset(offset, at: time, in: header.partitionLeaderEpoch)
                    }
                }
                walk.pass(header)
            }
            if let found { return found.offset < bound ? found : nil }
            next = following?.offset ?? piece.end
            parts.release()
        }
        return nil
    }
}

/// Finds the first of the records with the greatest timestamp (KIP-734).
struct MaxTimeQuery: ArchiveQuery {
    private var search: TimeQuery?

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> TimestampedOffset? {
        if search == nil {
            let latest = try Self.latest(&parts)
            guard latest > .none else { return nil }
            search = TimeQuery(latest)
        }
        return try search?.run(&parts)
    }

    private static func latest(_ parts: inout ArchiveParts) throws(Interruption) -> Timestamp {
        let (live, start) = (try parts.liveEntries(), parts.head.start)
        var latest = live.dropFirst().reduce(Timestamp.none) { max($0, $1.maxTimestamp) }
        guard let piece = live.first, piece.maxTimestamp > latest else { return latest }
        if piece.start >= start { return piece.maxTimestamp }

        // The first piece's own timestamp may be that of a deleted record.
        let index = try parts.index(of: piece)
        let mark = index.markNumber(for: start)
        let later = index.marks[mark...].dropFirst()
        latest = later.reduce(latest) { max($0, $1.maxTimestamp) }
        var walk = PieceWalk(piece, index, mark: mark)
        while walk.position < later.first?.position ?? Int(piece.size) {
            let header = try walk.peek(&parts)
            if header.nextOffset > start {
                try walk.forEachTime(header, &parts) { if $0 >= start { latest = max(latest, $1) } }
            }
            walk.pass(header)
        }
        return latest
    }
}
