internal import ApusNetworking
internal import ApusPrimitives

/// The console of a `DevCluster`, and the ports of the gateway that it asks.
///
/// The broker starts before the gateway and has to know these ports, so they are chosen first.
struct DevConsole {
    let registryPort: UInt16
    let sqlPort: UInt16
    /// Settings of the broker. The user's own come after them.
    let settings: [String]
    /// Nil if the user has chosen its address.
    let url: String?

    /// Returns nil if the broker has no console.
    ///
    /// - Parameters:
    ///   - isWanted: whether the command line has `--console`.
    ///   - overrides: the user's settings of the broker, as `key=value`.
    init?(isWanted: Bool, overrides: [String], services: DevCluster.Services)
        throws(DevDaemon.NotStarted)
    {
        let key = "console.listener="
        let chosen = overrides.last { $0.hasPrefix(key) }
        guard chosen.map({ $0 != key }) ?? isWanted else { return nil }
        let ports = try Self.freePorts(3)
        registryPort = ports[0]
        sqlPort = ports[1]
        url = chosen == nil ? "http://127.0.0.1:\(ports[2])/" : nil
        var settings = isWanted ? ["\(key)127.0.0.1:\(ports[2])", "console.write=true"] : []
        if services.hasGateway {
            settings.append("console.schema.registry.url=http://127.0.0.1:\(registryPort)")
        }
        if services.hasSQL {
            settings.append("console.sql.url=http://127.0.0.1:\(sqlPort)")
        }
        self.settings = settings
    }

    /// Different ports on which nobody listens now. Its thread has ended when it returns.
    private static func freePorts(_ count: Int) throws(DevDaemon.NotStarted) -> [UInt16] {
        do {
            let world = World.posix(log: StandardErrorLog(minimum: .error))
            let network = try EventLoopGroup(count: 1, world: world)
            defer { network.shutdown(drainMilliseconds: 0) }
            let loopback = Endpoint(host: "127.0.0.1", port: 0)
            let listeners = try (0..<count).map { _ in
                try network.bind(to: loopback, name: "probe", options: ListenerOptions())
            }
            defer { for listener in listeners { listener.close() } }
            return listeners.map(\.endpoint.port)
        } catch {
            throw .because("no port is free for the console: \(error)")
        }
    }
}
