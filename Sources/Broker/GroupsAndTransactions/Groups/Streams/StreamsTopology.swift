internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a Kafka Streams application reads and writes (record type 23). It says nothing of the cluster.
struct StreamsTopology: Sendable {
    typealias Subtopology = StreamsGroupTopologyValue.Subtopology

    /// The most bytes that a member may send as a topology: about what a batch of the log may have.
    static let maximumSize = 1_000_000
    /// The most rounds in which partition counts are passed on.
    private static let maximumRounds = 100

    /// A subtopology passes on its count once, and is due when one of its inputs is known.
    private enum Turn { case waiting, due, done }

    let value: StreamsGroupTopologyValue
    /// Roughly the memory that it takes, with its plan.
    let byteCount: Int
    /// The subtopology that reads each source topic and repartition topic.
    let readers: [ExactString: ExactString]

    var epoch: Int32 { value.epoch }

    init(_ value: StreamsGroupTopologyValue) {
        self.value = value
        var readers: [ExactString: ExactString] = [:]
        var parts = 0
        for subtopology in value.subtopologies {
            for topic in subtopology.inputs { readers[topic] = subtopology.subtopologyId.exact }
            parts += 1 + subtopology.topics.count + subtopology.copartitionGroups.count
            parts += subtopology.internalTopics.reduce(0) { $0 + $1.topicConfigs.count }
        }
        self.readers = readers
        byteCount = value.encoded(version: 0).count + 200 * parts
    }

    /// The topology of a member that joins. Throws if it is not valid.
    init(_ given: StreamsGroupHeartbeatRequest.Topology) throws(Refusal) {
        // The record has the same fields in the same order.
        var writer = ByteWriter()
        given.encode(into: &writer, version: 0)
        guard writer.count <= Self.maximumSize,
            let value = try? StreamsGroupTopologyValue(writer.finish(), version: 0)
        else { throw .invalidTopology("It has more than \(Self.maximumSize) bytes.") }
        self.init(value)
        try check()
    }

    /// Whether the two are the same, apart from the order of subtopologies and of topics' settings.
    func matches(_ other: StreamsTopology) -> Bool { normalized == other.normalized }

    private var normalized: Bytes {
        var value = value
        value.subtopologies = value.subtopologies.map { subtopology in
            var result = subtopology
            for topics in [\Subtopology.stateChangelogTopics, \.repartitionSourceTopics] {
                for index in result[keyPath: topics].indices {
                    result[keyPath: topics][index].topicConfigs.sort { $0.key.exact < $1.key.exact }
                }
            }
            return result
        }.sorted { $0.subtopologyId.exact < $1.subtopologyId.exact }
        return value.encoded(version: 0)
    }

    /// The partitions of each repartition topic: its fixed count, or else that of the widest input of the
    /// subtopology that writes it. Topics whose count cannot be derived are left out.
    ///
    /// - Parameter partitions: of a source topic.
    func repartitionCounts(_ partitions: (String) -> Int32) -> [ExactString: Int32] {
        var counts: [ExactString: Int32] = [:]
        for topic in value.subtopologies.flatMap(\.repartitionSourceTopics)
        where topic.partitions != 0 { counts[topic.name] = topic.partitions }
        let all = inKafkasOrder
        var turns = all.map { $0.sourceTopics.isEmpty ? Turn.waiting : .due }
        var waitingFor: [ExactString: [Int]] = [:]
        for (index, subtopology) in all.enumerated() {
            for topic in subtopology.repartitionSourceTopics {
                waitingFor[topic.name, default: []].append(index)
                if topic.partitions != 0 { turns[index] = .due }
            }
        }
        for _ in 0..<Self.maximumRounds {
            guard let first = turns.firstIndex(of: .due) else { break }
            for index in first..<all.count where turns[index] == .due {
                turns[index] = .done
                let known =
                    all[index].sourceTopics.map(partitions)
                    + all[index].repartitionSourceTopics.compactMap { counts[$0.name] }
                let widest = known.max()
                for topic in all[index].repartitionSinkTopics where counts[topic] == nil {
                    counts[topic] = widest
                    for reader in waitingFor[topic] ?? [] where turns[reader] == .waiting {
                        turns[reader] = .due
                    }
                }
            }
        }
        return counts
    }

