internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// The port of the controller listener of a node with `zookeeper.connect`, which others learn before it listens there.
///
/// It is the first that is free of: the port that follows from the settings, the one of the last start, and any. It
/// stays bound, and refuses connections, until `release`.
package final class QuorumPort: Sendable {
    /// In the metadata log's directory. With it, a cluster on arbitrary ports restarts without ZooKeeper.
    /// It also shows that a directory's cluster met at ZooKeeper.
    package static let fileName = "quorum-port"

    let number: UInt16
    private let home: String
    private let isNew: Bool
    private let holder: Guarded<(any Network)?>

    init(_ configuration: BrokerConfiguration, _ world: World, _ network: any Network)
        throws(StartError)
    {
        let listener = configuration.controllerListeners[0]
        home = configuration.metadataLogDirectory
        let text = try? world.files.readText("\(home)/\(Self.fileName)", limit: 64).trimmed
        let last = text.flatMap { UInt16($0) } ?? 0
        let usual = [listener.port, last].filter { $0 != 0 }
        let isGiven = listener.port != 0 && configuration.addresses.impliedListenerModel == nil
        do throws(NetworkError) {
            let own = try network.companion("port")
            do throws(NetworkError) {
                number = try Self.bind(
                    listener, firstOf: isGiven ? [listener.port] : usual + [0], own)
            } catch {
                own.shutdown(drainMilliseconds: 0)
                throw error
            }
            holder = Guarded(own)
        } catch {
            throw StartError(error)
        }
        isNew = number != last
        if listener.port != 0, number != listener.port {
            world.log(
                .warn, "port \(listener.port) is in use, so the controller listener takes \(number)"
            )
        }
    }

    private static func bind(
        _ listener: ListenerAddress, firstOf ports: [UInt16], _ network: any Network
    )
        throws(NetworkError) -> UInt16
    {
        do {
            let endpoint = Endpoint(host: listener.host, port: ports[0])
            return try network.bind(to: endpoint, name: listener.name, options: .init()).endpoint
                .port
        } catch {
            if ports.count == 1 { throw error }
            return try bind(listener, firstOf: Array(ports.dropFirst()), network)
        }
    }

    /// Call this while the log directories are locked.
    func remember(_ world: World) {
        guard isNew else { return }
        do {
            try world.files.replaceDurably(
                "\(home)/\(Self.fileName)", with: Bytes("\(number)\n"), directory: home)
        } catch {
            world.log(
                .warn, "the next start may need ZooKeeper to find the other brokers: \(error)")
        }
    }

    /// Idempotent. Blocks until the port is free.
    func release() { holder.withLock { $0.take() }?.shutdown(drainMilliseconds: 0) }
}
