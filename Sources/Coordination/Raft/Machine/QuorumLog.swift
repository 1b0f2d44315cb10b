package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// A snapshot that this node can serve.
package struct StoredSnapshot: Sendable, Equatable {
    package let id: SnapshotID
    /// In bytes.
    package let size: Int64

    package init(id: SnapshotID, size: Int64) {
        self.id = id
        self.size = size
    }
}

/// Where the records of a leader epoch end in a log.
package struct QuorumEpochEnd: Sendable, Equatable {
    package let epoch: LeaderEpoch
    /// The offset after the epoch's last record.
    package let offset: Offset

    package init(epoch: LeaderEpoch, offset: Offset) {
        self.epoch = epoch
        self.offset = offset
    }
}

/// What the quorum knows of this node's metadata log: offsets, epochs, snapshots and voters, not
/// the records.
///
/// The driver builds one at start, from the newest snapshot and every batch after it. Then it
/// belongs to the machine, which changes it with each effect on the log that it asks for.
///
/// Invariants: `start.endOffset` ≤ `flushedEnd` ≤ `end`; epochs and their offsets ascend.
package struct QuorumLog: Sendable {
    /// The log begins after this snapshot. `founding` where it holds everything.
    package private(set) var start: SnapshotID
    /// The offset after the last record.
    package private(set) var end: Offset
    /// What lies below is synced.
    package private(set) var flushedEnd: Offset
    /// Those that can be served, the oldest first.
    package private(set) var snapshots: [StoredSnapshot] = []
    package private(set) var voters: VoterHistory
    /// The timestamp of the first batch, which tells this log from one that began separately. It is nil if
    /// the log is empty, or if that batch is gone and nobody remembers it.
    package var history: Timestamp?
    /// Whether a controller has written to this log. It does so only after the first batch is committed.
    private(set) var hasMetadata: Bool
    private var epochs: [(epoch: LeaderEpoch, start: Offset)] = []

    /// - Parameters:
    ///   - configured: from `controller.quorum.voters`.
    ///   - snapshot: the newest one that the log goes on from, `founding` for an empty log.
    ///   - controls: the control records in that snapshot.
    package init(
        configured: VoterSet, after snapshot: SnapshotID = .founding,
        controls: [ControlRecord] = []
    ) {
        start = snapshot
        end = snapshot.endOffset
        flushedEnd = end
        hasMetadata = end > .zero
        voters = VoterHistory(configured: configured)
        for control in controls { voters.replay(control, at: end.advanced(by: -1)) }
    }

    /// That of the last record; that of the snapshot before the log where the log is empty.
    package var lastEpoch: LeaderEpoch { epochs.last?.epoch ?? start.epoch }

    /// The name that a snapshot of everything below `end` gets; nil where there is none to be made: the
    /// newest one has as much, or the log has not.
    package func newSnapshot(endingAt end: Offset) -> SnapshotID? {
        guard end > committedFloor, end <= self.end,
            let epoch = epochs.last(where: { $0.start < end })?.epoch
        else { return nil }
        return SnapshotID(endOffset: end, epoch: epoch)
    }

    /// What lies below is committed, whatever else is: snapshots hold nothing that is not.
    var committedFloor: Offset { snapshots.last?.id.endOffset ?? start.endOffset }

    /// The end of the largest epoch that is not above `epoch`.
    package func end(of epoch: LeaderEpoch) -> QuorumEpochEnd {
        guard let index = epochs.lastIndex(where: { $0.epoch <= epoch }) else {
            return QuorumEpochEnd(epoch: start.epoch, offset: start.endOffset)
        }
        let isLast = index == epochs.count - 1
        return QuorumEpochEnd(
            epoch: epochs[index].epoch, offset: isLast ? end : epochs[index + 1].start)
    }
}

// MARK: Changes

extension QuorumLog {
    /// A batch now lies at the end of the log, not synced yet.
    ///
    /// - Parameter controls: the batch's records where it is a control batch.
    package mutating func append(
        recordCount: Int32, epoch: LeaderEpoch, controls: [ControlRecord] = []
    ) {
        append(to: end.advanced(by: Int64(recordCount)), epoch: epoch, controls: controls)
    }

