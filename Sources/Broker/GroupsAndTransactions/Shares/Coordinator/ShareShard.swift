package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The share coordinator of one partition of `__share_group_state`: it stores the state of share
/// partitions for their leaders. `CoordinatorShard` says how it is driven.
///
/// A share partition is *absent* until it is initialized, and again once it is deleted. In between,
/// the log has a snapshot of it, followed by updates. The topic is not compacted; the shard orders
/// the deletion of the records before the oldest snapshot that it still needs.
///
/// | input | effect |
/// |---|---|
/// | initialize | a snapshot, whose state epoch fences the writes from before |
/// | read | an update if the leader epoch is new, which fences the previous leader |
/// | write | an update, and a snapshot after `updatesPerSnapshot` of them |
/// | delete | a tombstone, unless the state is newer than the deletion |
/// | time | tombstones for deleted topics, snapshots of idle share partitions, an order to prune |
///
/// Invariant: the log from `Entry.snapshotOffset` on restores an entry's state.
package struct ShareShard: CoordinatorShard, ~Copyable {
    package typealias Record = ShareRecord
    package typealias Append = ShareAppend
    /// Delete the records before this offset.
    package typealias Order = Offset

    package struct Answer: ShardAnswer {
        package let outcome: ShareStateOutcome
        package var content: any Sendable { self }
    }

    package enum Timer: Hashable, Sendable {
        case upkeep
        case prune(before: Offset)
    }

    struct Entry: Sendable {
        var state: SharePartitionState
        var snapshotOffset: Offset
        var snapshotEpoch: Int32 = 0
        var snapshotTime = Timestamp.none
        var creationTime = Timestamp.none
        /// Since the snapshot.
        var updates = 0
        /// The start offset that it was initialized with, if that is known.
        var initialOffset: Offset?
    }

    package static var subject: String { "share partitions" }

    let settings: ShareCoordinatorSettings
    let memory: MemoryAllowance
    package var cluster: MetadataImage
    private(set) var entries = SharedMap<SharePartitionKey, Entry>()
    /// Of all entries.
    private(set) var rangeCount = 0
    /// The entries with records that wait for their dead letters.
    private(set) var archiving = SharedMap<SharePartitionKey, Bool>()
    /// The offset after the last record.
    private(set) var logEnd = Offset.zero
    var upkeep = Upkeep.idle
    /// Bytes of `memory`.
    private var taken = 0

    /// - Parameter memory: for the share partitions of all shards. While it is used up, none is
    ///   added, and none grows beyond `fewRanges`.
    package init(
        settings: ShareCoordinatorSettings, memory: MemoryAllowance = MemoryAllowance(limit: .max),
        cluster: MetadataImage
    ) {
        self.settings = settings
        self.memory = memory
        self.cluster = cluster
    }

    deinit { memory.take(-taken) }

    package mutating func perform(_ step: (inout ShareShard) -> [Effect]) -> [Effect] {
        step(&self)
    }

    package mutating func replay(_ record: ShareRecord, at offset: Offset, producer _: ProducerID?)
    {
        let key = record.partitionKey
        let before = entries[key]
        var entry: Entry?
        switch record {
        case .shareSnapshot(_, let value):
            entry = value.map { value in
                var entry = Entry(
                    state: value.state, snapshotOffset: offset, snapshotEpoch: value.snapshotEpoch,
                    snapshotTime: Timestamp(value.writeTimestamp),
                    creationTime: Timestamp(value.createTimestamp))
                // Kafka writes no leader epoch when it initializes a share partition again.
                entry.state.leaderEpoch = max(
                    entry.state.leaderEpoch, before?.state.leaderEpoch ?? .none)
                if before?.state.stateEpoch != value.stateEpoch {
                    entry.initialOffset = entry.state.startOffset
                }
                return entry
            }
        case .shareUpdate(_, let value):
            entry = before
            guard let value else { break }
            // The log may begin with updates whose snapshot is pruned. A later one replaces them.
            entry = before ?? Entry(state: .absent, snapshotOffset: offset)
            entry?.state.merge(value.change)
            entry?.updates += 1
        }
        entries[key] = entry
        logEnd = offset.advanced(by: 1)

        let partitions = (entry == nil ? 0 : 1) - (before == nil ? 0 : 1)
        let ranges = (entry?.state.size ?? 0) - (before?.state.size ?? 0)
        rangeCount += ranges
        let isArchiving = entry?.state.ranges.contains { $0.state == .archiving } ?? false
        if isArchiving != (archiving[key] != nil) { archiving[key] = isArchiving ? true : nil }
        let bytes = partitions * (key.group.text.utf8.count + 384) + ranges * 48
        taken += bytes
        memory.take(bytes)
    }

    /// Nobody writes to this log in a transaction.
    package mutating func replayEnd(of _: ProducerID, isCommit _: Bool) {}

    package mutating func activate(at now: ShardTime) -> [Effect] {
        logEnd == .zero ? [] : scheduleUpkeep(at: now)
    }

    package mutating func appended(
        _ append: ShareAppend, at offset: Offset, now: ShardTime
    ) -> [Effect] {
        let key = append.record.partitionKey
        var initialOffset: Offset?
        if case .shareSnapshot(_, let value?) = append.record {
            initialOffset =
                append.isInitial ? Offset(value.startOffset) : entries[key]?.initialOffset
        }
        replay(append.record, at: offset, producer: nil)
        if let initialOffset { entries.update(key) { $0.initialOffset = initialOffset } }

        guard let ticket = append.ticket else { return [] }
        var effects = scheduleUpkeep(at: now)
        effects.append(.answer(ticket, Answer(outcome: .success(append.answer))))
        if let entry = entries[key], entry.updates >= max(settings.updatesPerSnapshot, 1) {
            effects.append(snapshot(of: key, entry, at: now))
        }
        return effects
    }

    package mutating func refused(
        _ append: ShareAppend, with code: ErrorCode, now _: ShardTime
    ) -> [Effect] {
        guard let ticket = append.ticket else {
            // The updates are still in the log. Try again after as many more, or in the next round.
            entries.update(append.record.partitionKey) { $0.updates = 0 }
            return []
        }
        let refusal = Refusal(code, "cannot append to \(CoordinatorTopic.shareStates)")
        return [.answer(ticket, Answer(outcome: .failure(refusal)))]
    }

    func snapshot(of key: SharePartitionKey, _ entry: Entry, at now: ShardTime) -> Effect {
        let value = ShareSnapshotValue(
            entry.state, epoch: entry.snapshotEpoch &+ 1, created: entry.creationTime,
            written: now.stamp)
        return .append(ShareAppend(record: .snapshot(of: key, value)))
    }
}
