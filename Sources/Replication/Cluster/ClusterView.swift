internal import ApusHealing
package import ApusMetadata
package import ApusPrimitives
package import ApusSettings
package import ApusWireProtocol

/// What this broker knows at one moment: the cluster's metadata, the settings that follow from it, and
/// the partitions of which it has replicas.
///
/// Immutable: a request takes one view and reads it from start to end. Views that follow one another
/// share what did not change.
package final class ClusterView: Sendable {
    package let image: MetadataImage
    /// This broker's settings, with those that were changed while it runs.
    package let settings: BrokerConfiguration
    package let replicas: LocalReplicas

    package init(image: MetadataImage, settings: BrokerConfiguration, replicas: LocalReplicas) {
        self.image = image
        self.settings = settings
        self.replicas = replicas
    }

    /// Partitions of a topic that this broker holds, in order of their index; nil where it has no
    /// replica, or none that it can serve.
    package func partitions(of topic: String) -> [Partition?] { replicas.partitions[topic] ?? [] }

    /// As `partitions(of:)`, those that this broker leads.
    package func ledPartitions(of topic: String) -> [Partition?] {
        partitions(of: topic).map { $0?.isLeading == true ? $0 : nil }
    }

    /// The partition that this broker leads, or Kafka's reason why there is none to talk to here. One fetch may name
    /// thousands that do not exist, so no text is made for these.
    package func partition(_ topic: String, _ index: Int32) throws(Refusal) -> Partition {
        let partition = try replica(topic, index)
        if partition.isLeading { return partition }
        throw Refusal(.notLeaderOrFollower, "this broker is not the partition's leader")
    }

    /// As `partition`, whoever leads it.
    package func replica(_ topic: String, _ index: Int32) throws(Refusal) -> Partition {
        guard let all = replicas.partitions[topic], index >= 0, index < all.count else {
            throw Refusal(.unknownTopicOrPartition, "there is no such partition")
        }
        if let partition = all[Int(index)] { return partition }
        let id = TopicPartition(topic: topic, partition: PartitionIndex(index))
        if let problem = replicas.problems[id] {
            throw Refusal(.kafkaStorageError, "partition \(id) is offline: \(problem)")
        }
        throw Refusal(.notLeaderOrFollower, "no replica of \(id) on this broker")
    }

    /// A topic's name by its id, as requests from Fetch 13 and Produce 13 on give it (KIP-516).
    package func topicName(_ id: TopicID) throws(Refusal) -> String {
        guard let topic = image.topic(id) else {
            throw Refusal(.unknownTopicId, "no topic has this id")
        }
        return topic.name
    }
}

/// The replicas of this broker, by topic.
package struct LocalReplicas: Sendable {
    /// By the partition's index; nil where this broker has no replica, or none that it can serve.
    package var partitions = SharedMap<ExactString, [Partition?]>()
    /// Why replicas of this broker cannot be served.
    package var problems: [TopicPartition: ReplicaProblem] = [:]
}

/// The place where the newest view stands. Reading is one short lock; only the metadata's driver
/// writes.
package final class CurrentView: Sendable {
    package let liveness = Liveness()
    private let newest: Guarded<(view: ClusterView, number: UInt64)>
    package let clocks = KnownClocks()
    private let copies = Guarded<[LoopView]>([], rank: .branch)

    init(_ view: ClusterView) { newest = Guarded((view, 1)) }

    package var now: ClusterView { newest.withLock { $0.view } }
    /// With a number above 0 that no other view has: for remembering what was looked up in it, without keeping it.
    package var numbered: (view: ClusterView, number: UInt64) { newest.withLock { $0 } }

    /// A further place for the newest view, for one event loop.
    package func makeLoopView() -> LoopView {
        copies.withLock { copies in
            let view = LoopView(now)
            copies.append(view)
            return view
        }
    }

    package func publish(_ next: ClusterView) {
        // A partition takes its own lock when it is released for the last time.
        let before = now
        defer { withExtendedLifetime(before) {} }
        copies.withLock { copies in
            // These first, so that a topic which a response has shown can be written on every loop.
            for copy in copies { copy.replace(with: next) }
            newest.withLock { $0 = (next, $0.number + 1) }
        }
        liveness.acceptedSets.withLock { $0.forget(shownBy: next.image) }
    }
}

/// One event loop's copy of the newest view. Loops that read their own write to no lock or reference count of another's.
///
/// Callable from any thread.
package final class LoopView: Sendable {
    private let newest: Guarded<ClusterView>

    fileprivate init(_ view: ClusterView) { newest = Guarded(view.copy) }

    package var now: ClusterView { newest.withLock { $0 } }

    fileprivate func replace(with view: ClusterView) { newest.withLock { $0 = view.copy } }
}

extension ClusterView {
    fileprivate var copy: ClusterView {
        ClusterView(image: image, settings: settings, replicas: replicas)
    }

    /// Whether another broker may lead the partition, given that this one has fenced itself.
    package func mayHaveLost(_ partition: PartitionImage, of topic: TopicID, _ liveness: Liveness)
        -> Bool
    {
        let current = liveness.acceptedSets.withLock { $0.updating(partition, of: topic) }
        // Replicas that have left since may be eligible.
        guard
            current.hasSuccessor(of: settings.nodeID) || partition.hasSuccessor(of: settings.nodeID)
        else { return false }
        return !liveness.verdict.isOnlyStalled || !isNeeded(for: current, of: topic)
    }

    /// Whether a partition can do without this broker by an in-sync set that is newer than this view.
    package func hasUnseenSuccessor(_ liveness: Liveness) -> Bool {
        liveness.acceptedSets.withLock { $0 }.contains(in: image) { !isNeeded(for: $0, of: $1) }
    }

    private func isNeeded(for partition: PartitionImage, of topic: TopicID) -> Bool {
        image.needs(
            settings.nodeID, for: partition, of: topic,
            brokerMinimum: settings.topicDefaults.minInSyncReplicas)
    }
}
