/// What clients wanted of their transactions, and were promised of them.
///
/// Readers of committed records are compared with it while they read, the whole in the end (`audit`).
///
/// A loss (`noteLoss`) may take any part of the transactions that were begun before it. It excuses nothing else:
/// no record is read that nobody asked to commit, and no offset is used twice.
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
    private(set) var mayHaveLost = false

    init(judge: Judge) { self.judge = judge }

    // MARK: What clients do

    func write(_ mark: TransactionMark, to partition: Int) {
        entries[mark.transaction, default: Entry()].records[mark] = partition
    }

    /// From now on it may be committed.
    func askToCommit(_ name: TransactionMark.Name) { entries[name]?.fate = .asked }

    func committed(_ name: TransactionMark.Name) {
        entries[name]?.fate = .committed
        committedCount += 1
    }

    /// A power cut or an unclean election may have taken committed records.
    func noteLoss() {
        mayHaveLost = true
        for name in Array(entries.keys) { entries[name]?.mayBeTorn = true }
    }

    /// Whether readers may have seen the record as committed before a loss took its marker.
    func mayHaveLostCommit(of mark: TransactionMark) -> Bool {
        entries[mark.transaction].map { $0.mayBeTorn && $0.fate != .open } ?? false
    }

    // MARK: What readers find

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
        judge.require(
            before ?? mark == mark, "\(place): it was \(before ?? mark), now it is \(mark)")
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
