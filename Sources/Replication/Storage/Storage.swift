package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
internal import Synchronization

/// The broker's log directories. Whose logs they hold: `Storage+Replicas.swift`; which of them has
/// the metadata: `Storage+Metadata.swift`.
///
/// Callable from any thread; the directories guard themselves.
package final class Storage: Sendable {
    package let world: World
    package let clusterID: String
    package let directories: [LogDirectory]
    /// The id of each directory, in the same order.
    package let directoryIDs: [UUID128]
    /// Paths of directories that were empty and that this start has made ready.
    package let newDirectories: [String]
    /// Paths of `log.dirs` that could not be used at the start; none of `directories`.
    package let unusableDirectories: [String]
    /// This life of the broker.
    package let incarnation: UUID128
    private let isLossNoted = Atomic(false)
    private let withheld = Guarded<[TopicID: Set<PartitionIndex>]>([:])
    /// Of each directory, in the same order.
    let syncedLogs: [SyncedLogs]
    let epochNotes: [EpochNotes]

    package init(
        world: World, clusterID: String, directories: [LogDirectory], directoryIDs: [UUID128],
        newDirectories: [String], unusableDirectories: [String]
    ) {
        precondition(directories.count == directoryIDs.count, "one id a directory")
        self.world = world
        self.clusterID = clusterID
        self.directories = directories
        self.directoryIDs = directoryIDs
        self.newDirectories = newDirectories
        self.unusableDirectories = unusableDirectories
        let incarnation = UUID128.random(world.random)
        self.incarnation = incarnation
        syncedLogs = directories.map { SyncedLogs(of: $0, incarnation: incarnation) }
        epochNotes = directories.map { EpochNotes(of: $0) }
        for directory in directories { directory.begin(incarnation) }
    }

    /// From now on no log is made for these replicas: their records may be in a missing directory.
    package func withhold(_ replicas: [TopicID: Set<PartitionIndex>]) {
        withheld.withLock { $0 = replicas }
    }

    /// Whether replicas were in a directory that was missing at the start.
    package var missesDirectory: Bool { withheld.withLock { !$0.isEmpty } }

    package func isWithheld(_ partition: PartitionIndex, of topicID: TopicID) -> Bool {
        withheld.withLock { $0[topicID]?.contains(partition) ?? false }
    }

    /// A replica lacks records that it had, so no earlier life of the broker counts as having all. That holds
    /// for the next start too, should this one end before it is registered.
    package func noteLoss() {
        isLossNoted.store(true, ordering: .relaxed)
        for directory in directories { directory.beginAfterLoss(incarnation) }
    }

    package var hasLoss: Bool { isLossNoted.load(ordering: .relaxed) }

    /// The replicas whose logs have gaps or cannot be opened. Takes no log's lock.
    var incompleteReplicas: Set<TopicPartition> {
        Set(directories.flatMap { $0.losses.filter(\.value.needsRefill).keys })
    }

    /// Those that failed while they were in use.
    package var offlineDirectoryIDs: [UUID128] {
        zip(directories, directoryIDs).filter { $0.0.isOffline }.map(\.1)
    }

    /// The life of the broker that closed all directories cleanly; none where one of them was not, or has no say.
    package var lastBrokerEpoch: BrokerEpoch {
        let epochs = Set(directories.map(\.report.brokerEpoch))
        guard unusableDirectories.isEmpty, !hasLoss, epochs.count == 1, let epoch = epochs.first,
            directories.allSatisfy({ $0.intactIncarnations.contains(epoch, incarnation) })
        else { return .none }
        return epoch
    }

    /// Whether the broker still has all that it had written when that life of it ended.
    ///
    /// - Parameter lives: what a log directory says of that.
    package func hasAll(of life: BrokerImage) -> Bool {
        unusableDirectories.isEmpty
            && directories.allSatisfy {
                $0.intactIncarnations.contains(life.epoch, life.incarnationID)
            }
    }

    /// How many of `log.dirs` are out of use.
    package var offlineCount: Int {
        unusableDirectories.count + directories.count(where: \.isOffline)
    }

    /// Retention, rolling by time, flushing by time, removal of what is marked for it, checkpoints.
    /// Blocks; for a background thread.
    ///
    /// Only a partition's leader deletes records for their age; followers go by its log start offset.
    func keepHouse(now: ClusterTime, _ view: ClusterView) {
        func led(_ id: TopicPartition) -> Partition? {
            try? view.partition(id.topic, id.partition.rawValue)
        }
        acceptSoleLosses(view.image)
        for logs in syncedLogs { logs.store() }
        for notes in epochNotes { notes.tidy() }
        for directory in directories where !directory.isOffline {
            let trimmed = directory.housekeeping(now: now) { led($0) != nil }
            // The followers of an idle partition would not ask for its new start.
            for id in trimmed { led(id)?.wakeAll() }
            // Housekeeping may have been the first to open a shortened log, and the checkpoints forget that loss.
            for id in directory.losses.keys.sorted() { led(id)?.advanceIdleHighWatermark() }
            // With other brokers `WorkWatch` does this, because it decides when replicas rejoin.
            if directory.isFull, view.image.brokers.count <= 1, !directory.refusesWrites {
                directory.checkRoom()
            }
            do throws(LogError) {
                try directory.writeCheckpoints()
            } catch {
                world.log(.error, "cannot write the checkpoints of \(directory.path): \(error)")
            }
        }
    }

    /// A loss that no other replica can make up for is reported until the broker stops, and not again.
    package func acceptSoleLosses(_ image: MetadataImage) {
        for directory in directories {
            for id in directory.losses.keys.sorted() where image.partition(id)?.replicas.count == 1
            {
                directory.log(id)?.forgetGaps()
            }
        }
    }

    /// Cleans compacted logs until none is due, each directory in its turn. Blocks; for a
    /// background thread.
    package func compact(_ resources: CleaningResources, by clocks: KnownClocks) {
        var cleaned = true
        while cleaned, !resources.isCancelled() {
            cleaned = false
            for directory in directories where !directory.isOffline {
                let now = clocks.time(by: world.clock)
                if directory.cleanFilthiest(now: now, resources) != nil { cleaned = true }
            }
        }
    }

    /// Flushes everything and marks the directories as cleanly closed. Returns false where one
    /// could not be.
    ///
    /// - Parameters:
    ///   - brokerEpoch: for the next registration (KIP-966).
    ///   - keepsLosses: the controller may not have learned of what this start has found missing.
    package func close(brokerEpoch: BrokerEpoch = .none, keepsLosses: Bool = false) -> Bool {
        for notes in epochNotes { notes.tidy() }
        var isClean = true
        for directory in directories {
            do throws(LogError) {
                try directory.close(brokerEpoch: brokerEpoch, keepsLosses: keepsLosses)
            } catch {
                world.log(.error, "cannot close \(directory.path): \(error)")
                isClean = false
            }
        }
        return isClean
    }
}
