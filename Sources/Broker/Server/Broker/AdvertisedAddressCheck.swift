internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// Tells the operator when a client comes that will not get far: it reached this broker from
/// another machine, and will be sent to an address that means the client itself.
///
/// The client only sees time-outs then, which is the best known riddle of Kafka's.
final class AdvertisedAddressCheck: Sendable {
    /// Listeners whose advertised host is a machine's name for itself.
    private let loopbackHosts: [String: String]
    /// Where connections to a container's published ports come from. Those clients run on the
    /// container's host, so `localhost` is right for them.
    private let forwarders: Set<String>
    private let log: RateLimitedLog

    init(_ advertised: [ListenerAddress], _ world: World) {
        var hosts: [String: String] = [:]
        for listener in advertised where Self.isLoopback(listener.host) {
            hosts[listener.name] = listener.host
        }
        loopbackHosts = hosts
        let routes =
            hosts.isEmpty ? nil : try? world.files.readText("/proc/net/route", limit: 1 << 20)
        forwarders = Self.forwarders(routes: routes?.string ?? "")
        log = RateLimitedLog(world.log)
    }

    /// The default gateways in the kernel's routing table, and the host as Docker Desktop shows it.
    static func forwarders(routes: String) -> Set<String> {
        var addresses = ["192.168.65.1"]
        for line in routes.split(separator: "\n") {
            // The interface, the destination and the gateway. Addresses have their first byte last.
            let fields = line.split(separator: "\t")
            guard fields.count > 2, fields[1] == "00000000",
                let gateway = UInt32(fields[2], radix: 16)
            else { continue }
            addresses.append(
                [0, 8, 16, 24].map { "\(gateway >> $0 & 0xff)" }.joined(separator: "."))
        }
        return Set(addresses + addresses.map { "::ffff:" + $0 })
    }

    /// On the connection's loop, when it is new.
    func check(_ connection: any Connection) {
        guard let host = loopbackHosts[connection.listenerName],
            !Self.isLoopback(connection.peerAddress), !forwarders.contains(connection.peerAddress)
        else { return }
        log.write(
            .warn, at: connection.loop.now,
            "\(connection.peer) will be told to connect to \(host), which is itself: "
                + "set advertised.listeners to an address that clients can reach")
    }

    static func isLoopback(_ host: String) -> Bool {
        host == "localhost" || host == "::1" || host.hasPrefix("127.")
            || host.hasPrefix("::ffff:127.")
    }
}
