internal import ApusPrimitives

/// The partitions and leaders of topics, merged from responses that may be stale. Performs no I/O.
///
/// Inputs: metadata, and a leader named in another response (KIP-951).
/// Invariants, while a topic keeps its id:
/// - A partition's number is its position, and no partition disappears.
/// - A partition's leader epoch never decreases.
/// - A topic that a response lacks keeps its partitions, and gets a `problem`.
struct TopicRoutes {
    private(set) var topics: [ExactString: ClusterMetadata.Topic] = [:]
    /// Why the last response lacked a topic.
    private(set) var problems: [ExactString: ClientError] = [:]

    /// Takes over what `metadata` says about `names`. Returns whether anything changed.
    mutating func apply(_ metadata: ClusterMetadata, to names: some Sequence<ExactString>) -> Bool {
        let listed = Dictionary(
            metadata.topics.map { ($0.name.exact, $0) }, uniquingKeysWith: { first, _ in first })
        var hasChanged = false
        for name in names {
            guard let topic = listed[name], !topic.partitions.isEmpty else {
                let problem = metadata.refusals[name] ?? .missing(.topic(name.text))
                let before = problems.updateValue(problem, forKey: name)
                if before?.description != problem.description { hasChanged = true }
                continue
            }
            let merged = topics[name].map { Self.merge(topic, into: $0) } ?? topic
            if problems.removeValue(forKey: name) != nil { hasChanged = true }
            if topics.updateValue(merged, forKey: name) != merged { hasChanged = true }
        }
        return hasChanged
    }

    /// Returns whether the leader is newer than the known one.
    mutating func noteLeader(
        _ leader: BrokerID, epoch: LeaderEpoch, of partition: TopicPartition
    ) -> Bool {
        guard leader >= BrokerID(0), let known = topics[partition.topic]?[partition.partition],
            known.leaderEpoch < epoch
        else { return false }
        let position = Int(partition.partition.rawValue)
        topics[partition.topic]?.partitions[position].leader = leader
        topics[partition.topic]?.partitions[position].leaderEpoch = epoch
        return true
    }

    mutating func remove(_ name: ExactString) { (topics[name], problems[name]) = (nil, nil) }

    private static func merge(
        _ new: ClusterMetadata.Topic, into old: ClusterMetadata.Topic
    ) -> ClusterMetadata.Topic {
        // Without ids, a topic that was created again could not be told from stale metadata.
        guard new.id == old.id, new.id != .zero else { return new }
        var merged = new
        for (position, known) in old.partitions.enumerated() {
            if position >= merged.partitions.count {
                merged.partitions.append(known)
            } else if merged.partitions[position].leaderEpoch < known.leaderEpoch {
                merged.partitions[position] = known
            }
        }
        return merged
    }
}

extension ClusterMetadata.Topic {
    /// nil for a number that the topic does not have.
    subscript(index: PartitionIndex) -> ClusterMetadata.Partition? {
        let position = Int(index.rawValue)
        return partitions.indices.contains(position) ? partitions[position] : nil
    }
}
