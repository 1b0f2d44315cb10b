package import ApusPrimitives

/// Which leader wrote from which offset on: the content of `leader-epoch-checkpoint` (KIP-101).
///
/// Invariant: both columns grow from entry to entry.
package struct LeaderEpochs: Sendable, Equatable {
    package struct Entry: Sendable, Equatable {
        package let epoch: LeaderEpoch
        package var start: Offset
    }

    private(set) var entries: [Entry] = []
    /// What the file says, as far as that is known.
    private var written: [Entry] = []

    init() {}

    /// Entries as a file has them; those that break the order are dropped.
    init(checkpoint: [Entry]) {
        for entry in checkpoint { find(entry.epoch, from: entry.start) }
        written = entries
    }

    /// Whether the file has to be written. What a crash loses of that, recovery finds again in the
    /// batches, which carry their epoch.
    ///
    /// An epoch without records need not be in the file: who leads begins it again. So a stop does
    /// not write a file for each log that was only read.
    func isDirty(logEnd: Offset) -> Bool {
        written != entries && !written.elementsEqual(entries.prefix { $0.start < logEnd })
    }

    var latest: LeaderEpoch? { entries.last?.epoch }

    /// Takes note that records from `start` on are of `epoch`: a leader's, or those that a follower
    /// appended. What contradicts it is forgotten, such as leaders that wrote nothing and so have
    /// no offsets of their own.
    mutating func assign(_ epoch: LeaderEpoch, from start: Offset) {
        guard epoch > .none else { return }
        while let last = entries.last,
            last.epoch > epoch || (last.start >= start && last != Entry(epoch: epoch, start: start))
        {
            entries.removeLast()
        }
        if entries.last?.epoch == epoch { return }
        entries.append(Entry(epoch: epoch, start: start))
    }

    /// As `assign`, for batches found in a scan. The scan may begin in the middle of an epoch, and
    /// what the file says of later ones is true as far as the log reaches.
    mutating func find(_ epoch: LeaderEpoch, from start: Offset) {
        if epoch > entries.last?.epoch ?? .none { assign(epoch, from: start) }
    }

    /// Kafka's answer for OffsetForLeaderEpoch: the largest epoch at or below `requested`, and
    /// where the one after it starts. nil where the log knows no later epoch, or none at all.
    func end(of requested: LeaderEpoch, logEnd: Offset) -> EpochEnd? {
        guard requested > .none, let last = entries.last else { return nil }
        if requested == last.epoch { return EpochEnd(epoch: requested, endOffset: logEnd) }
        guard let next = entries.firstIndex(where: { $0.epoch > requested }) else { return nil }
        let epoch = next > 0 ? entries[next - 1].epoch : requested
        return EpochEnd(epoch: epoch, endOffset: entries[next].start)
    }

    /// The epoch of the record at `offset`; `.none` when it is not known.
    func epoch(of offset: Offset) -> LeaderEpoch {
        entries.last { $0.start <= offset }?.epoch ?? .none
    }

    /// Forgets what begins at or after a new log end.
    mutating func truncate(toEnd end: Offset) {
        while let last = entries.last, last.start >= end {
            entries.removeLast()
        }
    }

    /// Forgets what ended at or before a new log start.
    mutating func truncate(toStart start: Offset) {
        while entries.count > 1, entries[1].start <= start {
            entries.removeFirst()
        }
        if let first = entries.first, first.start < start {
            entries[0].start = start
        }
    }

    /// Takes over what another log with the same records knows.
    mutating func replace(with other: LeaderEpochs) { entries = other.entries }

    mutating func clear() {
        if entries.isEmpty { return }
        entries = []
    }

    /// Takes note that the file says what `epochs` had; something may have changed since.
    mutating func noteWrite(of epochs: LeaderEpochs) { written = epochs.entries }
}

/// Where a leader epoch ended in a log: the first offset that is not of `epoch` or an earlier
/// one.
package struct EpochEnd: Sendable, Equatable {
    package let epoch: LeaderEpoch
    package let endOffset: Offset
}
