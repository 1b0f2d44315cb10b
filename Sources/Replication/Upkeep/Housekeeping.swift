internal import ApusLogEngine
package import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// Wakes the storage's housekeeping at a steady interval, on a background thread, one run at a
/// time, and has what could not be opened tried again.
package final class Housekeeping: Sendable {
    private let storage: Storage
    private let view: CurrentView
    private let scope: Scope
    private let intervalMilliseconds: Int64
    private let publication: Publication
    private let clock: ClusterClock
    private let allOffline: @Sendable () -> Void

    /// - Parameter allOffline: called when no log directory can be used any more.
    package init(
        storage: Storage, view: CurrentView, loop: any EventLoop, intervalMilliseconds: Int64,
        publication: Publication, clock: ClusterClock, allOffline: @escaping @Sendable () -> Void
    ) {
        self.storage = storage
        self.view = view
        scope = Scope(on: loop)
        self.intervalMilliseconds = intervalMilliseconds
        self.publication = publication
        self.clock = clock
        self.allOffline = allOffline
    }

    /// - Parameter highWatermarkInterval: milliseconds between two checkpoints of the high watermarks, where
    ///   a restart goes back to them; nil without replicas elsewhere.
    package func start(highWatermarkInterval: Int64?) {
        let heals = view.now.settings.layers.values.bool("internal.self.healing.enable")
        scope.execute { [self] in
            let files =
                heals
                ? FileWatch(storage: storage, context: publication.context, scope: scope) : nil
            files?.start()
            // The files are compared with the more frequent work, so that no thread wakes for them alone.
            repeatWork(every: intervalMilliseconds) { [self] in
                if highWatermarkInterval == nil { files?.compare(after: intervalMilliseconds) }
                keepHouse()
            }
            guard let highWatermarkInterval else { return }
            repeatWork(every: highWatermarkInterval) { [storage] in
                // `keepHouse` writes the same file, and says why it cannot.
                for directory in storage.directories { try? directory.writeHighWatermarks() }
                files?.compare(after: highWatermarkInterval)
            }
        }
    }

    package func stop() { scope.execute { [scope] in scope.end() } }

    private func keepHouse() {
        for partition in view.now.replicas.partitions.values.joined() {
            partition?.advanceIdleHighWatermark()
        }
        let now = view.clocks.time(by: storage.world.clock)
        storage.keepHouse(now: now, view.now)
        publication.archives?.keepHouse(now: now)
        clock.compare()
        publication.retry()
        if storage.isAllOffline(view.now.settings) { allOffline() }
    }

    /// Runs `work` in the background, each time this long after it last ended. On the loop.
    private func repeatWork(every milliseconds: Int64, _ work: @escaping @Sendable () -> Void) {
        scope.schedule(after: milliseconds) { [self] in
            let job: @Sendable () -> Void = { [scope] in if scope.isOpen { work() } }
            let isTaken = scope.submit(to: .maintenance, of: storage.world.background, job) {
                [self] _ in
                repeatWork(every: milliseconds, work)
            }
            if !isTaken { repeatWork(every: milliseconds, work) }
        }
    }
}
