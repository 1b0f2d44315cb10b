internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Finds partitions that `cp` has copied later than `__cursors`, from a store in use: they have a commit marker after
/// their last decision. No crash leaves that, because a decision is on disk before its markers are written.
/// `LossCheck` finds those that were copied earlier.
///
/// The check only reports. It cannot tell what else such a copy lacks.
struct TornCopyCheck {
    struct Finding {
        let topic: String
        let partition: Int
        let description: String
    }

    /// How far after a partition's last decision a marker is looked for.
    private static let searchBytes = 1 << 20

    /// - Precondition: unfinished transactions have been ended.
    static func findings(in topics: [ExactString: TopicCore]) -> [Finding] {
        // What cannot be read is reported when it is used.
        guard let cursors = topics[CursorTable.topicName]?.present.first,
            let positions = try? CursorTable.positions(in: cursors),
            (try? cursors.stableEnd == cursors.endOffset) == true
        else { return [] }
        let byPartition = Dictionary(grouping: positions) { "\($0.key.topic)-\($0.key.partition)" }
        var findings: [Finding] = []
        for topic in topics.values.sorted(by: { $0.name < $1.name })
        where topic.name != CursorTable.topicName && topic.id != .zero {
            for partition in topic.present {
                let name = "\(topic.name)-\(partition.index)"
                let own = (byPartition[name] ?? []).filter { $0.key.topicID == topic.id }
                guard let problem = try? problem(in: partition, own) else { continue }
                findings.append(
                    .init(
                        topic: topic.name, partition: partition.index,
                        description: "log \(name) \(problem): the store has lost records, or was "
                            + "copied while in use (use backup(to:) for that)"))
            }
        }
        return findings
    }

    private static func problem(
        in partition: PartitionCore, _ positions: [(key: CursorTable.Key, value: Int64)]
    ) throws -> String? {
        let decided = positions.first { $0.key.isEnd }?.value
        // The marker of the last decision is at `decided`.
        guard try partition.log.producer(.embeddedStore) != nil,
            let marker = try firstCommit(in: partition.log, from: decided.map { $0 + 1 } ?? 0)
        else { return nil }
        return "has a transaction that ends at \(marker), which the rest of the store lacks"
    }

    private static func firstCommit(in log: Log, from first: Int64) throws -> Offset? {
        var next = max(Offset(first), try log.logStartOffset)
        var bytesLeft = searchBytes
        while bytesLeft > 0, try next < log.logEndOffset {
            let slice = try log.read(from: next, maxBytes: bytesLeft, withTrust: false)
            guard let region = slice.region else { break }
            bytesLeft -= region.count
            var batches = RecordBatches(
                try region.file.read(count: region.count, at: region.position))
            while let batch = try batches.next() {
                if batch.commitsStoreTransaction { return batch.header.baseOffset }
                next = batch.header.nextOffset
            }
        }
        return nil
    }
}
