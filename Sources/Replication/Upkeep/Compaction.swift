internal import ApusLogEngine
internal import ApusMetadata
package import ApusNetworking
internal import ApusPrimitives
package import ApusSettings
internal import Synchronization

/// Looks for logs to compact at a steady interval, and cleans them in the background, one after
/// another, until none is due.
///
/// States: *waiting*, with a timer and nothing else: no thread, no memory; *working*, until the last job
/// of the interval ends; *stopped*, for good. The next interval begins when the work of the last one is
/// done. New settings count from the next interval on, and begin a new one where it is waiting.
package final class Compaction: Sendable {
    private struct State {
        var configuration: CleanerConfiguration
        /// Set while it waits.
        var timer: TimerToken?
        weak var moves: ReplicaMoves?
    }

    private let storage: Storage
    private let view: CurrentView
    private let loop: any EventLoop
    private let state: Guarded<State>
    private let stopping = StopFlag()
    /// Jobs of this interval that have not come to their end.
    private let running = Atomic<Int>(0)

    package init(
        storage: Storage, view: CurrentView, loop: any EventLoop,
        configuration: CleanerConfiguration
    ) {
        self.storage = storage
        self.view = view
        self.loop = loop
        state = Guarded(State(configuration: configuration))
    }

    package func start(beside moves: ReplicaMoves) {
        let isEnabled = state.withLock { state in
            state.moves = moves
            return state.configuration.isEnabled
        }
        if isEnabled { loop.execute { [self] in scheduleNext() } }
    }

    /// Takes over settings that changed.
    package func use(_ configuration: CleanerConfiguration) {
        let isNew = state.withLock { state in
            defer { state.configuration = configuration }
            return state.configuration != configuration
        }
        if !isNew { return }
        loop.execute { [self] in
            guard let timer = state.withLock({ $0.timer.take() }) else { return }
            loop.cancel(timer)
            scheduleNext()
        }
    }

    /// Rounds under way end at their next look, with what they have not finished thrown away.
    package func stop() { stopping.set() }

    private func scheduleNext() {
        if stopping.isSet { return }
        let wait = state.withLock { $0.configuration.backoffMilliseconds }
        let timer = loop.schedule(at: loop.now.adding(milliseconds: wait)) { [self] in clean() }
        state.withLock { $0.timer = timer }
    }

    private func clean() {
        let configuration = state.withLock { state in
            state.timer = nil
            return state.configuration
        }
        let resources = CleaningResources(configuration, stopping) { [self] in
            hasLaggingReplica($0)
        }
        // Starts at 1, so that the count cannot reach 0 before every job is submitted. Whoever brings
        // it to 0 schedules the next interval.
        running.store(1, ordering: .relaxed)
        for _ in 0..<configuration.threads {
            running.add(1, ordering: .relaxed)
            let accepted = storage.world.background.submit(to: .cleaning) { [self] in
                storage.compact(resources, by: view.clocks)
                endJob()
            }
            if !accepted { endJob() }
        }
        endJob()
    }

    /// A copy for another log directory counts as one.
    private func hasLaggingReplica(_ id: TopicPartition) -> Bool {
        guard let partition = view.now.image.partition(id) else { return true }
        let moves = state.withLock { $0.moves }
        return partition.isr.count < partition.replicas.count || moves?.isMoving(id) == true
    }

    private func endJob() {
        if running.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 {
            loop.execute { [self] in scheduleNext() }
        }
    }
}

extension CleaningResources {
    fileprivate init(
        _ configuration: CleanerConfiguration, _ stopping: StopFlag,
        hasLaggingReplica: @escaping @Sendable (TopicPartition) -> Bool
    ) {
        self.init()
        mapBytes = configuration.mapBytes
        mapLoadFactor = configuration.mapLoadFactor
        bufferBytes = configuration.bufferBytes
        throttle = CleaningThrottle(bytesPerSecond: configuration.bytesPerSecond)
        isCancelled = { stopping.isSet }
        self.hasLaggingReplica = hasLaggingReplica
    }
}

/// Says once, to all who ask, that it is time to stop.
private final class StopFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    var isSet: Bool { flag.load(ordering: .relaxed) }
    func set() { flag.store(true, ordering: .relaxed) }
}
