package import ApusNetworking
package import ApusPrimitives
package import ApusReplication

/// Everything a broker counts while it runs. There is none unless somebody may ask for it.
package final class BrokerMeters: Sendable {
    private let loops: [any EventLoop]
    /// One for each loop, in their order.
    package let byLoop: [LoopMeters]
    /// Names of the listeners whose connections are counted.
    package let listeners: [String]
    package let traffic = TrafficTotals()
    package let damage = DamageMeter()
    package let clients: ClientLoads
    private let clock: any Clock
    private let lastIdle: Guarded<(time: MonotonicTime, busy: Int64, thousandths: Int64)>

    package init(listeners: [String], network: any Network, clock: any Clock) {
        self.listeners = listeners
        loops = network.loops
        self.clock = clock
        clients = ClientLoads(loops: network.loops, clock: clock)
        lastIdle = Guarded((clock.monotonic(), 0, 1000))
        byLoop = network.loops.map { _ in LoopMeters(listeners: listeners, clock: clock) }
    }

    /// The share of their time in which the loops waited, since an earlier call that is at least a second ago.
    package func idleThousandths() -> UInt64 {
        let (now, busy) = (
            clock.monotonic(), loops.reduce(0) { $0 + $1.busyNanoseconds } / Int64(loops.count)
        )
        return lastIdle.withLock { last in
            let elapsed = now.milliseconds(since: last.time)
            if elapsed >= 1000 { last = (now, busy, 1000 - (busy - last.busy) / 1000 / elapsed) }
            return UInt64(clamping: last.thousandths)
        }
    }
}
