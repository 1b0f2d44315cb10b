internal import ApusPrimitives

/// The member epoch in which a member was given each of its partitions (KIP-1251).
///
/// Invariant: epochs ascend strictly and none is without partitions, so equal contents are equal
/// values.
struct AssignmentEpochs<Key: Hashable & Comparable & Sendable>: Equatable, Sendable {
    /// A topic's partitions as a record stores them, with an epoch for each.
    typealias StoredTopic = (id: Key, partitions: [Int32], epochs: [Int32]?)

    private struct Grant: Equatable, Sendable {
        let epoch: GroupEpoch
        var partitions: KeyedPartitions<Key>
    }

    private var grants: [Grant] = []

    init() {}

    /// - Parameter fallback: for records that carry no epochs, as those of older writers.
    init(_ topics: [StoredTopic], default fallback: GroupEpoch) {
        var byEpoch: [Int32: [(Key, [PartitionIndex])]] = [:]
        for topic in topics {
            let epochs = topic.epochs.flatMap {
                $0.count == topic.partitions.count ? $0 : nil
            }
            for (position, index) in topic.partitions.enumerated() {
                byEpoch[epochs?[position] ?? fallback.rawValue, default: []].append(
                    (topic.id, [PartitionIndex(index)]))
            }
        }
        grants = byEpoch.sorted { $0.key < $1.key }.map {
            Grant(epoch: GroupEpoch($0.key), partitions: KeyedPartitions<Key>($0.value))
        }
    }

    /// The partitions that were given in `epoch` or earlier.
    func assigned(upTo epoch: GroupEpoch) -> KeyedPartitions<Key> {
        grants.prefix { $0.epoch <= epoch }.reduce(.none) { $0.union($1.partitions) }
    }

    mutating func add(_ partitions: KeyedPartitions<Key>, in epoch: GroupEpoch) {
        if partitions.isEmpty { return }
        let position = grants.firstIndex { $0.epoch >= epoch } ?? grants.count
        if position < grants.count, grants[position].epoch == epoch {
            grants[position].partitions = grants[position].partitions.union(partitions)
        } else {
            grants.insert(Grant(epoch: epoch, partitions: partitions), at: position)
        }
    }

    mutating func keep(only partitions: KeyedPartitions<Key>) {
        grants = grants.compactMap { grant in
            let kept = grant.partitions.intersection(partitions)
            return kept.isEmpty ? nil : Grant(epoch: grant.epoch, partitions: kept)
        }
    }

    /// The epoch of each of a topic's partitions, as a record stores them.
    ///
    /// - Parameter fallback: for partitions without an epoch, as those of a converted classic group.
    func stored(for topic: KeyedPartitions<Key>.Topic, default fallback: GroupEpoch) -> [Int32] {
        var epochs: [PartitionIndex: GroupEpoch] = [:]
        for grant in grants {
            for index in grant.partitions[topic.id] { epochs[index] = grant.epoch }
        }
        return topic.partitions.map { (epochs[$0] ?? max(fallback, .joining)).rawValue }
    }
}
