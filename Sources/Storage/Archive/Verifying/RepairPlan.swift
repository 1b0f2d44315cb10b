internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Decides where each offset of a repaired archive comes from. Performs no I/O.
///
/// A stray piece is kept if only a manifest or a page was lost, and no other piece overlaps it. All other offsets
/// come from the log. Where that lacks them they are copied, from a stray piece or from what is left of a damaged one.
/// The rest stays lost until it is skipped. A skip learns the open transactions from the piece before it, so it
/// has to wait while that piece is lost and may be put back.
///
/// Of overlapping pieces, any may be garbage that a sweep is about to delete, so none is kept. One may even belong to
/// a history that a restore or a resume has abandoned, so the one that was stored last is copied.
struct RepairPlan: Sendable {
    enum Step: Sendable, Equatable {
        case keep(ArchiveEntry)
        /// Keeps the entry of a piece that stays missing or damaged.
        case keepLost(ArchiveEntry)
        /// Stores the piece's batches in the range under a new name.
        case copy(ArchiveEntry, Range<Offset>)
        /// Cuts pieces from the log.
        case cut(Range<Offset>)
        /// With the entry that covered the offsets, if that is known.
        case lose(Range<Offset>, ArchiveEntry?)
        case skip(Range<Offset>, ArchiveEntry?)
    }

    /// In the order of their offsets.
    private(set) var steps: [Step] = []
    /// The offsets that neither a piece nor the log has.
    private(set) var lost: [Range<Offset>] = []
    /// Whether the steps give another archive than the head's.
    private(set) var isChange = false

    private let head: ArchiveHead
    /// By their first offsets.
    private let runs: [SoundRun]
    private var doubtful: Set<ObjectName> = []
    private let listed: [ObjectName: ObjectPage.Entry]
    private let local: Range<Offset>

    /// - Parameters:
    ///   - local: the log has all of the archive's records in this range.
    ///   - skipped: lost offsets within it are given up.
    init(
        _ findings: ArchiveFindings, runs: [SoundRun], local: Range<Offset>,
        skipped: Range<Offset>
    ) {
        head = findings.archive.head
        self.runs = runs.sorted {
            ($0.offsets.lowerBound, $0.piece.version, $0.piece.token)
                < ($1.offsets.lowerBound, $1.piece.version, $1.piece.token)
        }
        (self.local, listed) = (local, findings.listed)
        findDoubtful()
        var sound = findings.pieces[...]
        for loss in findings.losses {
            while let piece = sound.first, piece.start < loss.offsets.lowerBound {
                steps.append(.keep(sound.removeFirst()))
            }
            plan(loss, skipped)
        }
        steps += sound.map(Step.keep)
    }

    private mutating func findDoubtful() {
        let strays = runs.map(\.piece)
        for (place, piece) in strays.enumerated() {
            for later in strays[(place + 1)...].prefix(while: { $0.start < piece.end }) {
                doubtful.formUnion([piece.name, later.name])
            }
        }
    }

    private mutating func plan(_ loss: ArchiveLoss, _ skipped: Range<Offset>) {
        var (filling, staysLost) = ([Step](), false)
        for step in fill(loss) {
            guard case .lose(let offsets, let entry) = step else {
                filling.append(step)
                continue
            }
            lost.append(offsets)
            let isSkipped =
                offsets.clamped(to: skipped) == offsets && !(filling.isEmpty && endsInLoss)
            filling.append(isSkipped ? .skip(offsets, entry) : step)
            staysLost = staysLost || !isSkipped
        }
        // A piece is replaced whole or not at all: most of it may be readable, and it may be put back.
        if staysLost, let piece = loss.entry, piece.isPiece,
            !piece.isPlaceholder || filling.count == 1
        {
            return steps.append(.keepLost(piece))
        }
        steps += filling
        isChange = true
    }

    private var endsInLoss: Bool {
        for step in steps.reversed() {
            switch step {
            case .keep(let piece) where piece.isBlank: continue
            case .keepLost, .lose: return true
            case .keep, .copy, .cut, .skip: return false
            }
        }
        return false
    }

    private func fill(_ loss: ArchiveLoss) -> [Step] {
        let end = loss.offsets.upperBound
        var next = loss.offsets.lowerBound
        // A piece whose entry is known is replaced only by itself, or by another attempt to store it.
        let usable = runs.filter { run in
            var twin = run.piece
            twin.token = loss.entry?.token ?? .zero
            return !loss.isNamedPiece || twin == loss.entry
        }
        var (later, current, filling) = (usable[...], [SoundRun](), [Step]())
        while next < end {
            while let run = later.first, run.offsets.lowerBound <= next {
                current.append(later.removeFirst())
            }
            current.removeAll { $0.offsets.upperBound <= next }
            let best = current.max { rank($0) < rank($1) }
            let bound = local.lowerBound > next && !local.isEmpty ? min(local.lowerBound, end) : end
            let stop: Offset
            if let best, isKept(best, in: loss), max(best.piece.start, head.start) == next {
                stop = best.piece.end
                filling.append(.keep(best.piece))
            } else if local.contains(next) {
                let kept = later.first { isKept($0, in: loss) }
                stop = min(kept?.piece.start ?? end, local.upperBound, end)
                filling.append(.cut(next..<stop))
            } else if let best {
                stop = min(best.offsets.upperBound, bound)
                filling.append(.copy(best.piece, next..<stop))
            } else {
                stop = min(later.first?.offsets.lowerBound ?? end, bound)
                filling.append(.lose(next..<stop, loss.entry))
            }
            next = stop
        }
        return filling
    }

    private func isKept(_ run: SoundRun, in loss: ArchiveLoss) -> Bool {
        !loss.isNamedPiece && !doubtful.contains(run.piece.name)
            && run.offsets == run.piece.start..<run.piece.end
            && run.piece.end <= loss.offsets.upperBound
    }

    private func rank(_ run: SoundRun) -> (Int64, Int64, Offset) {
        (listed[run.piece.name]?.modified ?? 0, run.piece.version, run.offsets.upperBound)
    }
}
