internal import ApusConnections
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

/// Sends requests from inside this process to this broker or another, with a user's rights.
///
/// A request for this broker goes through its router. One for another broker is authorized here,
/// and then sent in this node's name.
package final class LocalRequests: Sendable {
    /// How long another broker may take, in milliseconds.
    private static let patience: Int64 = 10_000

    private let view: CurrentView
    private let router: RequestRouter
    private let peers: PeerDirectory
    private let world: World
    private let clientID: String

    /// - Parameter router: that of the network's first loop.
    package init(
        _ view: CurrentView, _ router: RequestRouter, _ security: NodeSecurity,
        _ network: any Network, _ world: World, clientID: String
    ) {
        self.view = view
        self.router = router
        self.world = world
        self.clientID = clientID
        peers = PeerDirectory(
            view: view, listener: view.now.settings.interBrokerListenerName,
            network: security.brokers(over: network), loop: network.loops[0], clientID: clientID)
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?, as user: String?,
        from address: String, answer: @escaping @Sendable (Request.Response?) -> Void
    ) {
        let head = RequestHead(
            apiKey: Request.apiKey, version: version, correlationID: 0, clientID: clientID,
            principal: user.map { Principal(user: $0) } ?? .anonymous)
        guard let broker, broker != view.now.settings.nodeID else {
            let route = LocalRoute(
                router, on: peers.loop, listener: view.now.settings.interBrokerListenerName,
                world: world, lane: .requests)
            return route.prepare(request, head, from: address, answer: answer).start()
        }
        guard let request = request as? any GuardedRequest else { return answer(nil) }
        relay(request, head, from: address, to: broker) { answer($0 as? Request.Response) }
    }

    private func relay<Request: GuardedRequest>(
        _ request: Request, _ head: RequestHead, from address: String,
        to broker: BrokerID, _ answer: @escaping @Sendable ((any ResponseMessage)?) -> Void
    ) {
        var request = request
        let verdict = router.rules.access?.judge(head, from: address, at: peers.loop.now) {
            request.restrict(to: $0)
        }
        if case .refused(let response) = verdict { return answer(response) }
        if case .closed = verdict { return answer(nil) }
        // The other broker knows only this node's name.
        let record = router.rules.audit?.recorder(of: request, head, from: address)
        peers.loop.execute { [peers, request] in
            guard let link = peers.link(to: broker) else { return answer(nil) }
            link.call(request, within: Self.patience, in: head.version...head.version) { result in
                guard case .success(var response) = result else { return answer(nil) }
                record?(response)
                if case .partly(let complete) = verdict { complete(&response) }
                answer(response)
            }
        }
    }
}
