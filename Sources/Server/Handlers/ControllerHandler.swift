internal import ApusCoordination
internal import ApusPrimitives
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
struct ControllerHandler<Request: ControllerRequest>: RequestHandler {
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

extension ControllerRequest where Self: NodeRequest {
    /// What nodes ask may be asked twice. A connection that died without a word is replaced before a session of the default
    /// length is over.
    static var answerMilliseconds: Int64 { 5000 }
}

extension BrokerRegistrationRequest: ControllerRequest {
    func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<BrokerRegistrationResponse> { machine.registerBroker(self, context) }

    func sent(knowing image: MetadataImage) -> Self {
        var request = self
        request.seenEpoch = image.broker(BrokerID(brokerId))?.epoch ?? BrokerEpoch.none
        return request
    }

    static func isOutdated(_ response: BrokerRegistrationResponse) -> Bool {
        response.errorCode == ErrorCode.staleBrokerEpoch.rawValue
    }
}

extension BrokerHeartbeatRequest: ControllerRequest {
    func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<BrokerHeartbeatResponse> { machine.brokerHeartbeat(self) }

    func livingBroker(_ response: BrokerHeartbeatResponse) -> BrokerID? {
        wantShutDown || wantFence || response.errorCode != 0 ? nil : BrokerID(brokerId)
    }
    // The next one says the same.
    var limitMilliseconds: Int64 { 5000 }
}

extension AllocateProducerIdsRequest: ControllerRequest {
    func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AllocateProducerIdsResponse> { machine.allocateProducerIds(self) }
}

extension AssignReplicasToDirsRequest: ControllerRequest {
    func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AssignReplicasToDirsResponse> { machine.assignReplicasToDirs(self) }
}

extension AlterPartitionRequest: ControllerRequest {
    /// Earlier ones name topics, not their ids.
    static var servedVersions: ClosedRange<Int16> { 2...versions.upperBound }

    func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterPartitionResponse> { machine.alterPartition(self) }
}

extension ControllerRegistrationRequest: ControllerRequest {
    func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<ControllerRegistrationResponse> { machine.registerController(self) }
}

/// The answer of a controller, with one error code for all that was asked.
protocol CodedResponse: RefusableResponse {}

extension BrokerRegistrationResponse: CodedResponse {}
extension BrokerHeartbeatResponse: CodedResponse {}
extension AllocateProducerIdsResponse: CodedResponse {}
extension AssignReplicasToDirsResponse: CodedResponse {}
extension AlterPartitionResponse: CodedResponse {}
extension ControllerRegistrationResponse: CodedResponse {}

extension ControllerRequest where Response: CodedResponse {
    func refused(_ refusal: Refusal) -> Response {
        var response = Response()
        response.errorCode = refusal.code.rawValue
        return response
    }
}
