package import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
package import ApusObjectStorage
package import ApusPrimitives
internal import ApusSettings
package import ApusWireProtocol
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

    /// What a replica on this broker has found to be missing or damaged in its archive.
    package struct Loss: Sendable {
        package let partition: TopicPartition
        package let objectCount: Int
        /// About the first of those objects.
        package let sentence: String
    }

    /// What the broker's keeper says of the folder and its catalogs.
    package struct Catalogs: Sendable {
        /// None is written, because the archive is halted or its restore has not finished.
        package let isHalted: Bool
        package let isFailing: Bool
        /// Since the newest one was last known to be up to date.
        package let lagMilliseconds: Int64

        package init(isHalted: Bool, isFailing: Bool, lagMilliseconds: Int64) {
            (self.isHalted, self.isFailing) = (isHalted, isFailing)
            self.lagMilliseconds = lagMilliseconds
        }
    }

    /// What other threads may know.
    final class Shown: Sendable {
        let backlog = Guarded(Backlog())
        let evictedBytes = Guarded(0)
        let losses = Guarded([Loss]())
        /// Set while the bucket lacks the folder that this broker's partitions need.
        let wrongBucket = Guarded<String?>(nil)
        let catalogs = Guarded<(@Sendable () -> Catalogs)?>(nil)
    }

    private static let troubleLimit = 100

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
        let suspect: @Sendable (TopicPartition, String?) -> Void = {
            [partitions, scope = bucket.scope] id, key in
            scope.execute { partitions.value.suspect(id, key: key) }
        }
        bucket.suspicion.withLock { $0 = suspect }
    }

    package var store: any ObjectStore { bucket.store }
    package var reader: ArchiveReader { bucket.reader }

    /// As of the last second.
    package func backlog() -> Backlog { shown.backlog.withLock { $0 } }
    package var evictedBytes: Int { shown.evictedBytes.withLock { $0 } }
    package var installCount: Int { bucket.installCount.load(ordering: .relaxed) }
    package var repairedCount: Int { bucket.repairedCount.load(ordering: .relaxed) }
    package var losses: [Loss] { shown.losses.withLock { $0 } }
    package var areReadsFailing: Bool { bucket.readFailure != nil }
    package var catalogs: Catalogs? { shown.catalogs.withLock { $0 }?() }

    /// Losses and failing reads, for the health check. Each has a sentence as its name.
    package var troubles: [BrokerTrouble] {
        var found = losses.prefix(Self.troubleLimit).map { loss in
            let more = loss.objectCount > 1 ? ", and \(loss.objectCount - 1) more" : ""
            return BrokerTrouble(
                .archiveLoss,
                "the archive of \(loss.partition) cannot be read in full: \(loss.sentence)\(more); "
                    + "run apus archive verify --topic \(loss.partition.topic)")
        }
        if let wrong = shown.wrongBucket.withLock({ $0 }) {
            found.append(BrokerTrouble(.archiveLoss, wrong))
        }
        if let (sentence, milliseconds) = bucket.readFailure {
            found.append(BrokerTrouble(.archiveReadsFail, sentence, milliseconds / 1000))
        }
        return found
    }

    /// Calls `answer` once, from any thread, unless the broker stops.
    package func verify(
        _ request: VerifyArchiveRequest,
        _ answer: @escaping @Sendable (VerifyArchiveResponse) -> Void
    ) {
        bucket.scope.execute { [partitions] in partitions.value.verify(request, answer) }
    }

    /// The metrics show these from now on.
    package func use(catalogs: @escaping @Sendable () -> Catalogs) {
        shown.catalogs.withLock { $0 = catalogs }
    }

    /// Damage that holds up an upload is repaired from now on.
    package func use(_ damage: DamageWatch) {
        let suspect: @Sendable (Partition, Offset) -> Void = { damage.suspect($0, at: $1) }
        bucket.damage.withLock { $0 = suspect }
    }

    func update(_ changed: [Partition], removed: [TopicPartition] = []) {
        bucket.scope.execute { [partitions] in partitions.value.update(changed, removed: removed) }
    }

    /// Has retention and eviction applied to every tiered partition.
    ///
    /// - Parameter now: nil while the clock has not been compared with those of other brokers.
    func keepHouse(now: ClusterTime) {
        bucket.scope.execute { [partitions] in partitions.value.keepHouse(now: now) }
    }

    func stop() {
        bucket.damage.withLock { $0 = nil }
        bucket.suspicion.withLock { $0 = nil }
        shown.catalogs.withLock { $0 = nil }
        bucket.scope.execute { [partitions] in partitions.value.stop() }
    }
}
