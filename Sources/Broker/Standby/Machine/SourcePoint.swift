internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

struct GroupName: Hashable, Comparable, Sendable {
    let id: ExactString
    let isShareGroup: Bool

    static func < (left: Self, right: Self) -> Bool {
        (left.id, left.isShareGroup ? 1 : 0) < (right.id, right.isShareGroup ? 1 : 0)
    }
}

/// A group's position in one partition.
struct GroupPosition: Hashable, Comparable, Sendable {
    let group: GroupName
    let partition: TopicIDPartition

    static func < (left: Self, right: Self) -> Bool {
        (left.group, left.partition) < (right.group, right.partition)
    }
}

struct GroupValue: Equatable, Sendable {
    static let deleted = GroupValue(offset: .none)

    var offset: Offset
    var metadata = ExactString("")
    var progress = ShareProgress.empty

    /// The same in a log that ends there. It says nothing of later offsets, which other records may get.
    func limited(to end: Offset) -> GroupValue {
        GroupValue(
            offset: min(offset, end), metadata: metadata,
            progress: progress.renumbered { min($0, end) })
    }
}

typealias GroupValues = [GroupPosition: GroupValue]

/// The source at one moment. Its partitions have the source's topic ids.
///
/// The starts are from before the groups' offsets, and the ends from after them. So what a group has produced before its commit
/// lies below the ends, and what it has yet to read lies above the starts.
struct SourcePoint: Sendable {
    /// When it was asked for.
    var time: Timestamp
    var logs: [TopicIDPartition: StandbyTaskResponse.Log] = [:]
    var groups: GroupValues = [:]
    /// If not, `groups` says nothing about them.
    var hasShareGroups = false
    /// These may have committed while the ends were read. Always empty for Apus.
    var doubtful: [String] = []
    /// Later ends, below which those transactions are whole.
    var laterEnds: [TopicIDPartition: Offset] = [:]
    /// The source has handed over, and takes no more records.
    var isFinal = false
}

/// The source's topics that are chosen, as the keeper last saw them.
struct SourceTopics: Sendable {
    /// The leader epochs of each topic's partitions.
    var epochs: [TopicID: [LeaderEpoch]] = [:]
    /// Topics of copies or of points that the source has not listed for a while, or that are no longer chosen.
    var gone: Set<TopicID> = []
    /// The names of those that cannot be copied, for example because another topic has the name here.
    var refused: [TopicID: String] = [:]
    /// Those of `--topic` that match nothing.
    var idlePatterns: [String] = []
}

extension StandbyTaskResponse.Log {
    var id: TopicIDPartition { TopicIDPartition(topicId, PartitionIndex(partition)) }
}

extension StandbyTaskResponse {
    /// Of two leaders of a partition, the later one counts.
    var logsByID: [TopicIDPartition: Log] {
        Dictionary(logs.map { ($0.id, $0) }) { $0.leaderEpoch > $1.leaderEpoch ? $0 : $1 }
    }

    var groupValues: GroupValues { values(ofShareGroups: false) }

    func values(ofShareGroups: Bool) -> GroupValues {
        var values = GroupValues()
        for group in groups {
            let name = GroupName(id: group.id.exact, isShareGroup: ofShareGroups)
            for entry in group.offsets {
                let id = TopicIDPartition(entry.topicId, PartitionIndex(entry.partition))
                values[GroupPosition(group: name, partition: id)] =
                    GroupValue(
                        offset: Offset(entry.offset), metadata: entry.metadata.exact,
                        progress: ShareProgress(entry.progress))
            }
        }
        return values
    }
}
