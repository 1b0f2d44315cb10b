package import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
package import ApusObjectStorage
package import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Tiered storage on one broker. It exists only with `remote.storage.url`. Callable from any thread;
/// `TieredPartitions` does the work on a loop.
package final class ArchiveService: Sendable {
    /// Where a broker's archives are.
    package struct Access: Sendable {
        let store: any ObjectStore
        let cacheBytes: Int

        package init(_ store: any ObjectStore, cacheBytes: Int) {
            self.store = store
            self.cacheBytes = cacheBytes
        }
    }

    /// How far the uploads of the partitions that this broker leads are behind.
    package struct Backlog: Sendable {
        /// One sentence on what holds them up.
        package var problem: String?
        /// Those with committed records that are not archived, and since when these wait.
        package var partitions: [(id: TopicPartition, bytes: Int64, since: Timestamp?)] = []
    }

    /// What other threads may know.
    final class Shown: Sendable {
        let backlog = Guarded(Backlog())
        let evictedBytes = Guarded(0)
    }

    package let bucket: Bucket
    private let shown = Shown()
    private let partitions: LoopBound<TieredPartitions>

    /// nil if the broker has no settings for a bucket.
    init?(
        _ access: Access, storage: Storage, view: CurrentView, cluster: any ClusterControl,
        epoch: BrokerEpoch, loop: any EventLoop
    ) {
        let (node, settings) = (view.now.settings.nodeID, view.now.settings.archive)
        guard let settings else { return nil }
        let send: HeadChanges.Send = { changes, done in
            var request = AlterArchivesRequest()
            (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
            request.changes = changes
            cluster.send(request) { done(try? $0.get()) }
        }
        let bucket = Bucket(
            access.store, settings, cacheBytes: access.cacheBytes, send: send, loop: loop,
            world: storage.world)
        self.bucket = bucket
        let shown = shown
        partitions = LoopBound(
            TieredPartitions(bucket, storage: storage, view: view, send: send, shown: shown),
            on: loop)
    }

    package var store: any ObjectStore { bucket.store }
    package var reader: ArchiveReader { bucket.reader }

    /// As of the last second.
    package func backlog() -> Backlog { shown.backlog.withLock { $0 } }
    package var evictedBytes: Int { shown.evictedBytes.withLock { $0 } }
    package var installCount: Int { bucket.installCount.load(ordering: .relaxed) }

    /// Damage that holds up an upload is repaired from now on.
    package func use(_ damage: DamageWatch) { bucket.damage.withLock { $0 = damage } }

    func update(_ changed: [Partition], removed: [TopicPartition] = []) {
        bucket.scope.execute { [partitions] in partitions.value.update(changed, removed: removed) }
    }

    /// Has retention and eviction applied to every tiered partition.
    ///
    /// - Parameter now: nil while the clock has not been compared with those of other brokers.
    func keepHouse(now: Timestamp?) {
        bucket.scope.execute { [partitions] in partitions.value.keepHouse(now: now) }
    }

    func stop() {
        bucket.damage.withLock { $0 = nil }
        bucket.scope.execute { [partitions] in partitions.value.stop() }
    }
}
