internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// A batch as it lies in a log. The value stands for the records.
struct StoredBatch: Equatable, Sendable {
    let baseOffset: Offset
    let end: Offset
    let epoch: LeaderEpoch
    let controls: [ControlRecord]
    var value: UInt64

    /// The value of a log's first batch stands for its timestamp, too.
    var timestamp: Timestamp { Timestamp(Int64(truncatingIfNeeded: value)) }
}

/// The directory of one replica: what survives its process, and what a loss of power takes.
struct QuorumDisk: Sendable {
    struct Snapshot: Sendable {
        let stored: StoredSnapshot
        var controls: [ControlRecord]
        /// Nobody can read it.
        var isDamaged = false
    }

    let replica: QuorumReplica
    var election: ElectionState?
    /// An election state that is being written.
    var nextElection: ElectionState?
    /// Nothing new can be written.
    var isFull = false
    private(set) var start = SnapshotID.founding
    private(set) var startControls: [ControlRecord]
    private(set) var batches: [StoredBatch] = []
    private(set) var syncedEnd = Offset.zero
    private(set) var snapshots: [Snapshot] = []
    /// Bytes of a snapshot that has not all come yet.
    private(set) var partialSnapshot = 0
    private(set) var isPartialSnapshotGood = true
    private var flushes: [FlushID: Offset] = [:]

    /// - Parameter founding: the control records of the snapshot 0-0, where there is one.
    init(replica: QuorumReplica, founding: [ControlRecord]) {
        self.replica = replica
        startControls = founding
    }

    var end: Offset { batches.last?.end ?? start.endOffset }

    // MARK: The log

    /// What a process finds at its start.
    func log(configured: VoterSet) -> QuorumLog {
        var log = QuorumLog(configured: configured, after: start, controls: startControls)
        for batch in batches {
            log.append(
                recordCount: Int32(batch.end.distance(from: batch.baseOffset)), epoch: batch.epoch,
                controls: batch.controls)
        }
        if start == .founding { log.history = batches.first?.timestamp }
        for snapshot in snapshots { log.add(snapshot.stored) }
        return log
    }

    mutating func append(_ batch: StoredBatch) {
        precondition(batch.baseOffset == end, "a gap in the log of \(replica)")
        batches.append(batch)
    }

    /// Returns what was cut.
    mutating func truncate(to newEnd: Offset) -> [StoredBatch] {
        let cut = batches.filter { $0.end > newEnd }
        batches.removeAll { $0.end > newEnd }
        syncedEnd = min(syncedEnd, end)
        for (id, flushed) in flushes { flushes[id] = min(flushed, end) }
        return cut
    }

    /// The newest batch has other records than it had.
    mutating func changeLastBatch() {
        if let last = batches.popLast() {
            var other = last
            other.value += 1 << 32
            batches.append(other)
        }
    }

    // MARK: What is synced

    mutating func beginFlush(_ id: FlushID) { flushes[id] = end }

    mutating func endFlush(_ id: FlushID) {
        syncedEnd = max(syncedEnd, flushes.removeValue(forKey: id) ?? .zero)
    }

    mutating func endPersist() {
        election = nextElection
        nextElection = nil
    }

    /// The process is gone. Without power, so is what was not synced, or a part of it.
    mutating func crash(losingPower: Bool, _ random: SeededRandomSource) {
        if let next = nextElection, random.below(2) == 0 { election = next }
        nextElection = nil
        flushes = [:]
        partialSnapshot = 0
        guard losingPower else { return }
        while end > syncedEnd, random.below(4) > 0 { batches.removeLast() }
        syncedEnd = end
    }
}

// MARK: Snapshots

extension QuorumDisk {
    mutating func add(_ snapshot: Snapshot) { snapshots.append(snapshot) }

    /// Deletes what the snapshot replaces.
    mutating func trim(to snapshot: Snapshot) {
        start = snapshot.stored.id
        startControls = snapshot.controls
        batches.removeAll { $0.end <= start.endOffset }
        // The snapshot is synced, whatever the log was.
        syncedEnd = max(syncedEnd, start.endOffset)
        snapshots.removeAll { $0.stored.id < start }
    }

    mutating func install(_ snapshot: Snapshot) {
        batches = []
        snapshots = [snapshot]
        start = snapshot.stored.id
        startControls = snapshot.controls
        syncedEnd = end
        partialSnapshot = 0
        flushes = [:]
    }

    /// Whether a process can start here. The log is nothing without the snapshot that it goes on from.
    var canStart: Bool { start == .founding || snapshots.contains { !$0.isDamaged } }

    mutating func restoreSnapshots() {
        for index in snapshots.indices { snapshots[index].isDamaged = false }
    }

    /// What a start does first: it passes over snapshots that it cannot read.
    mutating func recover() {
        while snapshots.last?.isDamaged == true { snapshots.removeLast() }
        // A broker syncs its snapshots, and not its log.
        if let newest = snapshots.last, newest.stored.id.endOffset > end { install(newest) }
    }

    /// Whether the log begins with the newest snapshot, so that a start needs it.
    var needsNewestSnapshot: Bool { snapshots.last?.stored.id == start }

    mutating func damageNewestSnapshot() {
        if !snapshots.isEmpty { snapshots[snapshots.count - 1].isDamaged = true }
    }

    // The bytes of a snapshot say only whether it is good.
    private static let (good, bad) = (UInt8(7), UInt8(0))

    func read(_ id: SnapshotID, count: Int) -> Bytes {
        let isDamaged = snapshots.first { $0.stored.id == id }?.isDamaged ?? false
        return Bytes([UInt8](repeating: isDamaged ? Self.bad : Self.good, count: count))
    }

    /// Writes a piece of a snapshot that comes from the leader.
    mutating func store(_ piece: Bytes, at position: Int) {
        let isGood = !isFull && (0..<piece.count).allSatisfy { piece[$0] == Self.good }
        isPartialSnapshotGood = isGood && (position == 0 || isPartialSnapshotGood)
        partialSnapshot = position + piece.count
    }
}

extension ReceivedBatches {
    /// The values take the place of the bytes.
    init(_ batches: some Sequence<StoredBatch>) {
        var writer = ByteWriter()
        var outlines: [Outline] = []
        for batch in batches {
            writer.write(batch.value)
            outlines.append(
                Outline(
                    baseOffset: batch.baseOffset, end: batch.end, epoch: batch.epoch,
                    controls: batch.controls, timestamp: batch.timestamp))
        }
        self.init(outlines: outlines, bytes: writer.finish())
    }

    var batches: [StoredBatch] {
        outlines.enumerated().map { index, outline in
            StoredBatch(
                baseOffset: outline.baseOffset, end: outline.end, epoch: outline.epoch,
                controls: outline.controls, value: bytes.load(at: 8 * index, as: UInt64.self))
        }
    }
}
