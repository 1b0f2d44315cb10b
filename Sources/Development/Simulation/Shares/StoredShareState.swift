internal import ApusPrimitives
internal import ApusWireProtocol

/// The state of one share partition, replayed from the committed records of `__share_group_state`.
///
/// It requires:
/// - The start offset and the delivery counts never fall, and a finished record stays finished. Inside a due span
///   it has no range.
/// - No offset is in two ranges of a snapshot.
/// - A record is stored as accepted only if a member has accepted it.
///
/// A group that a power cut has taken may be created again, and then initializes the state again.
struct StoredShareState {
    /// Where two of them meet, the greater one counts.
    struct Entry: Comparable {
        var count: Int16 = 0
        var state: Int8 = 0

        var isAccepted: Bool { state == 2 }
        /// Accepted, archiving or archived.
        var isSettled: Bool { state >= 2 }

        static func < (left: Self, right: Self) -> Bool {
            (left.count, left.state) < (right.count, right.state)
        }
    }

    private let history: ShareHistory
    private var entries: [Int64: Entry] = [:]
    /// Every start offset that was stored, and when it was seen.
    private(set) var starts: [(offset: Int64, at: MonotonicTime)] = []
    private(set) var accepted: Set<Int64> = []

    /// A range with more offsets spans a gap of the log.
    private static let widestRange: Int64 = 100_000

    init(of history: ShareHistory) { self.history = history }

    var start: Int64 { starts.last?.offset ?? -1 }

    mutating func replay(_ snapshot: ShareSnapshotValue) {
        if snapshot.startOffset == -1, start >= 0,
            history.judge.excuse(.lostShareState, if: history.mayHaveLost)
        {
            self = Self(of: history)
        }
        move(to: snapshot.startOffset)
        var next: [Int64: Entry] = [:]
        for batch in snapshot.stateBatches {
            let entry = Entry(count: batch.deliveryCount, state: batch.deliveryState)
            for offset in offsets(batch.firstOffset, batch.lastOffset) {
                history.judge.require(
                    next.updateValue(entry, forKey: offset) == nil,
                    "\(history.name(offset)) is in two ranges of a snapshot")
            }
        }
        for offset in Set(entries.keys).union(next.keys).sorted() {
            let isInSpan = snapshot.dueSpans.contains {
                $0.firstOffset <= offset && offset <= $0.lastOffset
            }
            if next[offset] != nil || !isInSpan { store(next[offset] ?? Entry(), at: offset) }
        }
    }

    mutating func replay(_ update: ShareUpdateValue) {
        if update.startOffset != -1 { move(to: update.startOffset) }
        for batch in update.stateBatches {
            let entry = Entry(count: batch.deliveryCount, state: batch.deliveryState)
            for offset in offsets(batch.firstOffset, batch.lastOffset) {
                store(max(entry, entries[offset] ?? entry), at: offset)
            }
        }
    }

    /// Of a range that spans a gap, only those of which something is known.
    private func offsets(_ first: Int64, _ last: Int64) -> [Int64] {
        let first = max(first, start)
        if last - first < Self.widestRange {
            return Array(stride(from: first, through: last, by: 1))
        }
        return Set(entries.keys).union(history.records.keys).filter((first...last).contains)
            .sorted()
    }

    private mutating func move(to offset: Int64) {
        history.judge.require(
            offset >= start,
            "the stored start offset of partition \(history.partition) falls from \(start) to \(offset)"
        )
        guard offset > start else { return }
        starts.append((offset, history.clock.monotonic()))
        entries = entries.filter { $0.key >= offset }
    }

    private mutating func store(_ entry: Entry, at offset: Int64) {
        let old = entries.updateValue(entry, forKey: offset) ?? Entry()
        history.judge.require(
            entry >= old && (entry.isSettled || !old.isSettled),
            "the stored state of \(history.name(offset)) falls from \(old) to \(entry)")
        guard entry.isAccepted, accepted.insert(offset).inserted else { return }
        history.judge.require(
            history.records[offset]?.acceptances ?? 0 > 0,
            "\(history.name(offset)) is stored as accepted, and nobody has accepted it")
    }
}
