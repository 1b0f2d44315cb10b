internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// The next version of an archive, while its pieces are being uploaded.
///
/// Every new entry's object is in the store, unless it ends at or below the head's start.
///
/// Invariants, which `add` and `finished` check in release builds too:
/// - The entries ascend, and the last one is a piece. The leader epochs ascend strictly in both columns.
/// - Each new piece raises the end. It follows the last piece, or replaces it from the same offset on.
/// - A version is finished only under the head that the draft extends.
/// - Moving entries to pages keeps the first offset, the last piece and every byte.
///
/// A manifest from the store and batches from the log are validated before they get here, and throw. So a
/// failure is a bug, and the process stops before it stores a manifest that lacks records.
struct ArchiveDraft: Sendable {
    /// The head that it extends.
    private(set) var base: ArchiveHead
    private(set) var entries: [ArchiveEntry] = []
    private(set) var epochs: [LeaderEpochs.Entry] = []
    /// The snapshot at `end`; nil without entries, or if the last piece is lost.
    private(set) var producers: Bytes?
    /// Those of the last piece if that is small, for the piece that replaces it.
    private(set) var lastAborted: [AbortedTransaction] = []
    /// Pieces that no head has yet, and by how much they grow the archive.
    private(set) var newPieces = 0
    private var newBytes: Int64 = 0

    /// A finished version: its objects in the order of their upload, and what follows once they are stored.
    struct Publication: Sendable {
        var objects: [(key: String, bytes: Bytes)] = []
        var draft: ArchiveDraft
    }

    /// For an empty archive.
    init(base: ArchiveHead) { self.base = base }

    /// For a repair, which has all pieces of the head's archive or others in their place.
    init(replacing base: ArchiveHead, entries: [ArchiveEntry], epochs: [LeaderEpochs.Entry]) {
        self.base = base
        (self.entries, self.epochs) = (entries, epochs)
    }

    /// Where the next piece begins.
    var end: Offset { entries.last?.end ?? base.start }
    var version: Int64 { base.version.saturatingSum(1) }
    var lastEpoch: LeaderEpoch { epochs.epoch(of: end.advanced(by: -1)) }

    /// About how much memory it takes.
    var byteCount: Int {
        (producers?.count ?? 0) + entries.count * MemoryLayout<ArchiveEntry>.stride
            + epochs.count * 16 + lastAborted.count * AbortedTransaction.size
    }

    /// Whether it is still of use under `head`.
    func extends(_ head: ArchiveHead) -> Bool {
        guard
            (base.archive, base.version, base.manifest) == (
                head.archive, head.version, head.manifest
            )
        else { return false }
        return entries.isEmpty ? end == head.start : end > head.start
    }

    /// nil if the invariants of the entries and the leader epochs hold.
    var brokenInvariant: StaticString? {
        guard entries.isAscending else { return "the entries overlap" }
        guard entries.last?.isPiece != false else { return "the last entry is a page" }
        let isAscending = zip(epochs, epochs.dropFirst()).allSatisfy {
            $0.epoch < $1.epoch && $0.start < $1.start
        }
        return isAscending ? nil : "the leader epochs do not ascend"
    }

    /// Adds a piece, in place of the last one if it begins before that ends.
    ///
    /// - Parameters:
    ///   - aborted: none unless the piece is small.
    ///   - logEpochs: the log's own, which may not reach back as far.
    mutating func add(
        _ piece: ArchiveEntry, aborted: [AbortedTransaction], producers: Bytes,
        logEpochs: [LeaderEpochs.Entry]
    ) {
        if let last = entries.last {
            precondition(piece.end > last.end, "a piece does not raise the archive's end")
            if piece.start < last.end {
                precondition(
                    piece.start == last.start, "a piece replaces only a part of the last one")
                newBytes -= entries.removeLast().size
            }
        }
        entries.append(piece)
        newPieces += 1
        newBytes += piece.size
        (lastAborted, self.producers) = (aborted, producers)
        for entry in logEpochs
        where entry.start < piece.end && entry.epoch > epochs.last?.epoch ?? .none {
            while let last = epochs.last, last.start >= entry.start { epochs.removeLast() }
            epochs.append(entry)
        }
        if let broken = brokenInvariant {
            preconditionFailure(
                "archive \(base.archive) (version \(version), end \(end)): \(broken)")
        }
    }

    /// Drops what the head's start has passed, moves old entries to pages, and seals the manifest. Every
    /// call gives new names.
    ///
    /// - Precondition: it extends the archive's head, and has new pieces or is a repair.
    func finished(
        in archive: PartitionArchive, pageEntries: Int, _ random: any RandomSource
    ) -> Publication {
        let head = archive.head
        precondition(extends(head), "the draft belongs to another head")
        precondition(entries.isAscending, "the entries of a manifest overlap")
        var result = Publication(draft: self)
        let live = entries.filter { $0.end > head.start }
        var kept = live
        var first = 0
        // The last piece stays, because it may be replaced and has the producers.
        while first + pageEntries < kept.count {
            let run = Array(kept[first..<first + pageEntries])
            guard run.allSatisfy({ $0.level == run[0].level }),
                run[0].level < ArchiveEntry.levelLimit
            else {
                first = kept[first...].firstIndex { $0.level != run[0].level } ?? kept.count
                continue
            }
            let page = ArchiveEntry(summing: run, version: version, token: .random(random))
            let key = archive.key(page.name)
            result.objects.append((key, run.sealedPage(key: key)))
            kept.replaceSubrange(first..<first + pageEntries, with: [page])
            first = 0
        }
        precondition(
            kept.first?.start == live.first?.start && kept.last == live.last
                && kept.size == live.size,
            "the pages lack an entry")
        let manifest = Manifest(
            start: head.start, epochs: epochs.starting(at: head.start), entries: kept)
        let name = ObjectName(version: version, token: .random(random), kind: .manifest)
        result.objects.append((archive.key(name), manifest.sealed(key: archive.key(name))))

        var next = ArchiveHead(
            archive: head.archive, version: version, manifest: name.token, start: head.start,
            end: end, lastEpoch: manifest.lastEpoch,
            size: max(head.size.saturatingSum(newBytes), 0),
            oldest: head.start == base.start ? head.oldest : .none)
        if let oldest = entries.first(where: { $0.end > head.start }), oldest.isPiece {
            (next.size, next.oldest) = (kept.size, oldest.timestampAge)
        }
        // The last head knows more of its pages than their entries say.
        let ofPages = base.newest > .none ? base.newest : Timestamp(.max)
        next.newest = live.reduce(.none) {
            max($0, $1.isPiece ? $1.timestampAge : min($1.ageTime, ofPages))
        }
        result.draft.base = next
        (result.draft.entries, result.draft.epochs) = (kept, manifest.epochs)
        (result.draft.newPieces, result.draft.newBytes) = (0, 0)
        return result
    }

    /// Loads the draft that extends a head.
    struct Query: ArchiveQuery {
        let smallPieceBytes: Int
        /// The log then supplies the producers, so that uploads go on.
        var isLastPieceLost = false

        func run(_ parts: inout ArchiveParts) throws(Interruption) -> ArchiveDraft {
            var draft = ArchiveDraft(base: parts.head)
            if parts.head.isEmpty { return draft }
            let manifest = try parts.manifest()
            let last = manifest.lastPiece
            (draft.entries, draft.epochs) = (manifest.entries, manifest.epochs)
            if isLastPieceLost { return draft }
            draft.producers = try parts.producers(after: last)
            if last.size < smallPieceBytes { draft.lastAborted = try parts.aborted(in: last) }
            return draft
        }
    }
}
