internal import ApusPrimitives
internal import ApusRecordFormat

/// Decides where each offset of a repaired archive comes from. Performs no I/O.
///
/// Lost offsets come from stray pieces, from what is left of damaged ones, or from the log. All others stay lost until it is skipped.
///
/// Invariant: no step keeps an object that a sweep may take for garbage. A stray piece may be garbage if the lost
/// object was another piece, or if a piece that is no older overlaps it. It is then copied under a new name.
struct RepairPlan: Sendable {
    enum Step: Sendable, Equatable {
        case keep(ArchiveEntry)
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
    private let localStart: Offset

    /// - Parameters:
    ///   - localStart: the log has every record from here to the head's end.
    ///   - skipped: lost offsets within it are given up.
    init(
        _ findings: ArchiveFindings, runs: [SoundRun], localStart: Offset,
        skipped: Range<Offset>
    ) {
        head = findings.archive.head
        self.runs = runs.sorted {
            ($0.offsets.lowerBound, $0.piece.version, $0.piece.token)
                < ($1.offsets.lowerBound, $1.piece.version, $1.piece.token)
        }
        self.localStart = localStart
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
                if later.version >= piece.version { doubtful.insert(piece.name) }
                if piece.version >= later.version { doubtful.insert(later.name) }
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
            let isSkipped = offsets.clamped(to: skipped) == offsets
            filling.append(isSkipped ? .skip(offsets, entry) : step)
            staysLost = staysLost || !isSkipped
        }
        // A piece is replaced whole or not at all: most of it may be readable, and it may be put back.
        if staysLost, let piece = loss.entry, piece.isPiece,
            !piece.isPlaceholder || filling.count == 1
        {
            return steps.append(.keep(piece))
        }
        steps += filling
        isChange = true
    }

    private func fill(_ loss: ArchiveLoss) -> [Step] {
        let end = loss.offsets.upperBound
        let wasPiece = loss.entry.map { $0.isPiece && !$0.isPlaceholder } ?? false
        if wasPiece, localStart <= loss.offsets.lowerBound { return [.cut(loss.offsets)] }
        var (next, left, filling) = (loss.offsets.lowerBound, runs[...], [Step]())
        while next < end {
            var (best, reach) = (ArchiveEntry?.none, next)
            while let run = left.first, run.offsets.lowerBound <= next {
                left.removeFirst()
                guard run.offsets.upperBound > next, run.offsets.upperBound >= reach else {
                    continue
                }
                (best, reach) = (run.piece, run.offsets.upperBound)
            }
            if let best {
                let fits =
                    best.end == reach && reach <= end && (best.start == next || next == head.start)
                let isKept = fits && !wasPiece && !doubtful.contains(best.name)
                filling.append(isKept ? .keep(best) : .copy(best, next..<min(reach, end)))
                next = reach
                continue
            }
            let stop = min(left.first?.offsets.lowerBound ?? end, end)
            let border = min(max(localStart, next), stop)
            if next < border { filling.append(.lose(next..<border, loss.entry)) }
            if border < stop { filling.append(.cut(border..<stop)) }
            next = stop
        }
        return filling
    }
}
