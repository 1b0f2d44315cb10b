package import ApusPrimitives

/// Tells the cluster's time to all parts of a broker. `ClusterClock` supplies the readings. Without any
/// other broker it tells this machine's time, and doubts its jumps. Callable from any thread.
package final class KnownClocks: Sendable {
    let readings = Guarded(ClockReadings())

    package init() {}

    package func time(by clock: any Clock) -> ClusterTime {
        time(own: clock.wall(), at: clock.monotonic())
    }

    package func time(own: Timestamp, at now: MonotonicTime) -> ClusterTime {
        readings.withLock {
            $0.read(own: own, at: now)
            return $0.time(own: own, at: now)
        }
    }
}