    /// A subtopology passes on a count as soon as one of its inputs is known, so the order matters. Topics
    /// that Kafka created must have the counts expected here, and Kafka goes by a Java hash table of the ids.
    var inKafkasOrder: [Subtopology] {
        var buckets: UInt32 = 16
        while value.subtopologies.count > buckets / 4 * 3 { buckets *= 2 }
        return value.subtopologies.enumerated().map { index, subtopology in
            let hash = UInt32(bitPattern: subtopology.subtopologyId.javaHashCode)
            return (rank: ((hash ^ hash >> 16) % buckets, index), subtopology: subtopology)
        }.sorted { $0.rank < $1.rank }.map(\.subtopology)
    }
}

// MARK: Checks

extension StreamsTopology {
    /// A topic has one reader, so a group has no more tasks than the cluster has partitions.
    private func check() throws(Refusal) {
        if epoch < 0 { throw .invalidTopology("Its epoch is negative.") }
        if value.subtopologies.map(\.subtopologyId).exactSet.count < value.subtopologies.count {
            throw .invalidTopology("Two subtopologies have the same id.")
        }
        let counts = repartitionCounts { _ in 1 }
        for subtopology in value.subtopologies {
            try subtopology.check()
            for topic in subtopology.inputs where readers[topic] != subtopology.subtopologyId.exact
            {
                throw .invalidTopology("Two subtopologies read \(topic).")
            }
            for topic in subtopology.repartitionSourceTopics where counts[topic.name] ?? 0 < 1 {
                throw .invalidTopology(
                    "The partition count of \(topic.name) does not follow from any source topic.")
            }
        }
    }
}

extension StreamsTopology.Subtopology {
    var inputs: [String] { sourceTopics + repartitionSourceTopics.map(\.name) }

    /// The topics that the broker creates for it.
    var internalTopics: [StreamsGroupTopologyValue.TopicInfo] {
        repartitionSourceTopics + stateChangelogTopics
    }

    fileprivate var topics: [String] {
        sourceTopics + repartitionSinkTopics + internalTopics.map(\.name)
    }

    fileprivate func check() throws(Refusal) {
        try checkHeartbeatField(subtopologyId, "SubtopologyId", mayBeEmpty: true)
        for topic in topics {
            if let problem = TopicName.problem(with: topic) { throw .invalidTopology(problem) }
            if TopicName.isInternal(topic) {
                throw .invalidTopology("It uses \(topic), which is internal to Kafka.")
            }
        }
        guard sourceTopicRegex.isEmpty else {
            throw .invalidRequest("Streams groups do not support patterns as source topics.")
        }
        if inputs.isEmpty { throw .invalidTopology("Subtopology \(subtopologyId) reads nothing.") }
        // Each mention would put the topic's partitions into a heartbeat's endpoints once more.
        if inputs.exactSet.count < inputs.count {
            throw .invalidTopology("Subtopology \(subtopologyId) reads a topic twice.")
        }
        for topic in stateChangelogTopics where topic.partitions != 0 {
            throw .invalidTopology("The changelog \(topic.name) must not have a partition count.")
        }
        for topic in internalTopics {
            let settings = topic.topicConfigs
            guard settings.map(\.key).exactSet.count == settings.count,
                settings.allSatisfy({ $0.key.fitsRecord && $0.value.fitsRecord })
            else { throw .invalidTopology("A setting of \(topic.name) is repeated or too long.") }
        }
        for group in copartitionGroups {
            guard group.sourceTopics.allSatisfy({ sourceTopics.indices.contains(Int($0)) }),
                group.repartitionSourceTopics.allSatisfy({
                    repartitionSourceTopics.indices.contains(Int($0))
                })
            else {
                throw .invalidTopology(
                    "Subtopology \(subtopologyId) copartitions a topic that it does not read.")
            }
        }
    }
}

extension Refusal {
    fileprivate static func invalidTopology(_ reason: String) -> Refusal {
        Refusal(.streamsInvalidTopology, "The topology is not valid. \(reason)")
    }
}
