internal import ApusPrimitives
internal import ApusWireProtocol

// Topics, their partitions and their leaders.

extension ProducerMachine {
    /// How long a known topic may be missing before its records fail. A broker that has just
    /// started may not know it yet.
    static let missingTopicMilliseconds: Int64 = 30_000

    mutating func lookUpTopics(now: MonotonicTime) {
        var (known, unknown) = ([String](), [String]())
        for topic in topicList where !topic.isBeingLookedUp {
            if topic.expiresAt <= now {
                topic.expiresAt = MonotonicTime(nanoseconds: .max)
                // An unused topic costs no requests. Its next record waits for new metadata.
                if !topic.wasUsed, !topic.partitions.contains(where: \.isActive) { topic.count = 0 }
                topic.needsLookup = true
            }
            if topic.count == 0 || !topic.waiters.isEmpty {
                topic.waiters.removeAll { waiters[$0] == nil }
                topic.needsLookup = !topic.waiters.isEmpty || topic.count > 0 && topic.needsLookup
            }
            guard topic.needsLookup, topic.lookupAt <= now else { continue }
            (topic.needsLookup, topic.isBeingLookedUp) = (false, true)
            if topic.count == 0 { unknown.append(topic.name) } else { known.append(topic.name) }
        }
        if !known.isEmpty { effects.append(.lookUp(topics: known, mayCreate: false)) }
        if !unknown.isEmpty { effects.append(.lookUp(topics: unknown, mayCreate: true)) }
        forgetUnknownTopics()
    }

    /// Names that never were topics hold no sequences, and must not pile up.
    private mutating func forgetUnknownTopics() {
        func isUnused(_ topic: TopicQueue) -> Bool {
            topic.partitions.isEmpty && topic.waiters.isEmpty && !topic.isBeingLookedUp
        }
        guard topicList.contains(where: isUnused) else { return }
        for topic in topicList where isUnused(topic) { topics[topic.name] = nil }
        topicList.removeAll(where: isUnused)
        lastTopic = nil
    }

    mutating func update(
        _ names: [String], with result: Result<ClusterMetadata, ClientError>, now: MonotonicTime
    ) {
        for name in names {
            guard let topic = topics[name] else { continue }
            topic.isBeingLookedUp = false
            let pause = topic.lookups.failed(at: now, limits.retryMilliseconds)
            topic.lookupAt = now.adding(milliseconds: pause)
            do {
                let found = try result.get().topic(name)
                if found.partitions.isEmpty { throw ClientError.missing(.topic(name)) }
                update(topic, with: found, now: now)
            } catch {
                lookupFailed(topic, error as? ClientError ?? .invalid("\(error)"), now: now)
            }
        }
    }

    private mutating func update(
        _ topic: TopicQueue, with found: ClusterMetadata.Topic, now: MonotonicTime
    ) {
        let isRecreated = Self.isSuccessor(found, of: topic)
        if isRecreated { forgetPredecessor(of: topic, keeping: found.partitions.count) }
        if found.id != .zero { topic.id = found.id }
        if topic.partitions.isEmpty { topic.cursor = limits.seed }
        // Only a new topic can have fewer partitions. Otherwise this broker's metadata is stale.
        topic.count = max(found.partitions.count, isRecreated ? 0 : topic.count)
        topic.cursor %= topic.count
        for index in topic.partitions.count..<max(topic.count, topic.partitions.count) {
            let id = TopicPartition(topic: topic.name, partition: PartitionIndex(Int32(index)))
            topic.partitions.append(PartitionQueue(id, in: topic))
        }
        for told in found.partitions where (0..<topic.count).contains(Int(told.index.rawValue)) {
            let partition = topic.partitions[Int(told.index.rawValue)]
            // Without topic ids, an older epoch may belong to a new topic of the same name.
            let mayBeNewTopic = topic.id == .zero && partition.pauses.failures > 1
            let isStale = told.leaderEpoch != .none && told.leaderEpoch < partition.leaderEpoch
            if isStale, !mayBeNewTopic { continue }
            (partition.leader, partition.leaderEpoch) = (told.leader, told.leaderEpoch)
            if told.leader == nil {
                partition.lastError = .refused(.leaderNotAvailable, "partition \(partition.id)")
                if partition.isActive {
                    partition.pauses.failed(
                        at: now, limits.retryMilliseconds, because: partition.lastError)
                }
            }
        }
        (topic.missingSince, topic.lastError, topic.wasUsed) = (nil, nil, false)
        topic.expiresAt = now.adding(milliseconds: limits.metadataAgeMilliseconds)
        for id in exchange(&topic.waiters, with: []) {
            // A partition that was just added takes a moment to reach every broker.
            if let waiter = waiters[id], waiter.needsMetadata,
                now.milliseconds(since: waiter.since) >= limits.newTopicMilliseconds
            {
                resume(id, with: .failure(Self.missing(waiter.partition, of: topic)))
            }
            enqueue(id, for: topic)
        }
    }

    /// Without ids, a topic is known to be new if it lacks a partition whose last leader has not known it
    /// for a long time.
    private static func isSuccessor(_ found: ClusterMetadata.Topic, of topic: TopicQueue) -> Bool {
        if topic.id != .zero { return found.id != topic.id && found.id != .zero }
        return topic.partitions.prefix(topic.count).dropFirst(found.partitions.count).contains {
            $0.pauses.stall?.cause.isRefusal(.unknownTopicOrPartition) == true
        }
    }

    /// A topic was deleted and created again: its leader epochs and sequences start over.
    private mutating func forgetPredecessor(of topic: TopicQueue, keeping count: Int) {
        for (index, partition) in topic.partitions.enumerated() {
            (partition.leader, partition.leaderEpoch) = (nil, .none)
            partition.acknowledgedAt = nil
            partition.needsNewEpoch = partition.next != nil
            for batch in partition.window { batch.followsFailure = batch.author != nil }
            if index >= count {
                let error = KafkaError.delivery(
                    .missing(.partition(partition.id)), isDefinite: true)
                failAll(in: partition, includingInFlight: true, with: error)
            }
        }
    }

    private mutating func lookupFailed(
        _ topic: TopicQueue, _ error: ClientError, now: MonotonicTime
    ) {
        topic.lastError = error
        var isFinal = !error.reaction(to: .metadata).retries && !error.mayBeStarting
        if case .missing = error {
            let since = topic.missingSince ?? now
            topic.missingSince = since
            // Kafka reports a topic as missing for a moment while it creates it.
            let limit =
                topic.count == 0 ? limits.newTopicMilliseconds : Self.missingTopicMilliseconds
            isFinal = now.milliseconds(since: since) >= limit
        }
        for partition in topic.partitions where partition.isActive { partition.lastError = error }
        guard isFinal else {
            topic.needsLookup = topic.count == 0 || topic.partitions.contains(where: \.isActive)
            if !topic.needsLookup, topic.expiresAt.nanoseconds == .max {
                // Its metadata is too old. It is requested again only if the topic is still used.
                (topic.expiresAt, topic.wasUsed) = (now.adding(milliseconds: 1000), false)
            }
            return
        }
        let failure = KafkaError.delivery(error, isDefinite: true)
        for id in exchange(&topic.waiters, with: []) { resume(id, with: .failure(failure)) }
        for partition in topic.partitions {
            failAll(in: partition, includingInFlight: false, with: failure)
        }
        topic.missingSince = nil
        topic.expiresAt = topic.lookupAt
        topic.wasUsed = false
    }
}
