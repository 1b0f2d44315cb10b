package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusRecordFormat

/// What a node does (`process.roles`).
package enum ProcessRole: String, Sendable { case broker, controller }

/// The settings of the metadata quorum. Milliseconds throughout.
package struct QuorumConfiguration: Sendable {
    /// `controller.quorum.voters`; empty where it is not set.
    package let namedVoters: [QuorumVoter]
    /// Those of `controller.quorum.bootstrap.servers` that are not this node.
    package let otherServers: [Endpoint]
    /// All that the settings name, in an order that does not depend on theirs.
    package let controllerNames: [String]
    /// Whether this node is among them, as far as the settings tell.
    package let isNamed: Bool
    /// The listener of other controllers that this node connects to: the first of
    /// `controller.listener.names`.
    package let listenerName: String
    package let joinsByItself: Bool
    package let heartbeatMilliseconds: Int64
    package let isController: Bool
    private let usesZooKeeper: Bool

    package init(
        _ values: ConfigurationValues, isController: Bool, _ addresses: BrokerAddresses
    ) {
        self.isController = isController
        usesZooKeeper = values.optionalText(ZooKeeperConfiguration.key) != nil
        let name =
            values.list("controller.listener.names").first?.uppercased()
            ?? (usesZooKeeper ? ZooKeeperConfiguration.listenerName : "CONTROLLER")
        listenerName = name
        namedVoters = values.list("controller.quorum.voters").compactMap {
            QuorumVoter(setting: $0, listener: name)
        }
        let servers = values.list("controller.quorum.bootstrap.servers").compactMap {
            text -> Endpoint? in
            guard case .value(let (host, port)) = ListenerAddress.controllerAddress(text) else {
                return nil
            }
            return Endpoint(host: host, port: port)
        }
        otherServers = servers.filter { !addresses.isOwnController($0) }
        let names = namedVoters.isEmpty ? "bootstrap.servers" : "voters"
        controllerNames = values.list("controller.quorum.\(names)").sorted()
        isNamed = !namedVoters.isEmpty || otherServers.count < servers.count
        joinsByItself = values.bool("controller.quorum.auto.join.enable")
        heartbeatMilliseconds = values.int64("broker.heartbeat.interval.ms")
    }

    /// Whether the settings know of no other controller, so that this one may begin a cluster by itself.
    package var isAlone: Bool {
        isController && namedVoters.count <= 1 && otherServers.isEmpty && !usesZooKeeper
    }

    /// The voters where the metadata log names none: those of the settings; a controller that is alone is
    /// the only one.
    package func voters(orAlone own: QuorumReplica) -> VoterSet {
        if !namedVoters.isEmpty || !isAlone { return VoterSet(namedVoters) }
        return VoterSet([
            QuorumVoter(id: own.id, directoryID: .zero, endpoints: [], kraftVersions: 0...0)
        ])
    }

    /// Where to ask who leads.
    package func otherControllers(than own: BrokerID) -> [Endpoint] {
        if !otherServers.isEmpty { return otherServers }
        return namedVoters.filter { $0.id != own }.flatMap(\.endpoints).map {
            Endpoint(host: $0.host, port: $0.port)
        }
    }
}

extension QuorumVoter {
    /// Reads `id@host:port`; nil for anything else.
    package init?(setting text: String, listener: String) {
        let parts = text.split(separator: "@", maxSplits: 1).map(String.init)
        guard parts.count == 2, let id = Int32(parts[0]), id >= 0,
            case .value(let (host, port)) = ListenerAddress.controllerAddress(parts[1])
        else { return nil }
        self.init(
            id: BrokerID(id), directoryID: .zero,
            endpoints: [.init(name: listener, host: host, port: port)], kraftVersions: 0...0)
    }
}
