internal import ApusCoordination
internal import ApusWireProtocol

/// Requests of other nodes that the active controller decides, on the listeners for controllers. A
/// controller that is not active says so.
///
/// - BrokerRegistration and BrokerHeartbeat: a broker comes, lives and goes (KIP-631).
/// - AllocateProducerIds (KIP-730), AssignReplicasToDirs (KIP-858).
/// - AlterPartition, 2 and 3, by which leaders change in-sync sets (KIP-497, KIP-903).
/// - ControllerRegistration: a controller says what it can work with (KIP-919).
/// - CreateTopics, for the coordinators' topics, which a broker creates when they are first used.
/// - What administrators change, for tools that are given a controller's address (KIP-919).
struct ControllerHandler<Request: ControllerRequest & GuardedRequest>: RequestHandler {
    static var versions: ClosedRange<Int16> { Request.servedVersions }

    let controller: ControllerDriver
    /// Whether a request counts as a client's, and not as another node's. Quotas apply to clients.
    var isOfClient: @Sendable (Request) -> Bool = { _ in false }

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        let client = isOfClient(request) ? call.client : nil
        let origin = RequestOrigin(version: call.version, client: client)
        controller.call(request, from: origin) { result in
            switch result {
            case .success(let response):
                // A version that cannot be refused for its quota is delayed instead.
                if call.version < Request.firstThrottledVersion ?? 0 {
                    call.connection.mute(
                        forMilliseconds: min(response.throttleTimeMs, Throttles.longestDelay))
                }
                call.answer(response)
            case .failure(let refusal): call.answer(request.refused(refusal))
            }
        }
    }
}
