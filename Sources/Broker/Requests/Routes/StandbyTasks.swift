package import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

/// Takes a StandbyTask request to a broker, which may be this one.
package struct StandbyTasks: Sendable {
    private static let timeoutMilliseconds: Int64 = 10_000

    let local: StandbyWork
    private let peers: PeerDirectory

    package init(
        view: CurrentView, coordinators: Coordinators, storage: Storage, network: PeerNetwork
    ) {
        let (settings, loop) = (view.now.settings, network.loops[0])
        local = StandbyWork(view: view, coordinators: coordinators, storage: storage, loop: loop)
        peers = PeerDirectory(
            view: view, listener: settings.interBrokerListenerName, network: network, loop: loop,
            clientID: "apus-standby-\(settings.nodeID)")
    }

    /// The SCRAM user that this cluster's nodes log in with.
    package var nodeUser: String? {
        let settings = local.view.now.settings
        return NodeUser.login(at: settings.interBrokerListenerName, settings.layers.values)?.name
    }

    /// Calls `answer` once, from any thread.
    package func send(
        _ request: StandbyTaskRequest, to broker: BrokerID,
        _ answer: @escaping @Sendable (StandbyTaskResponse) -> Void
    ) {
        if broker == local.view.now.settings.nodeID { return local.perform(request, answer) }
        peers.giveUpFenced()
        peers.loop.execute { [peers] in
            guard let link = peers.link(toLeader: broker) else {
                return answer(.failure("it is down"))
            }
            link.call(request, within: Self.timeoutMilliseconds) { result in
                switch result {
                case .success(let response): answer(response)
                case .failure(let reason): answer(.failure("\(reason)"))
                }
            }
        }
    }

    package func stop() { peers.loop.execute { [peers] in peers.close() } }
}
