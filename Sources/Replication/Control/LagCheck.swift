package import ApusNetworking

/// Checks for lagging replicas at a steady interval (`replica.lag.time.max.ms`). It takes the lock of every
/// partition that this broker leads, so it runs on a client loop and not on the control loop.
package final class LagCheck: Sendable {
    private let partitions: PartitionSet
    private let scope: Scope

    package init(_ partitions: PartitionSet, loop: any EventLoop) {
        self.partitions = partitions
        scope = Scope(on: loop)
    }

    package func start(every milliseconds: Int64) {
        scope.execute { [self] in scheduleNext(after: max(milliseconds, 1)) }
    }

    package func stop() { scope.execute { [scope] in scope.end() } }

    private func scheduleNext(after milliseconds: Int64) {
        scope.schedule(after: milliseconds) { [self] in
            partitions.checkLag()
            scheduleNext(after: milliseconds)
        }
    }
}
