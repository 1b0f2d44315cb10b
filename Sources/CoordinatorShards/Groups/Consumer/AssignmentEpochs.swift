internal import ApusPrimitives
internal import ApusWireProtocol

/// The member epoch in which a member was given each of its partitions (KIP-1251).
///
/// Invariant: epochs ascend strictly and none is without partitions, so equal contents are equal
/// values.
struct AssignmentEpochs: Equatable, Sendable {
    typealias StoredTopic = ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions

    private struct Grant: Equatable, Sendable {
        let epoch: GroupEpoch
        var partitions: AssignedPartitions
    }

    private var grants: [Grant] = []

    init() {}

    /// - Parameter fallback: for records that carry no epochs, as those of older writers.
    init(_ topics: [StoredTopic], default fallback: GroupEpoch) {
        var byEpoch: [Int32: [(TopicID, [PartitionIndex])]] = [:]
        for topic in topics {
            let epochs = topic.assignmentEpochs.flatMap {
                $0.count == topic.partitions.count ? $0 : nil
            }
            for (position, index) in topic.partitions.enumerated() {
                byEpoch[epochs?[position] ?? fallback.rawValue, default: []].append(
                    (topic.topicId, [PartitionIndex(index)]))
            }
        }
        grants = byEpoch.sorted { $0.key < $1.key }.map {
            Grant(epoch: GroupEpoch($0.key), partitions: AssignedPartitions($0.value))
        }
    }

    /// The partitions that were given in `epoch` or earlier.
    func assigned(upTo epoch: GroupEpoch) -> AssignedPartitions {
        grants.prefix { $0.epoch <= epoch }.reduce(.none) { $0.union($1.partitions) }
    }

    mutating func add(_ partitions: AssignedPartitions, in epoch: GroupEpoch) {
        if partitions.isEmpty { return }
        let position = grants.firstIndex { $0.epoch >= epoch } ?? grants.count
        if position < grants.count, grants[position].epoch == epoch {
            grants[position].partitions = grants[position].partitions.union(partitions)
        } else {
            grants.insert(Grant(epoch: epoch, partitions: partitions), at: position)
        }
    }

    mutating func keep(only partitions: AssignedPartitions) {
        grants = grants.compactMap { grant in
            let kept = grant.partitions.intersection(partitions)
            return kept.isEmpty ? nil : Grant(epoch: grant.epoch, partitions: kept)
        }
    }

    /// `partitions` as a record stores them.
    ///
    /// - Parameter fallback: for partitions without an epoch, as those of a converted classic group.
    func entries(for partitions: AssignedPartitions, default fallback: GroupEpoch) -> [StoredTopic]
    {
        partitions.topics.map { topic in
            var epochs: [PartitionIndex: GroupEpoch] = [:]
            for grant in grants {
                for index in grant.partitions[topic.id] { epochs[index] = grant.epoch }
            }
            var entry = StoredTopic(topic)
            entry.assignmentEpochs = topic.partitions.map {
                (epochs[$0] ?? max(fallback, .joining)).rawValue
            }
            return entry
        }
    }
}
