internal import ApusLogEngine
internal import ApusPrimitives

/// Holds the logs against the catalog and the cursors when a store is opened. Each log is also held against the
/// checkpoints and the inventory, when it is first used.
///
/// A log that fails is damaged, so that no offset is used again and no reader skips a record. No crash makes one fail: a
/// topic's directories are on disk before it is live, and records before a decision or a cursor position counts.
struct LossCheck {
    /// How far a log must reach.
    struct Claim {
        let end: Offset
        /// Empty for the last committed transaction.
        let cursor: String
    }

    private let directory: LogDirectory
    private let catalog: TopicCatalog

    init(_ directory: LogDirectory, _ catalog: TopicCatalog) {
        self.directory = directory
        self.catalog = catalog
    }

    /// It opens only `__cursors`, and the logs whose checkpoint is below a position.
    ///
    /// - Precondition: nothing has been appended since the directory was opened.
    @discardableResult
    func run() -> [TopicPartition: Claim] {
        addMissingLogs()
        let claims = claims()
        for (id, claim) in claims.sorted(by: { $0.key < $1.key }) {
            // A log that cannot be opened now reports that when it is used.
            guard let log = directory.log(id), log.checkpointedOffsets.upperBound < claim.end,
                let end = try? log.logEndOffset, end < claim.end
            else { continue }
            let witness =
                claim.cursor.isEmpty
                ? "a committed transaction reaches to" : "cursor \(claim.cursor) is at"
            log.refuseCalls(
                with: .lost(
                    [end..<claim.end], in: log.directoryPath,
                    "\(id) ends at \(end), but \(witness) \(claim.end)"))
        }
        return claims
    }

    private func addMissingLogs() {
        let found = Dictionary(grouping: directory.logs, by: \.topicPartition.topic)
        for line in catalog.lines where line.state == .live && line.cluster == nil {
            guard
                found[line.name, default: []].allSatisfy({ [line.id, .zero].contains($0.topicID) })
            else { continue }
            for id in line.partitions(in: 0..<line.partitions) where directory.log(id) == nil {
                directory.addMissingLog(id, topicID: line.id)
            }
        }
        // A cluster that deletes a topic leaves its line in the catalog, but not in the checkpoints.
        for line in catalog.lines
        where line.state == .live && line.cluster != nil && found[line.name] == nil {
            let ids = line.partitions(in: 0..<line.partitions)
            guard ids.contains(where: directory.missesRecords) else { continue }
            for id in ids where directory.missesLog(of: id) {
                directory.addMissingLog(id, topicID: line.id)
            }
        }
        // A broker may have a partition in another directory, but then these checkpoints do not list it.
        for (name, logs) in found.sorted(by: { $0.key < $1.key }) {
            guard let last = logs.last, catalog[name]?.state ?? .live == .live else { continue }
            let listed = catalog[name].map { $0.id == last.topicID ? $0.partitions : 0 } ?? 0
            let count = max(Int(last.topicPartition.partition.rawValue) + 1, listed)
            guard logs.count < count, TopicCatalog.partitionCounts.contains(count) else { continue }
            for index in 0..<count {
                let id = TopicPartition(topic: name, partition: PartitionIndex(Int32(index)))
                if directory.missesLog(of: id) {
                    directory.addMissingLog(id, topicID: last.topicID)
                }
            }
        }
    }

    /// The highest position in each log. There are none if `__cursors` cannot be read, and then no cursor can be used.
    private func claims() -> [TopicPartition: Claim] {
        guard let cursors = CursorTable.partition(in: directory),
            let positions = try? CursorTable.positions(in: cursors)
        else { return [:] }
        var claims: [TopicPartition: Claim] = [:]
        for (key, offset) in positions where key.topicID != .zero {
            guard let index = Int32(exactly: key.partition) else { continue }
            let id = TopicPartition(topic: key.topic, partition: PartitionIndex(index))
            guard let stored = directory.log(id)?.topicID,
                key.topicID == (stored == .zero ? catalog[key.topic]?.id : stored)
            else { continue }
            let claim = Claim(end: Offset(offset), cursor: key.cursor)
            if let other = claims[id], (other.end, claim.cursor) >= (claim.end, other.cursor) {
                continue
            }
            claims[id] = claim
        }
        return claims
    }
}
