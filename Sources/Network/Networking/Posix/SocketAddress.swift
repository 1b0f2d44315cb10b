internal import ApusPrimitives
internal import CApusPlatform
internal import CApusSockets

/// An IPv4 or IPv6 address with a port.
struct SocketAddress {
    var raw = apus_address()

    var isIPv6: Bool { unsafe apus_is_ipv6([raw]) }

    /// Host and port as numbers; an IPv4 address that came over an IPv6 socket is an IPv4 address.
    var endpoint: Endpoint {
        var port: CInt = -1
        var host = String(filledUpTo: Int(APUS_ADDRESS_TEXT_BYTES)) {
            port = unsafe apus_describe_address([raw], $0, $1)
        }
        guard let port = UInt16(exactly: port) else { return Endpoint(host: "unknown", port: 0) }
        let mapped = "::ffff:"
        if host.hasPrefix(mapped), host.contains(".") { host.removeFirst(mapped.count) }
        return Endpoint(host: host, port: port)
    }

    /// The addresses that an endpoint stands for, the resolver's order kept; blocks.
    ///
    /// - Parameter listening: an empty host means every address of this machine.
    static func resolve(_ endpoint: Endpoint, listening: Bool) throws(NetworkError)
        -> [SocketAddress]
    {
        var list: UnsafeMutablePointer<apus_address>?
        var problem: UnsafePointer<CChar>?
        let count =
            if endpoint.host.isEmpty {
                unsafe apus_resolve(nil, endpoint.port, listening, &list, &problem)
            } else {
                unsafe apus_resolve(endpoint.host, endpoint.port, listening, &list, &problem)
            }
        if let problem = unsafe problem {
            throw .cannotResolve(host: endpoint.host, reason: unsafe String(cString: problem))
        }
        defer { unsafe apus_free(list) }
        return unsafe UnsafeBufferPointer(start: list, count: count).map(SocketAddress.init)
    }
}
