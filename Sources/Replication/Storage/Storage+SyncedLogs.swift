internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
internal import ApusSettings

/// Keeps each directory's `SyncedLogs` true. They let a replica be elected after a power cut while another one
/// is still down (`LogComparison`).
///
/// Only this broker's own `acknowledge.after.flush` counts, as its partitions apply it. `withdrawUnsynced` and
/// `addSynced` are called on the publication lane, before and after the partitions get their settings.
extension Storage {
    /// - Parameter predecessor: the incarnation that this one's registration has ended.
    package func inheritSyncedLogs(from predecessor: UUID128?) {
        for logs in syncedLogs { logs.inherit(from: predecessor) }
    }

    /// The replica's high watermark, if its log has on disk every record that it ever confirmed.
    package func syncedHighWatermark(of partition: Partition) -> Offset? {
        let log = partition.currentLog
        return syncedLogs.contains { $0.contains(log) } ? log.knownHighWatermark ?? .zero : nil
    }

    /// Withdraws the logs of those topics that will confirm records without a flush. Blocks if there are any.
    func withdrawUnsynced(
        _ topics: [TopicImage], _ image: MetadataImage, _ settings: BrokerConfiguration
    ) {
        if syncedLogs.allSatisfy(\.isEmpty) { return }
        let unsynced = topics.filter { topic in
            let own = image.configuration(of: ConfigResource(.topic, topic.name)).dictionary
            return !TopicConfiguration(overrides: own, broker: settings).acknowledgesAfterFlush
        }
        withdrawSynced(
            unsynced.flatMap { topic in
                topic.partitions.map { TopicPartition(topic: topic.name, partition: $0.index) }
            })
    }

    /// Call it too before a log is replaced, or goes on without its end. Blocks if one of them was listed.
    func withdrawSynced(_ ids: [TopicPartition]) {
        for logs in syncedLogs { logs.withdraw(ids) }
    }

    /// Adds the replicas that flush before they confirm, and are in sync. Any other may lack what it lost earlier.
    func addSynced(_ partitions: [Partition], _ image: MetadataImage, node: BrokerID) {
        // Until the registration, the in-sync sets are those of the previous incarnation.
        guard image.broker(node)?.incarnationID == incarnation else { return }
        for partition in partitions where partition.mustFlushCopies {
            guard let known = image.partition(partition.id), known.replicas.count > 1,
                known.isr.contains(node)
            else { continue }
            for logs in syncedLogs { logs.add(partition.currentLog) }
        }
        // If the lane is full, housekeeping stores them.
        for logs in syncedLogs where logs.isDue {
            _ = world.background.submit(to: .loading) { logs.store() }
        }
    }
}
