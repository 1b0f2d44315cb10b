package import ApusPrimitives

/// The committed offsets of one group, and those that transactions hold back. Durable: changed by
/// replay only.
package struct GroupOffsets: Equatable, Sendable {
    private var topics: [ExactString: [PartitionIndex: CommittedOffset]] = [:]
    /// Offsets of transactions that have not ended, by their producer.
    private var pending: [ProducerID: [TopicPartition: CommittedOffset]] = [:]
    /// How many open transactions hold an offset of the partition. No entry is zero.
    private var unstable: [TopicPartition: Int] = [:]
    /// What the offsets take in memory, by estimate.
    private var entryBytes = 0

    package var isEmpty: Bool { topics.isEmpty && pending.isEmpty }
    /// Whether a transaction that has not ended holds an offset.
    var hasPending: Bool { !pending.isEmpty }

    /// What counts against the groups' memory: the offsets, and the group that is kept for their sake.
    func byteCount(in group: String) -> Int { isEmpty ? 0 : 1_000 + group.utf8.count + entryBytes }

    package subscript(partition: TopicPartition) -> CommittedOffset? {
        topics[partition.topic]?[partition.partition]
    }

    /// Whether a transaction that has not ended may still move the offset.
    func isUnstable(_ partition: TopicPartition) -> Bool { unstable[partition] != nil }

    /// The partitions with an offset or a pending one, topic by topic, all in order.
    package var partitions: [TopicPartition] {
        var all: [TopicPartition] = unstable.keys.filter { self[$0] == nil }
        for (topic, entries) in topics {
            for partition in entries.keys {
                all.append(TopicPartition(topic: topic.text, partition: partition))
            }
        }
        return all.sorted()
    }

    /// The topics with a committed offset, in order.
    var topicNames: [String] { topics.keys.sortedTexts }

    /// The committed offsets of one topic, in the order of the partitions.
    package func committed(in topic: String) -> [(
        partition: PartitionIndex, offset: CommittedOffset
    )] {
        (topics[topic] ?? [:]).sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// Some of `partitions`: `count` of them, or all where there are no more.
    func somePartitions(_ count: Int) -> [TopicPartition] {
        var some: [TopicPartition] = []
        for topic in topicNames where some.count < count {
            for (partition, _) in committed(in: topic).prefix(count - some.count) {
                some.append(TopicPartition(topic: topic, partition: partition))
            }
        }
        let rest = unstable.keys.filter { self[$0] == nil }.sorted()
        return some + rest.prefix(count - some.count)
    }

    /// Takes in a commit; nil takes the partition's offset away, pending ones included.
    package mutating func replay(_ offset: CommittedOffset?, of partition: TopicPartition) {
        store(offset, of: partition)
        if offset == nil { dropPending(of: partition) }
    }

    /// Takes in a commit that counts when the producer's transaction does.
    package mutating func replay(
        _ offset: CommittedOffset, of partition: TopicPartition, pendingFor producer: ProducerID
    ) {
        let previous = pending[producer, default: [:]].updateValue(offset, forKey: partition)
        entryBytes += Self.pendingBytes(offset, partition) - Self.pendingBytes(previous, partition)
        if previous == nil { unstable[partition, default: 0] += 1 }
    }

    /// Takes in the end of the producer's transaction.
    package mutating func replayEnd(of producer: ProducerID, isCommit: Bool) {
        guard let offsets = pending.removeValue(forKey: producer) else { return }
        for (partition, offset) in offsets {
            release(partition)
            entryBytes -= Self.pendingBytes(offset, partition)
            // A plain commit that came after the transaction's stands.
            if isCommit, self[partition].map({ $0.position < offset.position }) ?? true {
                store(offset, of: partition)
            }
        }
    }

    private mutating func store(_ offset: CommittedOffset?, of partition: TopicPartition) {
        let topicCount = topics.count
        let previous: CommittedOffset?
        if let offset {
            previous = topics[partition.topic, default: [:]].updateValue(
                offset, forKey: partition.partition)
        } else {
            previous = topics[partition.topic]?.removeValue(forKey: partition.partition)
            if topics[partition.topic]?.isEmpty == true { topics[partition.topic] = nil }
        }
        entryBytes += (offset?.byteCount ?? 0) - (previous?.byteCount ?? 0)
        entryBytes += (topics.count - topicCount) * CoordinatedGroup.topicBytes
    }

    /// A pending offset has the name of its topic to itself.
    private static func pendingBytes(_ offset: CommittedOffset?, _ partition: TopicPartition) -> Int
    {
        offset.map { $0.byteCount + partition.topic.utf8.count } ?? 0
    }

    private mutating func dropPending(of partition: TopicPartition) {
        guard unstable.removeValue(forKey: partition) != nil else { return }
        for offsets in pending.values {
            entryBytes -= Self.pendingBytes(offsets[partition], partition)
        }
        pending = pending.compactMapValues { offsets in
            var rest = offsets
            rest[partition] = nil
            return rest.isEmpty ? nil : rest
        }
    }

    private mutating func release(_ partition: TopicPartition) {
        let count = unstable[partition] ?? 0
        unstable[partition] = count > 1 ? count - 1 : nil
    }
}
