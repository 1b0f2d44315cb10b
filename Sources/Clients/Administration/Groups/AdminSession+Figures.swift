package import ApusClient
package import ApusPrimitives
package import ApusRecordFormat

// Figures for lists. What a broker does not tell, or this user may not see, is left out: the list
// then shows a dash, and is useful all the same.

extension ClusterMetadata.Topic {
    var ledPartitions: [TopicPartition] {
        zip(partitionIDs, partitions).filter { $1.leader != nil }.map(\.0)
    }
}

extension AdminSession {
    /// One place in every partition that has a leader. The value is nil for a time after the last record.
    package func knownOffsets(of topics: [ClusterMetadata.Topic], at query: OffsetQuery)
        async throws
        -> [TopicPartition: Offset?]
    {
        let led = topics.flatMap(\.ledPartitions)
        var known: [TopicPartition: Offset?] = [:]
        for case (let partition, .success(let offset)) in try await admin.offsets(
            of: led, at: query)
        {
            known[partition] = .some(offset)
        }
        return known
    }

    /// A group's lag in each topic for which it has committed offsets or assigned partitions.
    ///
    /// - Parameter description: nil if it is not known. Then only committed offsets count.
    package func lags(
        of group: String, _ description: GroupDescription?, starts: [TopicPartition: Offset?],
        ends: [TopicPartition: Offset?], gaps: [TopicPartition: OffsetGaps]
    ) async -> [String: Int64?] {
        let kind = description?.kind
        guard let committed = try? await admin.offsets(ofGroup: group, kind) else { return [:] }
        let all =
            description.map { GroupProgress.partitions($0, committed) } ?? Array(committed.keys)
        return Dictionary(grouping: all, by: \.topic).mapValues { partitions in
            partitions.total {
                GroupProgress.lag(
                    kind, committed[$0], start: starts[$0] ?? nil, end: ends[$0] ?? nil,
                    gaps: gaps[$0])
            }
        }
    }
}
