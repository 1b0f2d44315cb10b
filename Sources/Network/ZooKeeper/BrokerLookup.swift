internal import ApusJSONText
package import ApusNetworking
package import ApusPrimitives

/// Finds a broker for a tool that is given only ZooKeeper's address. It changes nothing there.
///
/// It lists `/brokers/ids` and reads one entry, again and again until that has a listener without
/// TLS and logins, or the time is up. It belongs to the first loop of its network.
package final class BrokerLookup {
    private static let retryMilliseconds: Int64 = 250
    private static let closeMilliseconds: Int64 = 500

    private let link: ZooKeeperLink
    private let scope: Scope
    private let retry: Alarm
    private let limit: Alarm
    private let folder: String
    private let done: @Sendable ([String]) -> Void

    /// - Parameter done: called once with the `host:port` of each such listener; with none if the
    ///   time is up.
    package static func run(
        at servers: [Endpoint], chroot: String, within milliseconds: Int64, network: any Network,
        random: any RandomSource, done: @escaping @Sendable ([String]) -> Void
    ) {
        let scope = Scope(on: network.loops[0])
        scope.execute {
            let link = ZooKeeperLink(
                to: servers, sessionTimeout: 6000, network: network, in: scope, random: random)
            let lookup = BrokerLookup(link, in: scope, folder: chroot + "/brokers/ids", done: done)
            // The link keeps the lookup alive until it is closed.
            link.report = lookup.step
            lookup.limit.set(after: milliseconds) { lookup.finish([]) }
            link.connect()
        }
    }

    private init(
        _ link: ZooKeeperLink, in scope: Scope, folder: String,
        done: @escaping @Sendable ([String]) -> Void
    ) {
        (self.link, self.scope, self.folder, self.done) = (link, scope, folder, done)
        (retry, limit) = (Alarm(in: scope), Alarm(in: scope))
    }

    private func step(_ event: MeetingEvent) {
        retry.cancel()
        if case .connected = event { return link.send([.getChildren(folder)]) }
        guard case .replied(let replies) = event else { return }
        if case .children(let names)? = replies.first,
            let id = names.compactMap({ Int32($0) }).min()
        {
            return link.send([.getData("\(folder)/\(id)")])
        }
        if case .node(let node)? = replies.first {
            let addresses = Self.plainAddresses(in: node.data)
            if !addresses.isEmpty { return finish(addresses) }
        }
        retry.set(after: Self.retryMilliseconds) { [self] in link.send([.getChildren(folder)]) }
    }

    private func finish(_ addresses: [String]) {
        scope.end()
        link.close(within: Self.closeMilliseconds) { [done] in done(addresses) }
    }

    /// Reads a `BrokerListing`.
    private static func plainAddresses(in data: Bytes) -> [String] {
        guard let listing = try? JSONValue(data, limits: .forgiving) else { return [] }
        return (listing["endpoints"]?.elements ?? []).compactMap { endpoint in
            let parts = (endpoint.text ?? "").split(separator: "://", maxSplits: 1).map(String.init)
            let protocols = listing["listener_security_protocol_map"]
            return parts.count == 2 && protocols?[parts[0]]?.text == "PLAINTEXT" ? parts[1] : nil
        }
    }
}
