internal import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Keeps each directory's `SyncedLogs` true. They let a replica be elected after a power cut while another one
/// is still down (`LogComparison`), and `__transaction_state` go on without a gap.
///
/// Only this broker's own `acknowledge.after.flush` counts, as its partitions apply it. `withdrawUnsynced` and
/// `addSynced` are called on the publication lane, before and after the partitions get their settings.
extension Storage {
    /// Call it before the registration. Blocks.
    package func carryOverSyncedLogs(of node: BrokerID, in image: MetadataImage) {
        guard let life = image.broker(node) else { return }
        for logs in syncedLogs { logs.carryOver(from: life.incarnationID) }
    }

    /// - Parameter predecessor: the incarnation that this one's registration has ended.
    package func inheritSyncedLogs(from predecessor: UUID128?) {
        for logs in syncedLogs { logs.inherit(from: predecessor) }
    }

    /// The replicas of `__transaction_state` that may have lost records which they had confirmed. A process that was killed in
    /// the middle of a write has lost none. Call it before the registration.
    package func replicasWithPossibleLoss(of node: BrokerID, in image: MetadataImage) -> Set<
        TopicIDPartition
    > {
        guard let life = image.broker(node),
            let topic = image.topic(named: CoordinatorTopic.transactions)
        else { return [] }
        let intact = directories.map {
            $0.likelyIntactIncarnations.contains(life.epoch, life.incarnationID)
        }
        if !intact.contains(false) { return [] }
        let synced = syncedLogs.map { $0.logs(listedBy: life.incarnationID) }
        let areWhole = replicas(of: node, in: [topic]) { id, _ in
            directories.indices.contains {
                directories[$0].log(id) != nil && (intact[$0] || synced[$0].contains(id))
            }
        }
        return Set(areWhole.filter { !$0.value }.keys)
    }

    /// The replicas that lack records which were on their disk, by more than a power cut can explain: the disk was wiped or
    /// restored, or files are missing or damaged. Call it before the registration.
    ///
    /// - Returns: with each one, how far it had been flushed if it is only shorter than that, and else zero.
    package func replicasWithKnownLoss(of node: BrokerID, in image: MetadataImage)
        -> [TopicIDPartition: Offset]
    {
        guard let life = image.broker(node) else { return [:] }
        let damaged = directories.map(\.damagedAtStart)
        // A start removes the marker of the last clean stop before it registers.
        let areRestored = directories.map {
            $0.report.brokerEpoch != .none && $0.report.brokerEpoch < life.epoch
                && !$0.likelyIntactIncarnations.contains(life.epoch, life.incarnationID)
        }
        let shortened = directories.map(\.onlyShortenedAtStart)
        return replicas(of: node, in: Array(image.topics.values)) { id, assigned -> Offset? in
            if let place = directories.firstIndex(where: { $0.log(id) != nil }) {
                if areRestored[place] { return .zero }
                let end = directories[place].log(id)?.loss?.end?.upperBound
                guard end != nil || damaged[place].contains(id) else { return nil }
                return shortened[place].contains(id) ? end ?? .zero : .zero
            }
            let isMissing = directories.indices.contains { place in
                let wasHere =
                    assigned == directoryIDs[place]
                    || directories.count == 1
                        && [DirectoryID.unassigned, DirectoryID.migrating].contains(assigned)
                return directories[place].missesRecords(of: id)
                    || wasHere && (directories[place].report.isNew || areRestored[place])
            }
            return isMissing ? .zero : nil
        }
    }

    private func replicas<Value>(
        of node: BrokerID, in topics: [TopicImage],
        value: (TopicPartition, _ directory: UUID128) -> Value?
    ) -> [TopicIDPartition: Value] {
        var found: [TopicIDPartition: Value] = [:]
        for topic in topics {
            for partition in topic.partitions {
                guard let directory = partition.directory(on: node) else { continue }
                found[TopicIDPartition(topic.id, partition.index)] = value(
                    TopicPartition(topic: topic.name, partition: partition.index), directory)
            }
        }
        return found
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

    /// Adds the replicas that flush before they confirm, and are in sync. Any other may lack what it lost earlier. All get
    /// room for their notes.
    func addSynced(_ partitions: [Partition], _ image: MetadataImage, node: BrokerID) {
        let replicated = partitions.filter { $0.mustFlushCopies && !$0.otherReplicas.isEmpty }.map(
            \.currentLog)
        for notes in epochNotes {
            notes.makeRoom(for: replicated.filter(notes.holds).map(\.topicPartition))
        }
        // Until the registration, the in-sync sets are those of the previous incarnation.
        guard image.broker(node)?.incarnationID == incarnation else { return }
        for partition in partitions where partition.mustFlushCopies {
            guard image.partition(partition.id)?.isr.contains(node) == true else { continue }
            for logs in syncedLogs { logs.add(partition.currentLog) }
        }
        // If the lane is full, housekeeping stores them.
        for logs in syncedLogs where logs.isDue {
            _ = world.background.submit(to: .loading) { logs.store() }
        }
    }
}
