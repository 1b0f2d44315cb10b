/// What clients wanted of their transactions, and were promised of them.
///
/// Readers of committed records are compared with it while they read, the whole in the end (`audit`).
///
/// A loss may take any part of the transactions that were begun before it, and `LogLosses` says what becomes of their
/// offsets. Even then no record is read that nobody asked to commit.
final class TransactionLedger {
    private enum Fate {
        /// Nobody has asked to commit it: none of its records may be read, ever.
        case open
        /// All of it may be there, or nothing.
        case asked
        case committed
    }
    private struct Entry {
        var fate = Fate.open
        /// Its records, with their partitions.
        var records: [TransactionMark: Int] = [:]
        var mayBeTorn = false
    }
    private struct Place: Hashable {
        let partition: Int
        let offset: Int64
    }

    /// A committed record, and where it lies.
    struct Found {
        let offset: Int64
        let mark: TransactionMark
    }

    private let judge: Judge
    private var entries: [TransactionMark.Name: Entry] = [:]
    private var seen: [Place: TransactionMark] = [:]
    private(set) var committedCount = 0
    /// Transactions that were written whole, and that nobody is going to ask to commit.
    private(set) var abandonedCount = 0
    private(set) var mayHaveLost = false
    /// By partition.
    private(set) var losses: [LogLosses]

    init(partitions: Int, judge: Judge) {
        self.judge = judge
        losses = Array(repeating: LogLosses(), count: partitions)
    }

    // MARK: What clients do

    func write(_ mark: TransactionMark, to partition: Int) {
        entries[mark.transaction, default: Entry()].records[mark] = partition
    }

    /// From now on it may be committed.
    func askToCommit(_ name: TransactionMark.Name) { entries[name]?.fate = .asked }

    func noteAbandoned() { abandonedCount += 1 }

    func committed(_ name: TransactionMark.Name) {
        entries[name]?.fate = .committed
        committedCount += 1
    }

    /// The power has failed, and the topic is not synced.
    ///
    /// - Parameter offsets: by partition, those whose records may be gone.
    func notePowerCut(taking offsets: [Range<Int>]) {
        for (index, taken) in offsets.enumerated() { losses[index].notePowerCut(taking: taken) }
        judge.note(.exposedRecord, times: offsets.reduce(0) { $0 + $1.count })
        noteLoss()
    }

    /// Unclean elections may have taken committed records.
    func noteKnownLoss() {
        for index in losses.indices { losses[index].noteKnownLoss(keeping: 0) }
        noteLoss()
    }

    private func noteLoss() {
        mayHaveLost = true
        judge.note(.loss, times: losses.count)
        for name in Array(entries.keys) { entries[name]?.mayBeTorn = true }
    }

    /// Whether readers may have seen the record as committed before a loss took its marker.
    func mayHaveLostCommit(of mark: TransactionMark) -> Bool {
        entries[mark.transaction].map { $0.mayBeTorn && $0.fate != .open } ?? false
    }

    // MARK: What readers find

    /// Whether a reader may be told that this position is out of range.
    func excuses(outOfRange position: Int64, in partition: Int) -> Bool {
        judge.excuse(.beyondEnd, if: losses[partition].mayEnd(before: Int(position)))
    }

    /// Whether a reader may have passed this offset while it had another record.
    func excuses(skipping offset: Int64, in partition: Int) -> Bool {
        judge.excuse(.skippedRecord, if: losses[partition].mayBeUsedAgain(Int(offset)))
    }

    /// A reader of committed records got this one.
    func read(_ found: Found, in partition: Int) {
        let (mark, offset) = (found.mark, found.offset)
        let place = "partition \(partition) offset \(offset)"
        guard let entry = entries[mark.transaction], entry.records[mark] == partition else {
            return judge.accuse("\(place): nobody wrote \(mark) there")
        }
        if case .open = entry.fate {
            judge.accuse("\(place): \(mark) is read, and nobody has asked to commit it")
        }
        let before = seen.updateValue(mark, forKey: Place(partition: partition, offset: offset))
        let mayDiffer = losses[partition].mayBeUsedAgain(Int(offset))
        judge.require(
            before ?? mark == mark || judge.excuse(.offsetUsedAgain, if: mayDiffer),
            "\(place): it was \(before ?? mark), now it is \(mark)")
    }

    /// - Parameter partitions: all committed records of each.
    func audit(_ partitions: [[Found]]) {
        var found: [TransactionMark.Name: [TransactionMark: Int]] = [:]
        for (partition, records) in partitions.enumerated() {
            for record in records {
                let before = found[record.mark.transaction, default: [:]]
                    .updateValue(partition, forKey: record.mark)
                judge.require(
                    before == nil, "partition \(partition): \(record.mark) is there twice")
            }
        }
        for (name, entry) in entries.sorted(by: { $0.key < $1.key }) {
            let there = found[name] ?? [:]
            if there == entry.records || there.isEmpty && entry.fate != .committed { continue }
            if judge.excuse(.tornTransaction, if: entry.mayBeTorn) { continue }
            if there.isEmpty {
                judge.accuse("transaction \(name) is lost")
            } else {
                judge.accuse(
                    "transaction \(name) is there in part: \(there.count) of "
                        + "\(entry.records.count) records")
            }
        }
    }

    /// Whoever works off a partition has a result for each record before `offset`, and no other.
    func audit(_ partitions: [[Found]], workedOff source: Int, upTo offset: Int64) {
        var expected = partitions[source].map(\.offset).filter { $0 < offset }
        var results = partitions.joined().compactMap(\.mark.source)
            .filter { $0.partition == source }.map(\.offset).sorted()
        if results == expected { return }
        if judge.excuse(.lostResults, if: mayHaveLost) {
            let later = partitions[source].filter {
                entries[$0.mark.transaction]?.mayBeTorn == false
                    && !losses[source].mayBeUsedAgain(Int($0.offset))
            }
            let offsets = Set(later.map(\.offset))
            expected = expected.filter(offsets.contains)
            results = results.filter(offsets.contains)
            if results == expected { return }
        }
        let (lost, more) = (Set(expected).subtracting(results), results.count - expected.count)
        judge.accuse(
            "partition \(source) is worked off up to \(offset): "
                + (lost.min().map { "offset \($0) was left out" }
                    ?? "\(more) results are one too many"))
    }
}
