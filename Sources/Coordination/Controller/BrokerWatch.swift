internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// Finds out that a broker's process has ended, long before its session does.
///
/// Each broker that is not fenced has a connection that says nothing. When it ends, the address is tried
/// again. If nobody listens there, twice, the process is gone: a machine whose process lives does not
/// refuse. Silence, any other error and an address that was never reached prove nothing, and are left to
/// the broker's session.
///
/// States of a broker: *unreached*, *connected*, *lost* (its connection ended), *gone*. Inputs: the
/// brokers of the metadata; connections. Effect: `gone` is called once for a life of a broker, unless it is
/// reached again.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only.
final class BrokerWatch: @unchecked Sendable {
    private struct Watched {
        let epoch: BrokerEpoch
        let endpoint: Endpoint
        var connection: (any Connection)?
        var wasReached = false
        var connected: MonotonicTime?
        /// Consecutive connections that ended within a second, or were refused before the first one.
        var shortOnes = 0
        var refusals = 0
    }

    /// Between two attempts to reach a broker whose connection has ended, and any other, in milliseconds.
    private static let (pause, longPause): (Int64, Int64) = (100, 2000)
    private static let refusalsOfGone = 2

    private let network: any Network
    private let loop: any EventLoop
    /// That of this process.
    private let own: BrokerID?
    private let gone: (BrokerID, BrokerEpoch) -> Void
    private var watched: [BrokerID: Watched] = [:]

    /// - Parameter gone: called on the network's first loop.
    init(
        network: any Network, own: BrokerID?, gone: @escaping (BrokerID, BrokerEpoch) -> Void
    ) {
        self.network = network
        loop = network.loops[0]
        self.own = own
        self.gone = gone
    }

    /// Brokers whose processes have ended, as far as is known.
    var allGone: [(BrokerID, BrokerEpoch)] {
        watched.filter { $0.value.refusals >= Self.refusalsOfGone }.map {
            ($0.key, $0.value.epoch)
        }.sorted { $0.0 < $1.0 }
    }

    /// The metadata has other brokers. From any thread.
    func update(_ brokers: SharedMap<BrokerID, BrokerImage>) {
        loop.execute { [self] in
            // In an order that does not change from run to run.
            for (id, one) in watched.sorted(by: { $0.key < $1.key })
            where brokers[id]?.epoch != one.epoch || brokers[id]?.isFenced != false {
                watched[id] = nil
                one.connection?.close("broker \(id) is not watched any more")
            }
            for broker in brokers.values where broker.id != own && !broker.isFenced {
                let id = broker.id
                guard watched[id] == nil, let address = broker.endpoints.first else { continue }
                let endpoint = Endpoint(host: address.host, port: address.port)
                watched[id] = Watched(epoch: broker.epoch, endpoint: endpoint)
                connect(id, broker.epoch)
            }
        }
    }

    private func connect(_ id: BrokerID, _ epoch: BrokerEpoch) {
        guard let one = watched[id], one.epoch == epoch, one.connection == nil else { return }
        network.connect(
            to: one.endpoint, on: loop, options: ConnectionOptions(),
            timeoutMilliseconds: Self.longPause,
            makeHandler: { [self] connection in
                if watched[id]?.epoch == epoch {
                    watched[id]?.connection = connection
                    if watched[id]?.wasReached == false { watched[id]?.shortOnes = 0 }
                    watched[id]?.wasReached = true
                    watched[id]?.connected = loop.now
                    watched[id]?.refusals = 0
                } else {
                    loop.execute { connection.close("broker \(id) is not watched any more") }
                }
                return WatchedConnection { [weak self] in self?.lost(id, epoch) }
            },
            failed: { [self] in failed($0, id, epoch) })
    }

    private func lost(_ id: BrokerID, _ epoch: BrokerEpoch) {
        guard let one = watched[id], one.epoch == epoch else { return }
        watched[id]?.connection = nil
        guard let connected = one.connected, loop.now < connected.adding(milliseconds: 1000) else {
            watched[id]?.shortOnes = 0
            return connect(id, epoch)
        }
        // The broker may have a limit of connections, and end each at once.
        watched[id]?.shortOnes += 1
        let pause = Self.pause << Int64(min(one.shortOnes, 10))
        connect(id, epoch, after: min(pause, Self.longPause))
    }

    private func connect(_ id: BrokerID, _ epoch: BrokerEpoch, after pause: Int64) {
        _ = loop.schedule(at: loop.now.adding(milliseconds: pause)) { [weak self] in
            self?.connect(id, epoch)
        }
    }

    private func failed(_ error: NetworkError, _ id: BrokerID, _ epoch: BrokerEpoch) {
        guard let one = watched[id], one.epoch == epoch else { return }
        var pause = Self.longPause
        if case .refused = error, one.wasReached {
            watched[id]?.refusals += 1
            if one.refusals + 1 < Self.refusalsOfGone { pause = Self.pause }
            if one.refusals + 1 == Self.refusalsOfGone { gone(id, epoch) }
        } else if case .refused = error {
            // A broker listens only once it is unfenced. Until it is reached, its death costs a whole session.
            watched[id]?.shortOnes += 1
            pause = min(Self.pause << Int64(min(one.shortOnes, 10)), Self.longPause)
        }
        connect(id, epoch, after: pause)
    }
}

private final class WatchedConnection: ConnectionHandler {
    private let ended: () -> Void

    init(_ ended: @escaping () -> Void) { self.ended = ended }

    func received(frame: Bytes, on connection: any Connection) {
        connection.close("it sent an unexpected response")
    }

    func closed(_: any Connection, reason: String) { ended() }
}
