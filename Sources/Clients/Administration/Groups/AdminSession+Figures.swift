internal import ApusClient
internal import ApusPrimitives

// Figures for lists. What a broker does not tell, or this user may not see, is left out: the list
// then shows a dash, and is useful all the same.

extension ClusterSession {
    /// One place in every partition that has a leader. The value is nil for a time after the last record.
    func knownOffsets(of topics: [ClusterMetadata.Topic], at query: OffsetQuery) async throws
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
    func lags(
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

extension Offset {
    /// How many offsets lie between two; nil if one is not known.
    static func count(from start: Offset?, to end: Offset?) -> Int64? {
        guard let start, let end, start >= .zero else { return nil }
        return max(end, start).distance(from: start)
    }
}

extension Sequence {
    /// The sum of a figure; nil if a part of it is not known, or the sum is too large.
    func total(_ figure: (Element) -> Int64?) -> Int64? {
        var sum: Int64 = 0
        for element in self {
            guard let next = figure(element)?.addingReportingOverflow(sum), !next.overflow else {
                return nil
            }
            sum = next.partialValue
        }
        return sum
    }
}