    /// Records of one epoch now lie in the log up to a new end.
    ///
    /// - Parameter controls: the first of the records, where they are the quorum's.
    package mutating func append(
        to newEnd: Offset, epoch: LeaderEpoch, controls: [ControlRecord] = []
    ) {
        if epoch > lastEpoch || epochs.isEmpty { epochs.append((epoch, end)) }
        for (index, control) in controls.enumerated() {
            voters.replay(control, at: end.advanced(by: Int64(index)))
        }
        hasMetadata = hasMetadata || controls.isEmpty
        end = newEnd
    }

    /// Everything below `end` is synced.
    package mutating func flushed(to end: Offset) {
        flushedEnd = max(flushedEnd, min(end, self.end))
    }

    /// - Precondition: the new end is not below the log's start.
    mutating func truncate(to newEnd: Offset) {
        precondition(newEnd >= start.endOffset, "a log cut below its start")
        end = min(end, newEnd)
        flushedEnd = min(flushedEnd, end)
        epochs.removeAll { $0.start >= end }
        voters.truncate(to: end)
        if end == .zero { (history, hasMetadata) = (nil, false) }
    }

    /// A snapshot of a part of this log is on disk.
    ///
    /// - Parameter controls: the control records in it, where those in the log were not read.
    package mutating func add(_ snapshot: StoredSnapshot, controls: [ControlRecord] = []) {
        guard snapshot.id.endOffset > .zero, snapshot.id > (snapshots.last?.id ?? .founding) else {
            return
        }
        for control in controls {
            voters.replay(control, at: snapshot.id.endOffset.advanced(by: -1))
        }
        snapshots.append(snapshot)
        hasMetadata = true
        voters.trim(to: snapshot.id.endOffset)
    }

    /// The log now begins after this snapshot, and older snapshots are gone.
    package mutating func trim(to snapshot: SnapshotID) {
        guard snapshot > start, snapshots.contains(where: { $0.id == snapshot }) else { return }
        start = snapshot
        snapshots.removeAll { $0.id < snapshot }
        let first = epochs.lastIndex { $0.start <= snapshot.endOffset } ?? 0
        epochs.removeFirst(first)
        if let epoch = epochs.first { epochs[0] = (epoch.epoch, max(epoch.start, start.endOffset)) }
    }

    /// A snapshot from the leader has taken the place of the whole log.
    mutating func restart(after snapshot: StoredSnapshot, controls: [ControlRecord]) {
        voters.truncate(to: Offset(Int64.min))
        for control in controls {
            voters.replay(control, at: snapshot.id.endOffset.advanced(by: -1))
        }
        start = snapshot.id
        end = start.endOffset
        flushedEnd = end
        epochs = []
        hasMetadata = true
        snapshots = [snapshot]
    }
}

// MARK: Followers

extension QuorumLog {
    /// How a replica's log lies to this one.
    enum Comparison: Equatable {
        /// It is the same up to its end.
        case matches
        /// It holds records that this log lacks: it ends here for both at most.
        case diverges(QuorumEpochEnd)
        /// It ends before anything that this log can compare.
        case needsSnapshot(SnapshotID)
    }

    /// Compares a log that ends at `offset` with a record of `lastEpoch`.
    func compare(end offset: Offset, lastEpoch: LeaderEpoch) -> Comparison {
        if let oldest = snapshots.first?.id, let newest = snapshots.last?.id {
            // An empty replica gets a snapshot even where the log still holds everything.
            let isTooOld =
                offset == .zero || offset < start.endOffset || lastEpoch < oldest.epoch
                || (offset == start.endOffset && lastEpoch != start.epoch)
            if isTooOld { return .needsSnapshot(newest) }
        }
        let ownEnd = end(of: lastEpoch)
        let matches = ownEnd.epoch == lastEpoch && offset <= ownEnd.offset
        return matches ? .matches : .diverges(ownEnd)
    }
}
