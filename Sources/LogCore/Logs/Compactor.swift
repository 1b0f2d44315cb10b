internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Compacts the tables of a store, in passes: one at a time, until it is stopped.
final class Compactor: Sendable {
    private let directory: LogDirectory
    private let clock: any Clock
    private let memoryBytes: Int
    private let stopped = Atomic<Bool>(false)
    /// Held by the pass under way.
    private let pass = Guarded((), rank: .compaction)

    /// - Parameter memoryBytes: for the keys of one log; see `LogStore.Options`.
    init(_ directory: LogDirectory, clock: any Clock, memoryBytes: Int) {
        self.directory = directory
        self.clock = clock
        self.memoryBytes = max(memoryBytes, 1 << 16)
    }

    var isStopped: Bool { stopped.load(ordering: .acquiring) }

    /// Compacts each log that is due, once, the filthiest first. Blocks for as long as that takes.
    ///
    /// A log that is written to without a pause is due again as soon as it is compacted. What is
    /// appended during a pass waits for the next one, so that each log has its turn and this returns.
    ///
    /// - Parameter time: decides what is old enough; nil for the present.
    func run(asOf time: Timestamp? = nil) {
        pass.withLock { _ in
            if isStopped { return }
            var resources = CleaningResources()
            resources.mapBytes = memoryBytes
            resources.isCancelled = { [self] in isStopped }
            let now = ClusterTime(soleClock: time ?? clock.wall())
            var ends: [TopicPartition: Offset] = [:]
            var finished: Set<TopicPartition> = []
            while let report = directory.cleanFilthiest(now: now, resources, except: finished) {
                let partition = report.partition
                let end = ends[partition] ?? currentEnd(of: partition)
                ends[partition] = end
                // With more keys than memory has room for, a log takes several rounds.
                if !report.isMapFull || report.end >= end { finished.insert(partition) }
            }
        }
    }

    private func currentEnd(of partition: TopicPartition) -> Offset {
        directory.log(partition).flatMap { try? $0.logEndOffset } ?? .zero
    }

    /// Runs `body` after the pass under way, and lets no other begin meanwhile.
    func whilePaused<Success: Sendable, Failure: Error>(
        _ body: () throws(Failure) -> Success
    ) throws(Failure) -> Success {
        try pass.withLock { (_) throws(Failure) in try body() }
    }

    /// Ends the pass under way, and lets no other begin.
    func cancel() { stopped.store(true, ordering: .releasing) }

    /// Likewise, and returns when neither a pass nor a `whilePaused` runs any more.
    func stop() {
        cancel()
        pass.withLock { _ in }
    }
}
