package import ApusPrimitives

/// A shard's groups at one moment, for an onlooker: a value that shares its tables with the shard.
///
/// Taking one costs nothing, whatever the number of groups: what it says is worked out where it is
/// asked. As long as it is held, the shard copies parts of its tables before it changes them: let
/// go of it soon.
package struct GroupOverview: Sendable {
    package struct Group: Sendable {
        package let id: String
        /// Kafka's names of the kind and of the state.
        package let type: String
        package let state: String
        package let memberCount: Int
    }

    package struct Position: Sendable {
        package let partition: TopicPartition
        package let committed: Offset
        package let metadata: String
    }

    fileprivate let table: SharedMap<ExactString, CoordinatedGroup>
    fileprivate let offsets: SharedMap<ExactString, GroupOffsets>
    fileprivate let topics: TopicHistory

    /// In the order of their ids.
    package var groups: [Group] {
        table.names.compactMap { id in
            table[id].map { group in
                Group(
                    id: id, type: group.typeName, state: group.stateName,
                    memberCount: group.memberCount)
            }
        }
    }

    /// In the order of their ids, from the first or after `last`.
    package func groupsWithOffsets(after last: String?) -> some Sequence<String> {
        let last = last?.exact
        return offsets.keys.from(last ?? "").lazy.filter { $0 != last }.map(\.text)
    }

    /// How far the group has read, partition by partition in order. Offsets in open transactions do
    /// not count, nor those of deleted topics.
    package func positions(of group: String) -> [Position] {
        guard let own = offsets[group] else { return [] }
        return own.partitions.compactMap { partition in
            guard let offset = own[partition], topics.isCurrent(offset, of: partition.topic) else {
                return nil
            }
            return Position(
                partition: partition, committed: offset.offset, metadata: offset.metadata)
        }
    }
}

extension GroupShard {
    package var overview: GroupOverview {
        GroupOverview(table: groups.all, offsets: offsets, topics: topics)
    }
}

extension CoordinatedGroup {
    fileprivate var memberCount: Int {
        switch self {
        case .classic(let group): group.members.count
        case .consumer(let group): group.image.members.count
        case .share(let group): group.image.members.count
        case .streams(let group): group.image.members.count
        case .unserved: 0
        }
    }
}
