package import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Looks at a steady interval for replicas that lag (`replica.lag.time.max.ms`).
package final class LagCheck: Sendable {
    private let partitions: PartitionSet
    private let loop: any EventLoop
    private let isStopped = Atomic<Bool>(false)

    package init(_ partitions: PartitionSet, loop: any EventLoop) {
        self.partitions = partitions
        self.loop = loop
    }

    package func start(every milliseconds: Int64) {
        loop.execute { [self] in scheduleNext(milliseconds) }
    }

    package func stop() { isStopped.store(true, ordering: .relaxed) }

    private func scheduleNext(_ milliseconds: Int64) {
        if isStopped.load(ordering: .relaxed) { return }
        _ = loop.schedule(at: loop.now.adding(milliseconds: max(milliseconds, 1))) { [self] in
            partitions.checkLag()
            scheduleNext(milliseconds)
        }
    }
}
