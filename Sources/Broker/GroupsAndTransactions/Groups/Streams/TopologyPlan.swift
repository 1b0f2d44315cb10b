internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A condition that may pass, which a successful heartbeat reports.
struct StreamsStatus: Error, Equatable, Sendable {
    enum Code: Int8, Sendable {
        case staleTopology, missingSourceTopics, wrongPartitionCounts, missingInternalTopics
        case shutdown, assignmentDelayed
    }

    let code: Code
    let detail: String
}

/// A topology fitted to the cluster's topics at one moment: its tasks, and the topics that it still needs.
struct TopologyPlan: Sendable {
    /// The last change of the cluster's topics that it has seen.
    let seenTopics: Offset
    /// Changes when one of the topology's topics is created, deleted or given more partitions.
    let topicsHash: Int64
    /// Why no tasks can be assigned; nil when the topology is ready.
    private(set) var obstacle: StreamsStatus?
    /// The partitions that each internal topic must have.
    private(set) var counts: [ExactString: Int32] = [:]
    /// How many tasks each subtopology has. Empty unless the topology is ready.
    private(set) var tasks: [ExactString: Int32] = [:]
    private(set) var missingTopics: [CreateTopicsRequest.CreatableTopic] = []

    init(_ topology: StreamsTopology, in cluster: MetadataImage) {
        let subtopologies = topology.inKafkasOrder
        seenTopics = cluster.topicsChanged
        topicsHash = Self.hash(
            subtopologies.flatMap { $0.sourceTopics + $0.internalTopics.map(\.name) }, cluster)
        do throws(StreamsStatus) {
            let missing = subtopologies.flatMap(\.sourceTopics).filter {
                cluster.topic(named: $0) == nil
            }
            guard missing.isEmpty else {
                throw StreamsStatus(
                    code: .missingSourceTopics, detail: "Missing source topics: \(missing.summary)."
                )
            }
            counts = topology.repartitionCounts { cluster.partitionCount(of: $0) ?? 0 }
            try copartition(subtopologies, cluster)
            var widths: [ExactString: Int32] = [:]
            for subtopology in subtopologies {
                let width = subtopology.inputs.map { partitions(of: $0, cluster) }.max() ?? 0
                widths[subtopology.subtopologyId] = width
                for topic in subtopology.stateChangelogTopics { counts[topic.name] = width }
            }
            try checkInternalTopics(subtopologies.flatMap(\.internalTopics), cluster)
            tasks = widths
        } catch {
            obstacle = error
        }
    }

    /// The partitions that a topic has, or else will get.
    private func partitions(of topic: String, _ cluster: MetadataImage) -> Int32 {
        cluster.partitionCount(of: topic) ?? counts[topic] ?? 0
    }

    /// Topics that are joined must have the same count. Source topics and fixed counts decide it. Without
    /// either, the largest does.
    private mutating func copartition(
        _ subtopologies: [StreamsTopology.Subtopology], _ cluster: MetadataImage
    ) throws(StreamsStatus) {
        for subtopology in subtopologies {
            for group in subtopology.copartitionGroups {
                let repartitioned = subtopology.repartitionSourceTopics.at(
                    group.repartitionSourceTopics)
                let deciding =
                    subtopology.sourceTopics.at(group.sourceTopics)
                    + repartitioned.filter { $0.partitions != 0 }.map(\.name)
                if Set(deciding.map { partitions(of: $0, cluster) }).count > 1 {
                    let all = deciding.map { "\($0) has \(partitions(of: $0, cluster))" }
                    throw StreamsStatus(
                        code: .wrongPartitionCounts,
                        detail: "Topics that are joined differ in their partitions: \(all.summary)."
                    )
                }
                let count = (deciding.isEmpty ? repartitioned.map(\.name) : deciding)
                    .map { partitions(of: $0, cluster) }.max()
                for topic in repartitioned where topic.partitions == 0 {
                    counts[topic.name] = count
                }
            }
        }
    }

    private mutating func checkInternalTopics(
        _ topics: [StreamsGroupTopologyValue.TopicInfo], _ cluster: MetadataImage
    ) throws(StreamsStatus) {
        for topic in topics {
            let expected = counts[topic.name] ?? 0
            if let actual = cluster.partitionCount(of: topic.name), actual != expected {
                throw StreamsStatus(
                    code: .wrongPartitionCounts,
                    detail: "The internal topic \(topic.name) has \(actual) partitions, and the "
                        + "topology needs \(expected).")
            }
        }
        var seen: Set<ExactString> = []
        let missing = topics.filter {
            cluster.topic(named: $0.name) == nil && seen.insert($0.name).inserted
        }
        if missing.isEmpty { return }
        missingTopics = missing.messages { [counts] new, topic in
            (new.name, new.numPartitions) = (topic.name, counts[topic.name] ?? 0)
            new.replicationFactor = topic.replicationFactor == 0 ? -1 : topic.replicationFactor
            new.configs = topic.topicConfigs.messages { ($0.name, $0.value) = ($1.key, $1.value) }
        }
        throw StreamsStatus(
            code: .missingInternalTopics,
            detail: "Missing internal topics: \(missing.map(\.name).summary).")
    }

    /// FNV-1a over the ids and partition counts, a word at a time. Racks are left out: the assignor ignores them.
    private static func hash(_ names: [String], _ cluster: MetadataImage) -> Int64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for topic in names.exactSet.sortedTexts.compactMap({ cluster.topic(named: $0) }) {
            for word in [topic.id.high, topic.id.low, UInt64(topic.partitions.count)] {
                hash = (hash ^ word) &* 0x100_0000_01b3
            }
        }
        return Int64(bitPattern: hash)
    }
}

extension MetadataImage {
    func partitionCount(of topic: String) -> Int32? {
        self.topic(named: topic).map { Int32($0.partitions.count) }
    }
}

extension Array {
    /// The elements at these positions. A topology in the log was not checked here, so some may be wrong.
    fileprivate func at(_ positions: [Int16]) -> [Element] {
        positions.map(Int.init).filter(indices.contains).map { self[$0] }
    }
}

extension [String] {
    /// The first few, for a message.
    var summary: String {
        prefix(3).joined(separator: ", ") + (count > 3 ? " and \(count - 3) more" : "")
    }
}
