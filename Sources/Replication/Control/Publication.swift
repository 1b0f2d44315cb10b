package import ApusMetadata
package import ApusPrimitives
package import ApusSettings
internal import LogCore
internal import Synchronization

/// Reconciles what the broker serves with the metadata: its partitions, then what some of them
/// coordinate, then what follows the broker's own settings. From any thread, one after another;
/// it does file work.
package final class Publication: Sendable {
    private let partitions: PartitionSet
    private let observer: any LeadershipObserver
    private let log: any LogSink
    private let useSettings: @Sendable (BrokerConfiguration) -> Void
    private let isPublishing = Mutex(())
    private let lackObserver = Mutex<@Sendable () -> Void>({})

    /// - Parameter useSettings: called with the broker's settings when some were changed while it
    ///   runs.
    package init(
        partitions: PartitionSet, observer: any LeadershipObserver, log: any LogSink,
        useSettings: @escaping @Sendable (BrokerConfiguration) -> Void
    ) {
        self.partitions = partitions
        self.observer = observer
        self.log = log
        self.useSettings = useSettings
    }

    /// - Parameter changes: how `image` differs from the one before.
    package func publish(_ image: MetadataImage, _ changes: MetadataChanges) {
        isPublishing.withLock { _ in
            let before = partitions.view.now.settings
            observer.metadataWillChange(to: image)
            partitions.apply(image, changes)
            observer.replicasChanged()
            reportLack()
            if !changes.hasBrokerSettings { return }
            let settings = partitions.view.now.settings
            let unused = ConfigurationRules.warnings(
                aboutFileOnlySettingsOf: settings, after: before)
            for line in settings.warnings(after: before) + unused { log(.warn, line) }
            useSettings(settings)
        }
    }

    /// As `PartitionSet.replaceLog`.
    func replaceLog(of partition: Partition, by next: () -> Log) {
        isPublishing.withLock { _ in
            partitions.replaceLog(of: partition, by: next)
            observer.replicasChanged()
        }
    }

    /// Calls `body` now and after each change, if a replica has no log for want of room.
    func whenRoomLacks(_ body: @escaping @Sendable () -> Void) {
        lackObserver.withLock { $0 = body }
        reportLack()
    }

    private func reportLack() {
        let lacksRoom = partitions.view.now.replicas.problems.values.contains {
            if case .log(.io(let error)) = $0 { error.isNoSpace } else { false }
        }
        if lacksRoom { lackObserver.withLock { $0 }() }
    }

    /// Tries again what could not be opened, as on a disk that was full.
    package func retry() {
        isPublishing.withLock { _ in
            if partitions.retry() { observer.replicasChanged() }
            reportLack()
        }
    }
}
