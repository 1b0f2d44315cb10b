internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Follows `__cursors` of a store that another process may be writing: where cursors are, and where the
/// committed transactions of each partition end. Each question first reads what is new.
///
/// Bound: twice `CursorTable.limit` positions.
final class StoreDecisions: Sendable {
    private struct State: Sendable {
        /// nil until the store has the topic.
        var walk: CommittedWalk?
        var positions: [CursorTable.Key: Int64] = [:]
    }

    private let root: String
    private let files: any FileSystem
    private let state = Guarded(State(), rank: .cursors)

    init(root: String, files: any FileSystem) {
        self.root = root
        self.files = files
    }

    /// Where the last committed transaction ends in each partition, all at one moment; zero without one.
    func ends(of partitions: [PartitionOnDisk]) throws -> [Offset] {
        try positions(of: "", in: partitions).map { Offset($0 ?? 0) }
    }

    func positions(of cursor: String, in partitions: [PartitionOnDisk]) throws -> [Int64?] {
        try state.withLock { state in
            for isLastTry in [false, true] {
                do {
                    try catchUp(&state)
                    break
                } catch {
                    state = State()
                    // On a full disk the store rewrites the log, which then starts with all positions.
                    guard case LogStoreError.offsetOutOfRange = error, !isLastTry else {
                        throw error
                    }
                }
            }
            return partitions.map { partition in
                let key = CursorTable.Key(
                    cursor: cursor, topic: partition.id.topic, topicID: partition.topicID,
                    partition: partition.index)
                return state.positions[key]
            }
        }
    }

    private func catchUp(_ state: inout State) throws {
        if state.walk == nil {
            let topic = try TopicOnDisk.list(in: root, files, named: CursorTable.topicName).first
            guard let partition = topic?.partition(0) else { return }
            let start = try partition.reading { try partition.startOffset() }
            state.walk = CommittedWalk(partition, from: start, decisions: nil)
        }
        while let records = try state.walk?.read(), !records.isEmpty {
            Self.replay(records, into: &state.positions)
            guard state.positions.count <= 2 * CursorTable.limit else {
                throw LogStoreError.tooManyCursors(limit: CursorTable.limit)
            }
        }
        guard let walk = state.walk, let offset = walk.openOffset,
            let batch = try walk.partition.batch(reaching: offset),
            let records = try? LogRecord.records(of: batch, from: offset.rawValue, partition: 0)
        else { return }
        var decision: [CursorTable.Key: Int64] = [:]
        Self.replay(records, into: &decision)
        if try hasCommitMarker(decision) { state.positions.merge(decision) { $1 } }
    }

    private static func replay(
        _ records: [LogRecord], into positions: inout [CursorTable.Key: Int64]
    ) {
        for (key, offset) in records.compactMap(CursorTable.change(in:)) { positions[key] = offset }
    }

    /// Whether a partition has the marker that `__cursors` lacks. A power cut may keep only the former.
    private func hasCommitMarker(_ decision: [CursorTable.Key: Int64]) throws -> Bool {
        for (key, end) in decision.sorted(by: { $0.key.text < $1.key.text })
        where key.isEnd && PartitionDirectoryName.isTopicName(key.topic) && end >= 0 {
            let index = PartitionIndex(Int32(truncatingIfNeeded: key.partition))
            let partition = PartitionOnDisk(
                root: root, id: TopicPartition(topic: key.topic, partition: index),
                topicID: key.topicID, files: files)
            // A partition that cannot be read proves nothing, and must not stop readers of the others.
            let batch = try? partition.reading { try partition.batch(reaching: Offset(end)) }
            if let batch, batch.header.baseOffset == Offset(end), batch.commitsStoreTransaction {
                return true
            }
        }
        return false
    }
}
