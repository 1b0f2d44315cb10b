internal import ApusMetadata
internal import ApusPrimitives

/// The in-sync sets that the controller has accepted from this leader, and that its view does not show yet. Performs no I/O.
///
/// The controller goes by them when it replaces a stalled broker, whose view may stand still.
///
/// Bound: one entry for each partition of the view.
struct AcceptedInSyncSets: Sendable {
    private struct Key: Hashable {
        let topic: TopicID
        let index: PartitionIndex
    }

    private var sets: [Key: (inSync: [BrokerID], epoch: PartitionEpoch)] = [:]

    mutating func note(
        _ inSync: [BrokerID], at epoch: PartitionEpoch, of topic: TopicID, _ index: PartitionIndex
    ) {
        sets[Key(topic: topic, index: index)] = (inSync, epoch)
    }

    /// Forgets the sets that the image shows, and those of partitions that it lacks.
    mutating func forget(shownBy image: MetadataImage) {
        if sets.isEmpty { return }
        sets = sets.filter { key, set in
            image.topic(key.topic)?[key.index].map { $0.partitionEpoch < set.epoch } ?? false
        }
    }

    /// The partition with the newest in-sync set that is known.
    func updating(_ partition: PartitionImage, of topic: TopicID) -> PartitionImage {
        guard let set = sets[Key(topic: topic, index: partition.index)],
            partition.partitionEpoch < set.epoch
        else { return partition }
        var updated = partition
        (updated.isr, updated.partitionEpoch) = (set.inSync, set.epoch)
        return updated
    }

    /// Whether `holds` is true of any partition of the image that has such a set.
    func contains(in image: MetadataImage, where holds: (PartitionImage, TopicID) -> Bool) -> Bool {
        sets.contains { key, set in
            guard let partition = image.topic(key.topic)?[key.index] else { return false }
            return partition.partitionEpoch < set.epoch
                && holds(updating(partition, of: key.topic), key.topic)
        }
    }
}
