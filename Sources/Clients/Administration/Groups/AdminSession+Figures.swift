package import ApusClient
package import ApusPrimitives

// Figures for lists. What a broker does not tell, or this user may not see, is left out: the list
// then shows a dash, and is useful all the same.

extension AdminSession {
    /// One place in every partition that has a leader. The value is nil for a time after the last record.
    package func knownOffsets(of topics: [ClusterMetadata.Topic], at query: OffsetQuery)
        async throws
        -> [TopicPartition: Offset?]
    {
        let led = topics.flatMap { topic in
            zip(topic.partitionIDs, topic.partitions).filter { $1.leader != nil }.map(\.0)
        }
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
        ends: [TopicPartition: Offset?]
    ) async -> [String: Int64?] {
        let kind = description?.kind
        guard let committed = try? await admin.offsets(ofGroup: group, kind) else { return [:] }
        let all =
            description.map { GroupProgress.partitions($0, committed) } ?? Array(committed.keys)
        return Dictionary(grouping: all, by: \.topic).mapValues { partitions in
            partitions.total {
                GroupProgress.lag(
                    kind, committed[$0], start: starts[$0] ?? nil, end: ends[$0] ?? nil)
            }
        }
    }
}
