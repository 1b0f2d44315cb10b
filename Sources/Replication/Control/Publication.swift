internal import ApusLogEngine
package import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
package import ApusSettings
internal import Synchronization

/// Makes every change to the set of partitions, and tells the coordinators of it.
///
/// Changes wait for partitions' locks, so they run on the publication lane. Its one thread orders them: the metadata
/// feed calls `publish` there, and the control loop submits retries and the last step of moves. File work on more than
/// a few logs runs on the maintenance lane, one batch at a time, and returns here for its place in the view.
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
    /// The batch that the maintenance lane had no room for.
    private let refused = Guarded<PartitionSet.LogWork?>(nil)
    /// What the running batch has done, until the publication lane takes it.
    private let outcome = Guarded<PartitionSet.Outcome?>(nil)

    /// That of the control loop.
    var scope: Scope { partitions.control.scope }
    var context: PartitionContext { partitions.context }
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

    /// Whether every log that the published metadata asks for has been opened or deleted, or has failed.
    package var isSettled: Bool { partitions.backlog.withLock { $0.isIdle } }

    /// Calls `body` once, when that holds for what has been published so far, or when the broker stops. From any thread.
    package func whenSettled(_ body: @escaping @Sendable () -> Void) {
        if !partitions.backlog.withLock({ $0.wait(body) }) { body() }
    }

    /// Runs `job` in its turn among the file work, unless the broker stops first. Returns false if the lane is full.
    func submit(_ job: @escaping PartitionSet.Replacement) -> Bool {
        world.background.submit(to: .publication) { [self] in
            change {
                partitions.backlog.withLock { $0.replace(job) }
                return false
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
                change {
                    if scope.isOpen { partitions.retry() }
                    return false
                }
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
        let hadBacklog = !isSettled
        if body() { observer.replicasChanged() }
        if let done = outcome.withLock({ $0.take() }) { complete(done) }
        if !hadBacklog, partitions.hasLittleWork {
            while let work = partitions.startBatch() { complete(work()) }
        }
        startInBackground()
        let lacksRoom = partitions.view.now.replicas.problems.values.contains {
            if case .log(.io(let error)) = $0 { error.isShortage } else { false }
        }
        guard lacksRoom || partitions.awaitsRefill else { return }
        // A partition whose leader has no log is offline, so it does not wait for housekeeping.
        scope.execute { [self] in retryLater() }
    }

    private func complete(_ done: PartitionSet.Outcome) {
        if partitions.complete(done) { observer.replicasChanged() }
        partitions.finishBatch()
    }

    /// Starts the next batch, unless one is running. Each retry gets here too.
    private func startInBackground() {
        let earlier = refused.withLock { $0.take() }
        if earlier == nil, !scope.isOpen {
            // The next start does the rest.
            let (before, waiters) = partitions.backlog.withLock { backlog in
                (backlog, backlog.isRunning ? [] : backlog.abandon())
            }
            // A partition takes its own lock when it is released for the last time.
            withExtendedLifetime(before) {}
            for waiter in waiters { waiter() }
            return
        }
        guard let work = earlier ?? partitions.startBatch() else { return }
        let isTaken = world.background.submit(to: .maintenance) { [self] in
            let done = work()
            outcome.withLock { $0 = done }
            let isTaken = world.background.submit(to: .publication) { [self] in change { false } }
            if !isTaken { scope.execute { [self] in retryLater() } }
        }
        if isTaken { return }
        refused.withLock { $0 = work }
        scope.execute { [self] in retryLater() }
    }
}
