package import ApusNetworking
internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// Wakes the storage's housekeeping at a steady interval, on a background thread, one run at a
/// time, and has what could not be opened tried again.
package final class Housekeeping: Sendable {
    private let storage: Storage
    private let view: CurrentView
    private let loop: any EventLoop
    private let intervalMilliseconds: Int64
    private let publication: Publication
    private let clock: ClusterClock
    private let allOffline: @Sendable () -> Void
    private let isStopped = Atomic<Bool>(false)
    private let isRetryDue = Atomic<Bool>(false)
    /// Delay before making a log again after the disk was full.
    private static let retryMilliseconds: Int64 = 3000

    /// - Parameter allOffline: called when no log directory can be used any more.
    package init(
        storage: Storage, view: CurrentView, loop: any EventLoop, intervalMilliseconds: Int64,
        publication: Publication, clock: ClusterClock, allOffline: @escaping @Sendable () -> Void
    ) {
        self.storage = storage
        self.view = view
        self.loop = loop
        self.intervalMilliseconds = intervalMilliseconds
        self.publication = publication
        self.clock = clock
        self.allOffline = allOffline
    }

    /// - Parameter highWatermarkInterval: milliseconds between two checkpoints of the high watermarks, where
    ///   a restart goes back to them; nil without replicas elsewhere.
    package func start(highWatermarkInterval: Int64?) {
        loop.execute { [self] in
            repeatWork(every: intervalMilliseconds) { [self] in keepHouse() }
            guard let highWatermarkInterval else { return }
            repeatWork(every: highWatermarkInterval) { [storage] in
                // `keepHouse` writes the same file, and says why it cannot.
                for directory in storage.directories { try? directory.writeHighWatermarks() }
            }
        }
        publication.whenRoomLacks { [weak self] in self?.retrySoon() }
    }

    package func stop() { isStopped.store(true, ordering: .relaxed) }

    /// A partition whose leader has no log is offline, so it does not wait for the interval.
    private func retrySoon() {
        if isRetryDue.exchange(true, ordering: .relaxed) { return }
        loop.execute { [self] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.retryMilliseconds)) { [self] in
                isRetryDue.store(false, ordering: .relaxed)
                if isStopped.load(ordering: .relaxed) { return }
                _ = storage.world.background.submit(to: .maintenance) { [self] in
                    if !isStopped.load(ordering: .relaxed) { publication.retry() }
                }
            }
        }
    }

    private func keepHouse() {
        for partition in view.now.replicas.partitions.values.joined() { partition?.leadUnasked() }
        storage.keepHouse(now: clock.now(), view.now)
        clock.compare()
        publication.retry()
        if storage.isAllOffline(view.now.settings) { allOffline() }
    }

    /// Does `work` in the background, each time so long after it was last done. On the loop.
    private func repeatWork(every milliseconds: Int64, _ work: @escaping @Sendable () -> Void) {
        if isStopped.load(ordering: .relaxed) { return }
        _ = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) { [self] in
            let accepted = storage.world.background.submit(to: .maintenance) { [self] in
                if isStopped.load(ordering: .relaxed) { return }
                work()
                loop.execute { [self] in repeatWork(every: milliseconds, work) }
            }
            if !accepted { repeatWork(every: milliseconds, work) }
        }
    }
}
