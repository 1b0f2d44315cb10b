package import ApusClient
package import ApusPrimitives
package import ApusRecordFormat

/// How far a group has read, partition by partition.
package struct GroupProgress {
    package struct Entry {
        package let partition: TopicPartition
        package let committed: Offset?
        /// nil where the partition is gone, or its leader did not answer.
        package let end: Offset?
        /// Who reads it now: several members in a share group.
        package let members: [GroupMember]
        /// nil if it is not known.
        package let lag: Int64?
    }

    package let group: GroupDescription
    /// Partitions with an offset or a reader, in order.
    package let entries: [Entry]
    /// Members that read nothing.
    package let idle: [GroupMember]

    /// Deleted partitions for which the group still has an offset.
    private let gone: Set<TopicPartition>

    /// Over all partitions that exist; nil if there is none, or the lag of one is not known.
    package var lag: Int64? {
        let existing = entries.filter { !gone.contains($0.partition) }
        return existing.isEmpty ? nil : existing.total(\.lag)
    }

    package init(
        _ group: GroupDescription, committed: [TopicPartition: CommittedOffset],
        starts: [TopicPartition: Offset], ends: [TopicPartition: Offset],
        gaps: [TopicPartition: OffsetGaps], gone: Set<TopicPartition>
    ) {
        self.gone = gone
        self.group = group
        var readers: [TopicPartition: [GroupMember]] = [:]
        for member in group.members {
            for partition in member.assignment ?? [] {
                readers[partition, default: []].append(member)
            }
        }
        entries = Self.partitions(group, committed).map { partition in
            Entry(
                partition: partition, committed: committed[partition]?.offset,
                end: ends[partition], members: readers[partition] ?? [],
                lag: Self.lag(
                    group.kind, committed[partition], start: starts[partition],
                    end: ends[partition],
                    gaps: gaps[partition]))
        }
        idle = group.members.filter { $0.assignment?.isEmpty ?? true }
    }

    /// The records that a group has yet to read in a partition. Without an offset that is all of them
    /// for a consumer group, and not known for a share group, whose settings decide.
    static func lag(
        _ kind: GroupDescription.Kind?, _ committed: CommittedOffset?, start: Offset?, end: Offset?,
        gaps: OffsetGaps?
    ) -> Int64? {
        committed?.lag
            ?? Offset.count(
                from: committed?.offset ?? (kind == .share ? nil : start), to: end, without: gaps)
    }

    package static func partitions(
        _ group: GroupDescription, _ committed: [TopicPartition: CommittedOffset]
    ) -> [TopicPartition] {
        Set(committed.keys).union(group.members.flatMap { $0.assignment ?? [] }).sorted()
    }
}

extension Dictionary where Key == TopicPartition, Value == Admin.Outcome<Offset?> {
    /// Without partitions that are gone: an offset of a deleted topic is no failure.
    package var ofExisting: Self {
        filter { _, answer in
            if case .failure(.missing) = answer { return false }
            return true
        }
    }
}
