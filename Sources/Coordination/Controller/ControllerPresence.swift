package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusRecordFormat
package import ApusSecurity
internal import ApusWireProtocol
internal import Synchronization

/// Makes this controller known to the cluster: what it can work with, and where it is reached (KIP-919).
///
/// It registers once in its life, with the active controller, which may be itself. It waits until the
/// cluster is at a `metadata.version` that has such records, and tries again until it is told that it is
/// done. If it is unregistered while it runs, it registers again, as in Kafka.
package final class ControllerPresence: Sendable {
    private let request: ControllerRegistrationRequest
    private let feed: MetadataFeed
    private let channel: ControllerChannel
    private let scope: Scope
    private let hasBegun = Atomic<Bool>(false)
    private let wasShown = Atomic<Bool>(false)

    /// - Parameter endpoints: where other nodes reach this controller.
    package init(
        of node: BrokerID, at endpoints: [QuorumVoter.Endpoint],
        securityProtocol: (_ listener: String) -> SecurityProtocol, features: [FeatureRange],
        feed: MetadataFeed,
        channel: ControllerChannel, loop: any EventLoop, random: any RandomSource
    ) {
        var request = ControllerRegistrationRequest()
        request.controllerId = node.rawValue
        request.incarnationId = .random(random)
        request.listeners = endpoints.messages { listener, endpoint in
            (listener.name, listener.host) = (endpoint.name, endpoint.host)
            listener.port = endpoint.port
            listener.securityProtocol = securityProtocol(endpoint.name).rawValue
        }
        request.features = features.map { .init($0) }
        self.request = request
        self.feed = feed
        self.channel = channel
        scope = Scope(on: loop)
    }

    /// Whether the image has this registration, and so everything that was committed before the process began.
    package func isShown(in image: MetadataImage) -> Bool {
        image.controllers[BrokerID(request.controllerId)]?.incarnationID == request.incarnationId
    }

    /// Before the feed runs.
    ///
    /// - Parameter shown: called once, with the first image that has this registration.
    package func start(shown: @escaping @Sendable (MetadataImage) -> Void) {
        feed.follow { [weak self] before, image in
            guard let self, image.metadataVersion.hasControllers else { return }
            let id = BrokerID(request.controllerId)
            let wasRemoved = isShown(in: before) && image.controllers[id] == nil
            if !self.hasBegun.exchange(true, ordering: .relaxed) || wasRemoved {
                scope.execute { self.register(Backoff(100...120_000)) }
            } else if isShown(in: image), !self.wasShown.exchange(true, ordering: .relaxed) {
                shown(image)
            }
        }
    }

    private func register(_ backoff: Backoff) {
        channel.ask(
            request,
            scope.callback { [self] result in
                if case .success(let response) = result, response.errorCode == 0 { return }
                var backoff = backoff
                scope.schedule(after: backoff.next()) { [self] in register(backoff) }
            })
    }
}
