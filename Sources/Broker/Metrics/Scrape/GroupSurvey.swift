internal import ApusGroupsAndTransactions
internal import ApusPrimitives
internal import ApusRecordFormat

/// The groups of this broker, and how far each is behind.
struct GroupSurvey: Sendable {
    struct Row: Sendable {
        let group: String
        let partition: TopicPartition
        let committed: Offset
        /// Offsets between there and the high watermark, without those of gaps; nil if the partition
        /// is not here or cannot be read.
        let lag: Int64?
    }

    /// By id.
    let groups: [GroupOverview.Group]
    /// By group, topic and partition.
    let rows: [Row]

    /// - Parameter partitions: looked at after the overviews were taken, so that no commit is ahead
    ///   of what it was made for.
    init(_ overviews: [GroupOverview], _ partitions: PartitionSurvey) {
        var found: [(group: GroupOverview.Group, shard: Int)] = []
        for (shard, overview) in overviews.enumerated() {
            for group in overview.groups { found.append((group, shard)) }
        }
        found.sort { $0.group.id < $1.group.id }
        var rows: [Row] = []
        for (group, shard) in found {
            for position in overviews[shard].positions(of: group.id) {
                let mark = partitions.highWatermark(position.partition)
                let lag = mark.map {
                    partitions.gaps(of: position.partition).count(from: position.committed, to: $0)
                }
                rows.append(
                    Row(
                        group: group.id, partition: position.partition,
                        committed: position.committed, lag: lag))
            }
        }
        groups = found.map(\.group)
        self.rows = rows
    }

    func count(type: String) -> Int { groups.count { $0.type == type } }

    func count(type: String, state: String) -> Int {
        groups.count { $0.type == type && $0.state == state }
    }
}
