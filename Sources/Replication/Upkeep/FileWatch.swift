internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// Has the logs of a running broker notice files that were removed, truncated or put back by hand.
///
/// Inputs: `compare`, which housekeeping calls, and logs whose calls have met a missing file.
/// Effects: such logs adopt the changes. A gap or an interruption then takes the replica out of the in-sync set
/// (`Withdrawals`). An interrupted log is reopened as soon as nobody relies on the records that it may have lost.
///
/// One job runs at a time. There is no timer unless a log is under suspicion or interrupted.
final class FileWatch: Sendable {
    private final class State {
        let alarm: Alarm
        var isRunning = false
        /// A log has come under suspicion while the job ran.
        var isOwed = false
        /// When each interrupted replica was first seen.
        var interrupted: [TopicPartition: MonotonicTime] = [:]

        init(in scope: Scope) { alarm = Alarm(in: scope) }
    }

    /// Of each log directory.
    private static let filesPerSecond = 400
    /// Between two jobs, so that a client that retries does not keep a thread busy.
    private static let pauseMilliseconds: Int64 = 100
    /// Between two attempts to reopen a log. It is also the time for a leader's proposal to arrive, if that was about to
    /// add the replica to the in-sync set.
    private static let retryMilliseconds: Int64 = 1000

    private let storage: Storage
    private let view: CurrentView
    private let scope: Scope
    private let bound: LoopBound<State>

    init(storage: Storage, view: CurrentView, scope: Scope) {
        self.storage = storage
        self.view = view
        self.scope = scope
        bound = LoopBound(State(in: scope), on: scope.loop)
    }

    func start() {
        for directory in storage.directories {
            directory.onSuspicion { [weak self] in
                guard let self else { return }
                scope.execute { self.schedule(after: Self.pauseMilliseconds) }
            }
        }
    }

    /// Compares the next logs with their files. Blocks.
    ///
    /// - Parameter milliseconds: since the last call.
    func compare(after milliseconds: Int64) {
        let seconds = Int(min(max(milliseconds / 1000, 1), 60))
        for directory in storage.directories {
            directory.compareWithFiles(fileCount: seconds * Self.filesPerSecond)
            directory.resume(storage.incarnation)
        }
    }

    private func schedule(after milliseconds: Int64) {
        let state = bound.value
        if state.isRunning {
            state.isOwed = true
            return
        }
        state.alarm.set(noLaterThan: scope.loop.now.adding(milliseconds: milliseconds)) { [self] in
            run()
        }
    }

    private func run() {
        let (state, now) = (bound.value, scope.loop.now)
        let settled = Set(
            state.interrupted.filter { now.milliseconds(since: $1) >= Self.retryMilliseconds }.keys)
        let job: @Sendable () -> [TopicPartition] = { [self] in
            scope.isOpen ? adoptAndReopen(settled) : []
        }
        state.isRunning = scope.submit(to: .loading, of: storage.world.background, job) {
            [self] left in
            state.isRunning = false
            state.interrupted = Dictionary(left.map { ($0, state.interrupted[$0] ?? now) }) {
                first, _ in first
            }
            if exchange(&state.isOwed, with: false) { schedule(after: Self.pauseMilliseconds) }
            if !left.isEmpty { schedule(after: Self.retryMilliseconds) }
        }
        if !state.isRunning { schedule(after: Self.retryMilliseconds) }
    }

    /// Returns the replicas that are still interrupted. Blocks.
    ///
    /// - Parameter settled: replicas that have been interrupted for a while.
    private func adoptAndReopen(_ settled: Set<TopicPartition>) -> [TopicPartition] {
        var left: [TopicPartition] = []
        for directory in storage.directories where !directory.isOffline {
            directory.adoptFileChanges()
            for id in directory.losses.filter(\.value.isInterrupted).keys.sorted() {
                let now = view.now
                guard let log = directory.log(id), let topic = now.image.topic(log.topicID),
                    let partition = topic[id.partition]
                else { continue }
                let end = Self.lostEnd(
                    of: partition, on: now.settings.nodeID, isTiered: topic.archive != nil)
                if end != .refused { storage.withdrawSynced([id]) }
                // The log says why it cannot be used.
                try? log.reopen(
                    lostEnd: end == .refetched && !settled.contains(id) ? .refused : end)
                if log.loss?.isInterrupted == true { left.append(id) }
            }
            directory.resume(storage.incarnation)
        }
        return left
    }

    /// Whether a replica may go on without its newest records.
    static func lostEnd(of partition: PartitionImage, on node: BrokerID, isTiered: Bool)
        -> Log.LostEnd
    {
        // An archive may have the records, and only a start compares the log with it.
        if partition.replicas == [node] { return isTiered ? .refused : .skipped }
        return partition.canRefill(node) ? .refetched : .refused
    }
}
