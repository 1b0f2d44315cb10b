package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The logs of a leaderless partition's live replicas, compared for an election outside the in-sync
/// and eligible sets. The controller creates it, and the caller fills in `ends`.
package struct LogComparison: Sendable {
    package let partition: LeaderlessPartition
    package let id: TopicPartition
    /// The live replicas, in assignment order.
    package let brokers: [BrokerImage]
    package var ends: [BrokerID: ReplicaLogEnd] = [:]

    package var leaderEpoch: LeaderEpoch { partition.epoch }
    package var isComplete: Bool { brokers.allSatisfy { ends[$0.id] != nil } }
    package var best: BrokerID? { ReplicaLogEnd.best(of: brokers.map(\.id), ends) }
}

/// Partitions that have no leader, no replica in sync and no eligible one, as after all replicas lost
/// their power. Any replica may have the most records, so the election needs all of them.
package struct PendingElections: Sendable {
    /// All replicas are live.
    package var ready: [LogComparison] = []
    /// Some replicas are live, and wait for the others.
    package var waiting: [TopicPartition] = []
}

extension ControllerMachine {
    package var pendingElections: PendingElections {
        var pending = PendingElections()
        for topic in image.topics.values {
            for partition in topic.partitions where partition.isr.isEmpty {
                guard partition.eligibleLeaderReplicas.isEmpty,
                    let comparison = comparison(of: partition, in: topic)
                else { continue }
                if partition.replicas.contains(where: { isAwaited($0, by: partition) }) {
                    pending.waiting.append(comparison.id)
                } else {
                    pending.ready.append(comparison)
                }
            }
        }
        return pending
    }

    /// An unregistered broker does not come back. If it led last, only an operator may give up its log.
    private func isAwaited(_ replica: BrokerID, by partition: PartitionImage) -> Bool {
        if image.isAble(replica, for: partition) { return false }
        return image.broker(replica) != nil
            || partition.lastKnownEligibleLeaderReplicas.contains(replica)
    }

    /// Elects the best replica for pending elections whose replicas have all responded. Returns the
    /// partitions that got a leader.
    package func electBest(after comparisons: [LogComparison]) -> Decision<[TopicPartition]> {
        let current = pendingElections.ready.updated(from: comparisons)
        return elect(current.filter(\.isComplete))
    }

    /// For those of the partitions that are still in the same leader epoch and have a live replica.
    package func comparisons(of partitions: [LeaderlessPartition]) -> [LogComparison] {
        partitions.compactMap { one in
            guard let topic = image.topic(one.topic), let partition = topic[one.index],
                partition.leaderEpoch == one.epoch
            else { return nil }
            return comparison(of: partition, in: topic)
        }
    }

    /// For the partitions of an unclean election for which the request names no leader.
    package func comparisons(for request: ElectLeadersRequest) -> [LogComparison] {
        let named = request.namedLeaders ?? [:]
        let asked = request.topicPartitions.map { topics in
            Dictionary(
                topics.map { ($0.topic.exact, Set($0.partitions)) },
                uniquingKeysWith: { $0.union($1) })
        }
        return image.topics.values.flatMap { topic in
            topic.partitions.compactMap { partition -> LogComparison? in
                guard asked == nil || asked?[topic.name]?.contains(partition.index.rawValue) == true
                else { return nil }
                return comparison(of: partition, in: topic)
            }
        }.filter { named[$0.id] == nil }
    }

    /// nil if the partition has a leader, or no live replica.
    private func comparison(of partition: PartitionImage, in topic: TopicImage) -> LogComparison? {
        guard partition.leader == .none else { return nil }
        let live = partition.replicas.filter { image.isAble($0, for: partition) }
        if live.isEmpty { return nil }
        return LogComparison(
            partition: LeaderlessPartition(
                topic: topic.id, index: partition.index, epoch: partition.leaderEpoch),
            id: TopicPartition(topic: topic.name, partition: partition.index),
            brokers: live.compactMap { image.broker($0) })
    }

    func elect(_ comparisons: [LogComparison]) -> Decision<[TopicPartition]> {
        var elected: [TopicPartition] = []
        var records: [MetadataRecord] = []
        for comparison in comparisons {
            guard let best = comparison.best, let partition = image.partition(comparison.id) else {
                continue
            }
            var change = PartitionChange(partition)
            change.election = .unclean(best)
            guard let record = change.record(of: comparison.partition.topic, in: image) else {
                continue
            }
            records.append(record)
            elected.append(comparison.id)
        }
        return Decision(elected, records: records, isAtomic: false)
    }
}

extension [LogComparison] {
    /// These comparisons with the ends that earlier ones found. An end counts only in the same leader
    /// epoch and broker epoch: a broker that has restarted may have lost records.
    func updated(from earlier: [LogComparison]) -> [LogComparison] {
        let known = Dictionary(earlier.map { ($0.partition, $0) }, uniquingKeysWith: { $1 })
        return map { comparison in
            guard let old = known[comparison.partition] else { return comparison }
            var updated = comparison
            for broker in comparison.brokers
            where old.brokers.contains(where: { $0.id == broker.id && $0.epoch == broker.epoch }) {
                updated.ends[broker.id] = old.ends[broker.id]
            }
            return updated
        }
    }
}
