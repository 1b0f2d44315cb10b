internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Which of a share group's partitions have state at the share coordinator (record type 15).
///
/// A partition is recorded as *initializing* before its state is created, and a topic as *deleting*
/// before its state is deleted. So no state exists that this record does not name, and either
/// operation can be repeated after a crash.
///
/// Invariant: no partition is both initializing and initialized, so one that members may be reading
/// is never initialized again by a retry.
struct ShareGroupPartitions: Equatable, Sendable {
    private(set) var initializing = AssignedPartitions.none
    private(set) var initialized = AssignedPartitions.none
    private(set) var deleting: Set<TopicID> = []
    /// The names of all topics above.
    private var names: [TopicID: String] = [:]

    /// All its topics, ascending.
    var topics: [TopicID] { names.keys.sorted() }

    var byteCount: Int { 300 * names.count + initializing.byteCount + initialized.byteCount }

    func has(_ topic: TopicID) -> Bool { names[topic] != nil }

    /// The names of its topics that have been deleted.
    func topicNames(missingIn cluster: MetadataImage) -> Set<ExactString> {
        Set(names.filter { cluster.topic($0.key) == nil }.map(\.value.exact))
    }

    /// Initializing replaces any state, so it also ends a deletion that was interrupted.
    mutating func beginInitializing(_ partitions: AssignedPartitions, in cluster: MetadataImage) {
        initializing = initializing.union(partitions.subtracting(initialized))
        for topic in partitions.topics {
            names[topic.id] = cluster.topic(topic.id)?.name ?? ""
            deleting.remove(topic.id)
        }
    }

    mutating func endInitializing(_ partitions: AssignedPartitions) {
        initialized = initialized.union(initializing.intersection(partitions))
        initializing = initializing.subtracting(partitions)
    }

    mutating func beginDeleting(_ topics: Set<TopicID>) {
        removePartitions(of: topics)
        deleting.formUnion(topics)
    }

    /// Forgets topics whose state is gone.
    mutating func remove(_ topics: Set<TopicID>) {
        removePartitions(of: topics)
        deleting.subtract(topics)
        for topic in topics { names[topic] = nil }
    }

    /// The share coordinator deletes the state of a deleted topic by itself.
    mutating func removeTopics(missingIn cluster: MetadataImage) {
        remove(Set(names.keys.filter { cluster.topic($0) == nil }))
    }

    private mutating func removePartitions(of topics: Set<TopicID>) {
        if topics.isEmpty { return }
        initializing = initializing.filter { topic, _ in !topics.contains(topic) }
        initialized = initialized.filter { topic, _ in !topics.contains(topic) }
    }
}

// MARK: The record

extension ShareGroupPartitions {
    init(_ value: ShareGroupStatePartitionMetadataValue) {
        initialized = AssignedPartitions(value.initializedTopics)
        // Kafka lists a partition twice while it alters its offset.
        initializing = AssignedPartitions(value.initializingTopics).subtracting(initialized)
        deleting = Set(value.deletingTopics.map(\.topicId))
        for topic in value.initializingTopics + value.initializedTopics {
            names[topic.topicId] = topic.topicName
        }
        for topic in value.deletingTopics { names[topic.topicId] = topic.topicName }
    }

    var value: ShareGroupStatePartitionMetadataValue {
        typealias Listed = ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo
        func list(_ partitions: AssignedPartitions) -> [Listed] {
            partitions.topics.map { topic in
                var entry = Listed(topic)
                entry.topicName = names[topic.id] ?? ""
                return entry
            }
        }
        var value = ShareGroupStatePartitionMetadataValue()
        value.initializingTopics = list(initializing)
        value.initializedTopics = list(initialized)
        value.deletingTopics = deleting.sorted().messages { entry, topic in
            (entry.topicId, entry.topicName) = (topic, names[topic] ?? "")
        }
        return value
    }
}
