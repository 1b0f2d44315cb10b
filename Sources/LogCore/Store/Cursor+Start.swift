/// Where a cursor's stream begins.
///
/// `.latest` and `.time` may mean a later offset each time they are looked up. So the first stream stores
/// them as the cursor's positions, also in partitions that never deliver a record.
///
/// A stream over a whole topic then stores a note that the cursor has begun there. A partition without
/// a position was added after that note, so all of its records are new to the cursor.
extension Cursor {
    /// Positions that are stored in one batch.
    private static let storedAtOnce = 1000

    /// At the cursor's positions, and at `position` in the partitions in which it has none.
    func start(otherwise position: ReadPosition) -> RecordPuller.Start {
        .lookup { (partitions, isWholeTopic) throws(LogStoreError) in
            try begin(in: partitions, at: position, isWholeTopic: isWholeTopic)
        }
    }

    /// The offset at which a stream of this cursor would begin in each partition of `topic`. Blocks.
    package func begin(in topic: Topic, at start: ReadPosition) throws -> [Int64] {
        if let missing = topic.core.firstMissing { throw missing }
        return try begin(in: topic.core.present, at: start, isWholeTopic: true)
    }

    /// Returns the offset to begin at in each partition.
    ///
    /// - Parameters:
    ///   - partitions: of one topic.
    ///   - start: for the partitions in which the cursor has no position.
    private func begin(
        in partitions: [PartitionCore], at start: ReadPosition, isWholeTopic: Bool
    ) throws(LogStoreError) -> [Int64] {
        guard let first = partitions.first else { return [] }
        var positions: [Int64?] = []
        for partition in partitions { positions.append(try resumeOffset(in: partition)) }
        let note = CursorTable.Key(startOf: name, inTopicOf: first)
        let isRelative = start.isRelative
        let isStored = isRelative && store.cursors.position(note) == nil
        // At one moment, so that the cursor gets all of a transaction or none of it.
        let ends = isStored && start == .latest ? try PartitionCore.stableEnds(partitions) : nil
        var offsets: [Int64] = []
        var new: [SyncTarget] = []
        for (index, partition) in partitions.enumerated() {
            if let known = positions[index] ?? ends?[index] {
                offsets.append(known)
            } else {
                offsets.append(
                    try partition.offset(of: isRelative && !isStored ? .earliest : start))
            }
            if positions[index] == nil { new.append((partition, offsets[index])) }
        }
        guard isStored else { return offsets }
        for index in stride(from: 0, to: new.count, by: Self.storedAtOnce) {
            try move(to: Array(new[index...].prefix(Self.storedAtOnce)), movingBack: false)
        }
        if isWholeTopic { try store.commitCursors([note: 0], movingBack: false) }
        return offsets
    }
}

extension ReadPosition {
    /// Whether its offset depends on when it is looked up, so that a later lookup may skip records.
    fileprivate var isRelative: Bool {
        switch self {
        case .latest, .time: true
        case .earliest, .offset: false
        }
    }
}
