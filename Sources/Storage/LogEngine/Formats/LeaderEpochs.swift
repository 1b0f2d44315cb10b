package import ApusPrimitives

/// The offset at which each leader epoch starts: the contents of `leader-epoch-checkpoint` (KIP-101).
///
/// Invariant: both columns ascend strictly.
package struct LeaderEpochs: Sendable, Equatable {
    package struct Entry: Sendable, Equatable {
        package let epoch: LeaderEpoch
        package var start: Offset
    }

    private(set) var entries: [Entry] = []
    /// What the file holds, as far as is known.
    private var written: [Entry] = []

    init() {}

    /// Entries that are out of order are dropped.
    init(checkpoint: [Entry]) {
        for entry in checkpoint { find(entry.epoch, from: entry.start) }
        written = entries
    }

    /// Whether the file has to be written. If a crash loses the write, recovery finds the epochs in the
    /// batches.
    ///
    /// An epoch without records need not be in the file, because the leader starts it again. So a stop
    /// writes no file for a log that was only read.
    func isDirty(logEnd: Offset) -> Bool {
        written != entries && !written.elementsEqual(entries.prefix { $0.start < logEnd })
    }

    var latest: LeaderEpoch? { entries.last?.epoch }

    /// Records that `epoch` starts at `start`. Entries that contradict it are dropped, such as those of
    /// leaders that wrote nothing.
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

    /// Like `assign`, for a batch that a scan has found. It keeps existing entries, because the scan
    /// may start in the middle of an epoch.
    mutating func find(_ epoch: LeaderEpoch, from start: Offset) {
        if epoch > entries.last?.epoch ?? .none { assign(epoch, from: start) }
    }

    /// The response to OffsetForLeaderEpoch: the largest epoch at or below `requested`, and the start
    /// of the next one. nil if `requested` is newer than every epoch of the log.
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

    /// Drops the epochs that start at or after the new log end offset.
    mutating func truncate(toEnd end: Offset) {
        while let last = entries.last, last.start >= end {
            entries.removeLast()
        }
    }

    /// Drops the epochs that end at or before the new log start offset.
    mutating func truncate(toStart start: Offset) {
        while entries.count > 1, entries[1].start <= start {
            entries.removeFirst()
        }
        if let first = entries.first, first.start < start {
            entries[0].start = start
        }
    }

    /// Copies the epochs of another log that has the same records.
    mutating func replace(with other: LeaderEpochs) { entries = other.entries }

    mutating func clear() {
        if entries.isEmpty { return }
        entries = []
    }

    /// Records that `epochs` has been written to the file. These may have changed since.
    mutating func noteWrite(of epochs: LeaderEpochs) { written = epochs.entries }
}

/// The end of a leader epoch: the first offset of a later epoch, or the log end offset.
package struct EpochEnd: Sendable, Equatable {
    package let epoch: LeaderEpoch
    package let endOffset: Offset

    package init(epoch: LeaderEpoch, endOffset: Offset) {
        self.epoch = epoch
        self.endOffset = endOffset
    }
}
