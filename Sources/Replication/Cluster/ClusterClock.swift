package import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol

/// The time of day that retention goes by: this broker's, unless most of the clocks that it knows
/// are earlier. So one clock that runs ahead deletes no records.
///
/// `compare` asks a few other brokers for their clocks. Their readings are kept against the monotonic
/// clock, so they stay valid when this machine's time of day jumps, and when a broker goes away.
/// Kafka's brokers do not tell their time. Callable from any thread.
package final class ClusterClock: Sendable {
    private struct Reading {
        let wall: Timestamp
        let takenAt: MonotonicTime
    }

    private struct State {
        var readings: [BrokerID: Reading] = [:]
        /// Some request has ended, with or without a reading.
        var hasCompared = false
        var isOverruled = false
    }

    /// How many other brokers are asked.
    private static let peerLimit = 4
    private static let timeoutMilliseconds: Int64 = 5000
    /// A lead of up to this many milliseconds is ignored.
    private static let tolerance: Int64 = 60_000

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

    /// nil until the first comparison has ended, if there are brokers to compare with.
    package func now() -> Timestamp? {
        let (own, monotonic) = (world.clock.wall(), world.clock.monotonic())
        let (readings, hasCompared) = state.withLock { ($0.readings.values, $0.hasCompared) }
        if !hasCompared, !others.isEmpty { return nil }
        let theirs = readings.map {
            $0.wall.rawValue + monotonic.milliseconds(since: $0.takenAt)
        }
        // Of an even number, the earlier one in the middle: to delete late loses nothing.
        let median = (theirs + [own.rawValue]).sorted()[theirs.count / 2]
        let isAhead = own.rawValue - median > Self.tolerance
        let wasAhead = state.withLock { exchange(&$0.isOverruled, with: isAhead) }
        if isAhead, !wasAhead {
            world.log(
                .warn,
                "this broker's clock is \((own.rawValue - median) / 1000) s ahead of the other "
                    + "brokers'; retention uses their time until the clock is corrected")
        }
        return isAhead ? Timestamp(median) : own
    }

    /// Takes new readings. Does not wait for them.
    func compare() {
        let asked = others
        if asked.isEmpty { return }
        peers.giveUpFenced()
        peers.loop.execute { [self] in
            state.withLock { state in
                state.readings = state.readings.filter { asked.contains($0.key) }
            }
            for broker in asked { ask(broker) }
        }
    }

    private var others: [BrokerID] {
        let active = view.now.image.brokers.values.filter { $0.id != node && !$0.isFenced }
        return Array(active.map(\.id).sorted().prefix(Self.peerLimit))
    }

    private func ask(_ broker: BrokerID) {
        guard let link = peers.link(to: broker) else {
            return state.withLock { $0.hasCompared = true }
        }
        var request = ApiVersionsRequest.ofThisNode
        request.includeWallClock = true
        link.call(request, within: Self.timeoutMilliseconds) { [self] result in
            let wall = (try? result.get())?.wallClockMs ?? -1
            let reading = Reading(wall: Timestamp(wall), takenAt: world.clock.monotonic())
            state.withLock { state in
                state.hasCompared = true
                // The upper bound keeps the arithmetic from overflowing.
                if (0..<Int64.max / 2).contains(wall) { state.readings[broker] = reading }
            }
        }
    }
}
