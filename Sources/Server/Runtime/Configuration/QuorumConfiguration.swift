internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// What a node does (`process.roles`).
package enum ProcessRole: String, Sendable { case broker, controller }

/// The settings of the metadata quorum. Milliseconds throughout.
package struct QuorumConfiguration: Sendable {
    /// `controller.quorum.voters`; empty where it is not set.
    let namedVoters: [QuorumVoter]
    /// Those of `controller.quorum.bootstrap.servers` that are not this node.
    let otherServers: [Endpoint]
    /// All that the settings name, in an order that does not depend on theirs.
    let controllerNames: [String]
    /// Whether this node is among them, as far as the settings tell.
    let isNamed: Bool
    /// The listener of other controllers that this node connects to: the first of
    /// `controller.listener.names`.
    let listenerName: String
    let joinsByItself: Bool
    let electionMilliseconds: Int64
    let fetchMilliseconds: Int64
    let maxElectionBackoffMilliseconds: Int64
    let requestMilliseconds: Int64
    let retryBackoffMilliseconds: Int64
    let heartbeatMilliseconds: Int64
    let controllerIntervals: ControllerIntervals
    let snapshots: SnapshotSettings
    let segments: MetadataSegments
    private let isController: Bool

    init(
        _ values: ConfigurationValues, isController: Bool, _ addresses: BrokerAddresses
    ) {
        self.isController = isController
        let name = values.list("controller.listener.names").first?.uppercased() ?? "CONTROLLER"
        listenerName = name
        namedVoters = values.list("controller.quorum.voters").compactMap {
            QuorumVoter(setting: $0, listener: name)
        }
        let servers = values.list("controller.quorum.bootstrap.servers").compactMap {
            text -> Endpoint? in
            guard case .value(let (host, port)) = Listener.controllerAddress(text) else {
                return nil
            }
            return Endpoint(host: host, port: port)
        }
        otherServers = servers.filter { !addresses.isOwnController($0) }
        let names = namedVoters.isEmpty ? "bootstrap.servers" : "voters"
        controllerNames = values.list("controller.quorum.\(names)").sorted()
        isNamed = !namedVoters.isEmpty || otherServers.count < servers.count
        joinsByItself = values.bool("controller.quorum.auto.join.enable")
        electionMilliseconds = values.int64("controller.quorum.election.timeout.ms")
        fetchMilliseconds = values.int64("controller.quorum.fetch.timeout.ms")
        maxElectionBackoffMilliseconds = values.int64("controller.quorum.election.backoff.max.ms")
        requestMilliseconds = values.int64("controller.quorum.request.timeout.ms")
        retryBackoffMilliseconds = values.int64("controller.quorum.retry.backoff.ms")
        heartbeatMilliseconds = values.int64("broker.heartbeat.interval.ms")
        let noOpInterval = values.int64("metadata.max.idle.interval.ms")
        controllerIntervals = ControllerIntervals(
            session: values.int64("broker.session.timeout.ms"),
            rebalance: values.bool("auto.leader.rebalance.enable")
                ? min(values.int64("leader.imbalance.check.interval.seconds"), 1 << 40) * 1000
                : nil,
            noOp: noOpInterval == 0 ? nil : noOpInterval)
        segments = MetadataSegments(
            bytes: values.optionalInt64("internal.metadata.log.segment.bytes").map { Int($0) }
                ?? values.int("metadata.log.segment.bytes"),
            milliseconds: values.int64("metadata.log.segment.ms"))
        snapshots = SnapshotSettings(
            bytesBetween: values.int64("metadata.log.max.record.bytes.between.snapshots"),
            interval: values.int64("metadata.log.max.snapshot.interval.ms"),
            retentionBytes: values.int64("metadata.max.retention.bytes"),
            retentionMilliseconds: values.int64("metadata.max.retention.ms"))
    }

    /// Whether the settings know of no other controller, so that this one may begin a cluster by itself.
    package var isAlone: Bool { isController && namedVoters.count <= 1 && otherServers.isEmpty }

    /// The voters where the metadata log names none: those of the settings; a controller that is alone is
    /// the only one.
    func voters(orAlone own: QuorumReplica) -> VoterSet {
        if !namedVoters.isEmpty || !isAlone { return VoterSet(namedVoters) }
        return VoterSet([
            QuorumVoter(id: own.id, directoryID: .zero, endpoints: [], kraftVersions: 0...0)
        ])
    }

    /// Who may know this node's cluster, or may found one with it.
    func namedControllers(
        than own: BrokerID
    ) -> [(controller: NamedController, endpoint: Endpoint)] {
        var found: [(controller: NamedController, endpoint: Endpoint)] = []
        for voter in namedVoters where voter.id != own {
            guard let address = voter.endpoints.first else { continue }
            let endpoint = Endpoint(host: address.host, port: address.port)
            found.append((NamedController(address: "\(endpoint)", id: voter.id), endpoint))
        }
        for server in otherServers where !found.contains(where: { $0.endpoint == server }) {
            found.append((NamedController(address: "\(server)", id: nil), server))
        }
        return found
    }

    /// Where to ask who leads.
    func otherControllers(than own: BrokerID) -> [Endpoint] {
        if !otherServers.isEmpty { return otherServers }
        return namedVoters.filter { $0.id != own }.flatMap(\.endpoints).map {
            Endpoint(host: $0.host, port: $0.port)
        }
    }

    func settings(
        _ replica: QuorumReplica, _ endpoints: [QuorumVoter.Endpoint]
    ) -> QuorumSettings {
        var settings = QuorumSettings(
            replica: replica, endpoints: endpoints, isController: isController)
        settings.joinsByItself = joinsByItself
        settings.electionTimeout = electionMilliseconds
        settings.fetchTimeout = fetchMilliseconds
        settings.maxElectionBackoff = maxElectionBackoffMilliseconds
        settings.requestTimeout = requestMilliseconds
        settings.retryBackoff = retryBackoffMilliseconds
        return settings
    }
}

extension QuorumVoter {
    /// Reads `id@host:port`; nil for anything else.
    init?(setting text: String, listener: String) {
        let parts = text.split(separator: "@", maxSplits: 1).map(String.init)
        guard parts.count == 2, let id = Int32(parts[0]), id >= 0,
            case .value(let (host, port)) = Listener.controllerAddress(parts[1])
        else { return nil }
        self.init(
            id: BrokerID(id), directoryID: .zero,
            endpoints: [.init(name: listener, host: host, port: port)], kraftVersions: 0...0)
    }
}
