internal import ApusLogEngine
package import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
package import ApusSettings
internal import Synchronization

/// Makes every change to the set of partitions, and tells the coordinators of it.
///
/// Changes wait for disks and for partitions' locks, so they run on the publication lane. Its one thread orders
/// them: the metadata feed calls `publish` there, and the control loop submits retries and the last step of moves.
package final class Publication: Sendable {
    private final class Retries {
        let alarm: Alarm
        /// At most one is, so that a lane that hangs does not fill up.
        var isQueued = false

        init(in scope: Scope) { alarm = Alarm(in: scope) }
    }

    /// Delay before creating a log again after the disk was full.
    private static let retryMilliseconds: Int64 = 3000

    private let partitions: PartitionSet
    private let observer: any LeadershipObserver
    private let useSettings: @Sendable (BrokerConfiguration) -> Void
    private let retries: LoopBound<Retries>
    private let isChanging = Atomic(false)

    /// That of the control loop.
    var scope: Scope { partitions.control.scope }
    var archives: ArchiveService? { partitions.archives }
    private var world: World { partitions.storage.world }

    /// - Parameter useSettings: gets the broker's settings when some have been changed at run time.
    package init(
        partitions: PartitionSet, observer: any LeadershipObserver,
        useSettings: @escaping @Sendable (BrokerConfiguration) -> Void
    ) {
        self.partitions = partitions
        self.observer = observer
        self.useSettings = useSettings
        let scope = partitions.control.scope
        retries = LoopBound(Retries(in: scope), on: scope.loop)
        partitions.whenRefillIsDue { [weak self] in self?.retry() }
    }

    /// When it returns, requests see the image. On the publication lane.
    ///
    /// - Parameter changes: how `image` differs from the one before.
    package func publish(_ image: MetadataImage, _ changes: MetadataChanges) {
        let before = partitions.view.now.settings
        change {
            #if APUS_SABOTAGE
            if isSabotaged("lateTopicForShard") {
                partitions.apply(image, changes)
                observer.metadataWillChange(to: image)
                return true
            }
            #endif
            observer.metadataWillChange(to: image)
            partitions.apply(image, changes)
            return true
        }
        if !changes.hasBrokerSettings { return }
        let settings = partitions.view.now.settings
        let unused = ConfigurationRules.warnings(aboutFileOnlySettingsOf: settings, after: before)
        for line in settings.warnings(after: before) + unused { world.log(.warn, line) }
        useSettings(settings)
    }

    /// Runs `job` on the lane, where it may call `PartitionSet.replaceLog`. Returns false if the lane is full.
    func submit(_ job: @escaping @Sendable (PartitionSet) -> Void) -> Bool {
        world.background.submit(to: .publication) { [self] in
            change {
                job(partitions)
                return true
            }
        }
    }

    /// Soon tries again to open the logs that could not be opened, and recreates damaged ones. From any thread.
    func retry() {
        scope.execute { [self] in
            let retries = retries.value
            // The queued one may have failed already.
            if retries.isQueued { return retryLater() }
            let job: @Sendable () -> Void = { [self] in
                if scope.isOpen { change { partitions.retry() } }
            }
            retries.isQueued = scope.submit(to: .publication, of: world.background, job) { _ in
                retries.isQueued = false
            }
            if !retries.isQueued { retryLater() }
        }
    }

    /// On the control loop.
    private func retryLater() {
        let time = scope.loop.now.adding(milliseconds: Self.retryMilliseconds)
        retries.value.alarm.set(noLaterThan: time) { [self] in retry() }
    }

    /// - Parameter body: returns whether anything has changed.
    private func change(_ body: () -> Bool) {
        let overlaps = isChanging.exchange(true, ordering: .acquiring)
        precondition(!overlaps, "the partitions were changed off the publication lane")
        defer { isChanging.store(false, ordering: .releasing) }
        if body() { observer.replicasChanged() }
        let lacksRoom = partitions.view.now.replicas.problems.values.contains {
            if case .log(.io(let error)) = $0 { error.isShortage } else { false }
        }
        guard lacksRoom || partitions.awaitsRefill else { return }
        // A partition whose leader has no log is offline, so it does not wait for housekeeping.
        scope.execute { [self] in retryLater() }
    }
}
