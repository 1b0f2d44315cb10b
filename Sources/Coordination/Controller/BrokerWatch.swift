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
/// brokers of the metadata; connections. Effect: `gone` is called once for each registration of a broker, unless it is
/// reached again.
///
/// Used on the network's first loop only.
final class BrokerWatch {
    /// One registration of a broker.
    private final class Watched {
        let id: BrokerID
        let epoch: BrokerEpoch
        let endpoint: Endpoint
        /// Ends when the broker is fenced or registers again.
        let scope: Scope
        var connection: (any Connection)?
        /// When the last connection was opened; nil if the broker was never reached.
        var connected: MonotonicTime?
        /// Grows with each connection that ends within a second, or is refused before the first one.
        var backoff = Backoff(shortDelay...longDelay)
        var refusals = 0

        init(_ broker: BrokerImage, at endpoint: Endpoint, on loop: any EventLoop) {
            (id, epoch, self.endpoint) = (broker.id, broker.epoch, endpoint)
            scope = Scope(on: loop)
        }
    }

    /// Milliseconds before a refusal is confirmed, and the most between any two attempts.
    private static let (shortDelay, longDelay): (Int64, Int64) = (100, 2000)
    private static let refusalsOfGone = 2

    private let network: any Network
    private let loop: any EventLoop
    /// The broker in this process.
    private let own: BrokerID?
    private let gone: (BrokerID, BrokerEpoch) -> Void
    private var watched: [BrokerID: Watched] = [:]

    /// In an order that does not change from run to run.
    private var inOrder: [Watched] { watched.values.sorted { $0.id < $1.id } }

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
        inOrder.filter { $0.refusals >= Self.refusalsOfGone }.map { ($0.id, $0.epoch) }
    }

    /// Follows a change of the brokers in the metadata.
    func update(_ brokers: SharedMap<BrokerID, BrokerImage>) {
        for one in inOrder
        where brokers[one.id]?.epoch != one.epoch || brokers[one.id]?.isFenced != false {
            watched[one.id] = nil
            one.scope.end()
            one.connection.take()?.close("broker \(one.id) is not watched any more")
        }
        for broker in brokers.values where broker.id != own && !broker.isFenced {
            guard watched[broker.id] == nil, let address = broker.endpoints.first else { continue }
            let endpoint = Endpoint(host: address.host, port: address.port)
            let one = Watched(broker, at: endpoint, on: loop)
            watched[broker.id] = one
            connect(to: one)
        }
    }

    private func connect(to one: Watched) {
        let opened = one.scope.callback { [loop] (connection: any Connection) in
            if one.connected == nil { one.backoff.reset() }
            (one.connection, one.connected, one.refusals) = (connection, loop.now, 0)
        } late: {
            $0.close("broker \(one.id) is not watched any more")
        }
        let closed = one.scope.signal { [weak self] in self?.lost(one) }
        var options = ConnectionOptions()
        options.unacknowledgedSeconds = ConnectionOptions.nodeSilenceSeconds
        network.connect(
            to: one.endpoint, on: loop, options: options,
            timeoutMilliseconds: Self.longDelay,
            makeHandler: { connection in
                opened(connection)
                return WatchedConnection(closed)
            },
            failed: one.scope.callback { [self] in failed(one, $0) })
    }

    private func connect(to one: Watched, after delay: Int64) {
        one.scope.schedule(after: delay) { [self] in connect(to: one) }
    }

    private func lost(_ one: Watched) {
        one.connection = nil
        // The broker may be at its limit of connections, and close each at once.
        if let connected = one.connected, loop.now < connected.adding(milliseconds: 1000) {
            return connect(to: one, after: one.backoff.next())
        }
        one.backoff.reset()
        connect(to: one)
    }

    private func failed(_ one: Watched, _ error: NetworkError) {
        guard case .refused = error else { return connect(to: one, after: Self.longDelay) }
        // A broker listens only once it is unfenced. Until it is reached, its death costs a whole session.
        if one.connected == nil { return connect(to: one, after: one.backoff.next()) }
        one.refusals += 1
        if one.refusals == Self.refusalsOfGone { gone(one.id, one.epoch) }
        connect(
            to: one, after: one.refusals < Self.refusalsOfGone ? Self.shortDelay : Self.longDelay)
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
