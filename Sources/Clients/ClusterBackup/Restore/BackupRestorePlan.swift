internal import ApusClient
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a restore is going to write. Making it reads and checks the whole backup.
///
/// Restored records are numbered from 0 without gaps. So a group's new offset is the number of records
/// before its old one.
package struct BackupRestorePlan: Sendable {
    enum Scope {
        /// Into an empty cluster, with its settings, quotas and ACLs.
        case cluster
        /// Into any cluster that lacks these topics.
        case topics
    }

    /// Its topics have the names that they get.
    package let backup: ClusterBackup
    let scope: Scope
    let directory: ClusterBackupDirectory
    /// How many records each partition gets.
    package private(set) var counts: [TopicPartition: Int64] = [:]
    /// How many records are older than their topic's `retention.ms`, for the topics that have any.
    package private(set) var expired: [String: Int64] = [:]
    /// By topic, the groups whose next records had been deleted. Their new offsets no longer show that.
    package private(set) var overtakenGroups: [String: Set<ExactString>] = [:]
    /// The new offsets by group, topic and partition.
    private(set) var offsets: [ExactString: [String: [PartitionIndex: CommittedOffset]]] = [:]
    /// The new start offsets and progress by share group.
    private(set) var shareStarts: [ExactString: [TopicPartition: CommittedOffset]] = [:]

    /// The groups of both kinds that get offsets.
    package var groups: [String] { Set(offsets.keys).union(shareStarts.keys).sorted().map(\.text) }

    /// - Parameters:
    ///   - newName: for the backup's only topic.
    ///   - now: the time for which `expired` is counted.
    init(
        _ source: ClusterBackup, in directory: ClusterBackupDirectory, scope: Scope = .cluster,
        newName: String? = nil, now: Timestamp = Timestamp(0)
    ) throws {
        backup = source.renamingTopic(to: newName)
        self.scope = scope
        self.directory = directory
        let committed = try Self.committedOffsets(source, directory)
        let limits = Dictionary(backup.userTopics.map { ($0.name, $0.retentionLimit(at: now)) }) {
            $1
        }
        .compactMapValues { $0 }
        let oldPartitions = source.userTopics.flatMap(\.partitions)
        for (origin, partition) in zip(oldPartitions, backup.userTopics.flatMap(\.partitions)) {
            // The lowest offset is last.
            var waiting = (committed[origin] ?? [:]).sorted { $0.value.offset > $1.value.offset }
            for (group, old) in waiting where old.offset < backup[partition].start {
                overtakenGroups[partition.topic, default: []].insert(group)
            }
            let shares = backup[partition].shareStarts
            var boundaries = shares.values.flatMap { [$0.offset] + $0.progress.boundaries }
                .sorted(by: >)
            var renumbered: [Offset: Offset] = [:]
            var (count, expiredCount) = (Int64(0), Int64(0))
            // A record without a timestamp has -1, and expires by the age of its segment.
            let expiredTimes = 0..<max(limits[partition.topic]?.rawValue ?? 0, 0)
            func translate(upTo limit: Offset) {
                while let (group, old) = waiting.last, old.offset <= limit {
                    offsets[group, default: [:]][partition.topic, default: [:]][
                        partition.partition] =
                        CommittedOffset(offset: Offset(count), metadata: old.metadata)
                    waiting.removeLast()
                }
                while let old = boundaries.last, old <= limit {
                    renumbered[boundaries.removeLast()] = Offset(count)
                }
            }
            var records = StoredRecords(backup[partition], in: directory)
            try records.readAll { record in
                translate(upTo: record.offset)
                count += 1
                if expiredTimes.contains(record.timestamp.rawValue) { expiredCount += 1 }
            }
            translate(upTo: Offset(.max))
            for (group, old) in shares {
                shareStarts[group, default: [:]][partition] = CommittedOffset(
                    offset: renumbered[old.offset] ?? .zero,
                    progress: old.progress.renumbered { renumbered[$0] ?? .none })
            }
            counts[partition] = count
            if expiredCount > 0 { expired[partition.topic, default: 0] += expiredCount }
        }
    }

    /// Replays `__consumer_offsets`. Offsets of an earlier topic of the same name are left out.
    private static func committedOffsets(
        _ backup: ClusterBackup, _ directory: ClusterBackupDirectory
    ) throws -> [TopicPartition: [ExactString: CommittedOffset]] {
        let ids = Dictionary(backup.userTopics.map { ($0.name, $0.id) }) { $1 }
        let log = backup.topics.first { $0.name == ClusterBackup.offsetsTopic }
        var committed: [TopicPartition: [ExactString: CommittedOffset]] = [:]
        for partition in log?.partitions ?? [] {
            var records = StoredRecords(backup[partition], in: directory)
            try records.readAll { record in
                guard let commit = try OffsetCommitRecord(record),
                    let id = ids[commit.partition.topic]
                else { return }
                committed[commit.partition, default: [:]][commit.group] = commit.value.flatMap {
                    guard $0.offset >= 0, $0.topicId == id || $0.topicId == .zero else {
                        return nil
                    }
                    return CommittedOffset(offset: Offset($0.offset), metadata: $0.metadata)
                }
            }
        }
        return committed
    }
}
