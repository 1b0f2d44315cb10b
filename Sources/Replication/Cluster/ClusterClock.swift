package import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol

/// Asks a few other brokers for their clocks, and passes the readings to the view's `KnownClocks`.
///
/// It asks when those brokers change, at each housekeeping, and again after a failure while the time is
/// unconfirmed. `ClockReadings` decides what the readings mean. Callable from any thread.
package final class ClusterClock: Sendable {
    private struct State {
        var retries = Backoff(250...30_000)
        var isRetryDue = false
        var hasWarned = false
    }

    private static let timeoutMilliseconds: Int64 = 5000
    /// A clock that is off by more than this many milliseconds is logged.
    private static let warningLimit: Int64 = 60_000

    private let node: BrokerID
    private let view: CurrentView
    private let peers: PeerDirectory
    private let world: World
    private let state = Guarded(State())

    package init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World
    ) {
        node = configuration.nodeID
        self.view = view
        self.world = world
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: network.loops[0], clientID: "apus-clock-\(configuration.nodeID)")
    }

    /// After each new view, by one thread at a time.
    package func metadataChanged() {
        let others = view.now.image.brokers.values.filter { $0.id != node }
        let (active, now) = (others.filter { !$0.isFenced }.map(\.id), world.clock.monotonic())
        let hasChanged = view.clocks.readings.withLock {
            $0.brokersChanged(active: active, isAlone: others.isEmpty, at: now)
        }
        // A single node takes its first reading here, so that it notices any jump after its start.
        if hasChanged || others.isEmpty { compare() }
    }

    /// Takes new readings. Does not wait for them.
    func compare() {
        let asked = view.clocks.readings.withLock { $0.peers }
        if asked.isEmpty { return warnIfJumped() }
        peers.giveUpFenced()
        peers.loop.execute { [self] in for broker in asked { ask(broker) } }
    }

    private func ask(_ broker: BrokerID) {
        var request = ApiVersionsRequest.ofThisNode
        request.includeWallClock = true
        let asked = world.clock.monotonic()
        peers.link(to: broker)?.call(request, within: Self.timeoutMilliseconds) { [self] result in
            guard let response = try? result.get() else { return retryIfUnconfirmed() }
            let (own, now) = (world.clock.wall(), world.clock.monotonic())
            let median = view.clocks.readings.withLock { readings in
                readings.received(
                    Timestamp(response.wallClockMs), from: broker, asked: asked, at: now)
                return readings.median(own: own, at: now)
            }
            warnIfOff(lead: -median.upperBound, lag: median.lowerBound)
        }
    }

    private func retryIfUnconfirmed() {
        if view.clocks.time(by: world.clock).isConfirmed { return }
        let delay = state.withLock {
            exchange(&$0.isRetryDue, with: true) ? nil : $0.retries.next()
        }
        guard let delay else { return }
        _ = peers.loop.schedule(at: peers.loop.now.adding(milliseconds: delay)) { [self] in
            state.withLock { $0.isRetryDue = false }
            compare()
        }
    }

    private func warnIfJumped() {
        let own = world.clock.wall()
        let time = view.clocks.time(own: own, at: world.clock.monotonic())
        let lead = time.isConfirmed ? own.rawValue - time.earliest.rawValue : 0
        guard isNews(lead > Self.warningLimit) else { return }
        world.log(
            .warn,
            "this broker's clock seems to be \(lead / 1000) s ahead; if it is wrong, correct it within "
                + "\(min(lead, SteadyClock.longestDoubt) / 1000) s, after which retention and expiry may go by it"
        )
    }

    /// Whether the clock is off, and was not at the last call.
    private func isNews(_ isOff: Bool) -> Bool {
        !state.withLock { exchange(&$0.hasWarned, with: isOff) } && isOff
    }

    /// Only a clock that most others contradict is off.
    private func warnIfOff(lead: Int64, lag: Int64) {
        guard isNews(max(lead, lag) > Self.warningLimit) else { return }
        world.log(
            .warn,
            "this broker's clock is \(max(lead, lag) / 1000) s \(lead > lag ? "ahead of" : "behind") the other "
                + "brokers'; retention and expiry go by the earlier time until the clock is corrected"
        )
    }
}
