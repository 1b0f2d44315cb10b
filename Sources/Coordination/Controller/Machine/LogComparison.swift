package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The logs of a leaderless partition's live replicas, compared for an election outside the in-sync
/// and eligible sets. The controller creates it, and the caller fills in what the replicas report.
///
/// Logs are ordered by rank, and then by length (`ReplicaLogEnd`). On a synced topic, nothing is committed in a leader epoch
/// before all in-sync replicas have noted it. So the best of all logs has every committed record.
///
/// A replica that is down may have the most records, so an election that nobody asked for waits for it. The exception
/// is `withAllRecords`: a live replica that is certain to have every record that was acknowledged with acks=all.
///
/// 1. Nothing was committed without a *last known eligible* replica (`PartitionChange`). So each such record was
///    confirmed by that replica, as the leader or as a follower.
/// 2. A *synced* replica has on disk all that it ever confirmed (`SyncedLogs`). Its broker says so only if its own
///    `acknowledge.after.flush` has been on since a flush of the whole log, in every incarnation that the controller
///    has registered since, and if recovery found no loss. The settings of other brokers do not matter. An emptied disk
///    or a copy from an earlier incarnation does not say so, and neither does Kafka or an earlier Apus.
/// 3. A replica that is both has every such record. So has a synced one whose log ends later with the same rank,
///    because it continues that log. A log with a higher rank may have diverged instead, and then the election waits.
/// 4. Two faults look like a power cut to the replica itself: a disk that is put back to a copy from its last
///    incarnation, and damage after the checkpointed recovery point. So a second synced replica must agree: both reach
///    every high watermark that was reported, and no live replica has a better log than the one that is elected.
///
/// As in any failover, a record that was acknowledged with acks=1 is lost if only the absent replica has it.
package struct LogComparison: Sendable {
    package let partition: LeaderlessPartition
    package let id: TopicPartition
    /// The live replicas, in assignment order.
    package let brokers: [BrokerImage]
    let lastKnownEligible: [BrokerID]
    package var ends: [BrokerID: ReplicaLogEnd] = [:]
    /// Of the synced replicas.
    package var syncedHighWatermarks: [BrokerID: Offset] = [:]

    package var leaderEpoch: LeaderEpoch { partition.epoch }
    package var isComplete: Bool { brokers.allSatisfy { ends[$0.id] != nil } }
    package var best: BrokerID? { ReplicaLogEnd.best(of: brokers.map(\.id), ends) }

    /// The best replica, if it is certain to have every acknowledged record.
    var withAllRecords: BrokerID? {
        guard isComplete, let greatest = ends.values.max(),
            let committed = syncedHighWatermarks.values.max()
        else { return nil }
        let agreeing = brokers.map(\.id).filter {
            syncedHighWatermarks[$0] != nil && ends[$0]?.offset ?? .none >= committed
        }
        guard agreeing.count >= 2,
            agreeing.contains(where: {
                lastKnownEligible.contains($0) && ends[$0]?.rank == greatest.rank
            })
        else { return nil }
        return agreeing.first { ends[$0] == greatest }
    }
}

/// Partitions that have no leader, no replica in sync and no live eligible one, as after all replicas lost
/// their power.
package struct PendingElections: Sendable {
    /// All replicas are live.
    package var ready: [LogComparison] = []
    /// Some replicas are down, but those that are live may show that they have all records.
    package var partial: [LogComparison] = []
    /// No replica is eligible. Some are live, and wait for the others.
    package var waiting: [TopicPartition] = []
}

extension ControllerMachine {
    package var pendingElections: PendingElections {
        var pending = PendingElections()
        for topic in image.topics.values {
            for partition in topic.partitions where partition.isr.isEmpty {
                guard let comparison = comparison(of: partition, in: topic) else { continue }
                if partition.eligibleLeaderReplicas.isEmpty {
                    guard partition.replicas.contains(where: { isAwaited($0, by: partition) })
                    else {
                        pending.ready.append(comparison)
                        continue
                    }
                    pending.waiting.append(comparison.id)
                }
                let live = comparison.brokers.map(\.id)
                if live.count > 1, live.contains(where: comparison.lastKnownEligible.contains) {
                    pending.partial.append(comparison)
                }
            }
        }
        return pending
    }

    /// An unregistered broker does not come back. If it led last, only an operator may give up its log.
    private func isAwaited(_ replica: BrokerID, by partition: PartitionImage) -> Bool {
        if image.isAble(replica, for: partition) { return false }
        return image.broker(replica) != nil
            || partition.lastKnownEligibleLeaderReplicas.first == replica
    }

    /// Elects the best replica for pending elections whose replicas have all responded, and where some are down,
    /// one that has all records. Returns the partitions that got a leader.
    package func electBest(after comparisons: [LogComparison]) -> Decision<[TopicPartition]> {
        let pending = pendingElections
        return elect(
            pending.ready.updated(from: comparisons).filter(\.isComplete)
                + pending.partial.updated(from: comparisons).filter { $0.withAllRecords != nil })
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
            brokers: live.compactMap { image.broker($0) },
            lastKnownEligible: partition.lastKnownEligibleLeaderReplicas)
    }

    func elect(_ comparisons: [LogComparison]) -> Decision<[TopicPartition]> {
        var elected: [TopicPartition] = []
        var records: [MetadataRecord] = []
        for comparison in comparisons {
            guard let best = comparison.best, let partition = image.partition(comparison.id) else {
                continue
            }
            var change = PartitionChange(partition)
            let isOfAll = comparison.ends.count == partition.replicas.count
            let areAllSynced = comparison.syncedHighWatermarks.count == partition.replicas.count
            change.election =
                (areAllSynced && isOfAll ? best : comparison.withAllRecords).map { .complete($0) }
                ?? (isOfAll ? .best(best) : .unclean(best))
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
                updated.syncedHighWatermarks[broker.id] = old.syncedHighWatermarks[broker.id]
            }
            return updated
        }
    }
}
