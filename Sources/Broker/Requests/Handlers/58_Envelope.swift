internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Envelope, version 0 (KIP-590): a client's request that a broker hands on to the active controller.
///
/// The answer inside has the client's own version. Where this node is not the active controller, the
/// envelope says so and has no answer inside: the broker tries another node.
///
/// The broker needs leave to act as a node. The request inside needs its own, in the name of the client.
///
/// A request that a broker sends again gets the first one's response; see `Forwarding`.
struct EnvelopeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    private typealias Open =
        @Sendable (
            inout ByteReader, RequestHeader, RequestOrigin.Client, Forwarding?,
            Call<EnvelopeResponse>, RecentResponses
        ) throws(DecodeError) -> Void
    /// Takes nil where this node turns out not to lead.
    private typealias Reply<Request: RequestMessage> = @Sendable (Request.Response?) -> Void

    private let controller: ControllerDriver
    private let routes: [APIKey: Open]
    private let recent = RecentResponses()

    init(controller: ControllerDriver, quorum: QuorumDriver, clusterID: String) {
        func quorumRoute<Request: QuorumMessage>(_: Request.Type) -> (APIKey, Open) {
            Self.route(Request.self, Request.servedVersions) { request, _, reply in
                quorum.serve(request, of: clusterID) { outcome in
                    switch outcome {
                    case .success(let result) where result.answer.error == .notLeaderOrFollower:
                        reply(nil)
                    case .success(let result): reply(Request.Response(result, listener: ""))
                    case .failure(let error): reply(Request.Response(error))
                    }
                }
            }
        }
        func route<Request: ControllerRequest & GuardedRequest>(_: Request.Type) -> (APIKey, Open) {
            Self.route(Request.self, Request.versions) { request, origin, reply in
                controller.call(request, from: origin) { result in
                    switch result {
                    case .success(let response): reply(response)
                    case .failure(let refusal):
                        reply(refusal.code == .notController ? nil : request.refused(refusal))
                    }
                }
            }
        }
        // Brokers of Kafka ask the leader this way.
        let description = Self.route(DescribeQuorumRequest.self, DescribeQuorumHandler.versions) {
            _, _, reply in
            quorum.loop.execute {
                guard case .leader = quorum.machine.role else { return reply(nil) }
                reply(quorum.description)
            }
        }
        self.controller = controller
        routes = Dictionary(uniqueKeysWithValues: [
            route(CreateTopicsRequest.self), route(DeleteTopicsRequest.self),
            route(CreatePartitionsRequest.self), route(AlterConfigsRequest.self),
            route(IncrementalAlterConfigsRequest.self), route(UnregisterBrokerRequest.self),
            route(UnregisterControllerRequest.self),
            route(ElectLeadersRequest.self), route(AlterPartitionReassignmentsRequest.self),
            route(ListPartitionReassignmentsRequest.self), route(UpdateFeaturesRequest.self),
            route(CreateAclsRequest.self), route(DeleteAclsRequest.self),
            route(AlterUserScramCredentialsRequest.self), route(AlterClientQuotasRequest.self),
            quorumRoute(AddRaftVoterRequest.self), quorumRoute(RemoveRaftVoterRequest.self),
            description,
        ])
    }

    /// Reads the request inside, and has `serve` carry out what its client may do.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private static func route<Request: GuardedRequest>(
        _: Request.Type, _ versions: ClosedRange<Int16>,
        _ serve: @escaping @Sendable (Request, RequestOrigin, @escaping Reply<Request>) -> Void
    ) -> (APIKey, Open) {
        let open: Open = { (reader, header, client, forwarding, call, recent) throws(DecodeError) in
            let version = header.apiVersion
            guard versions.contains(version) else { return call.refuse(.unsupportedVersion) }
            var request = try Request(from: &reader, version: version)
            let head = RequestHead(
                apiKey: Request.apiKey, version: version, correlationID: header.correlationId,
                clientID: client.id, principal: client.principal)
            let verdict = call.rules.access?.judge(
                head, from: client.address, at: call.connection.loop.now
            ) { request.restrict(to: $0) }
            switch verdict {
            case .refused(let response): call.answer(call.envelope(around: response, to: header))
            case .closed: call.refuse(.clusterAuthorizationFailed)
            case nil, .allowed, .partly:
                let origin = RequestOrigin(version: version, client: client, forwarding: forwarding)
                // A broker of Apus has its own audit event. Kafka's brokers send no `Forwarding`.
                let audit = forwarding == nil ? call.rules.audit : nil
                let record = audit?.recorder(of: request, head, from: client.address)
                func decide(_ reply: @escaping RecentResponses.Reply) {
                    serve(request, origin) { response in
                        guard var response else { return reply(.error(.notController)) }
                        record?(response)
                        if case .partly(let complete) = verdict { complete(&response) }
                        reply(call.envelope(around: response, to: header))
                    }
                }
                guard let forwarding else { return decide { call.answer($0) } }
                recent.respond(to: forwarding.id, { call.answer($0) }, serve: decide)
            }
        }
        return (Request.apiKey, open)
    }

    func handle(_ request: EnvelopeRequest, _ call: Call<EnvelopeResponse>) {
        // Only the active controller is sure to have all rules.
        if call.rules.access != nil, !controller.isActive { return call.refuse(.notController) }
        guard let principal = request.principal else {
            return call.refuse(.principalDeserializationFailure)
        }
        do throws(DecodeError) {
            var reader = ByteReader(request.requestData, elements: call.rules.maximumElements)
            let header = try RequestHeader(from: &reader)
            guard let open = routes[header.apiKey],
                let address = NumericAddress.text(of: request.clientHostAddress.array)
            else { return call.refuse(.invalidRequest) }
            try open(
                &reader, header, .init(principal: principal, address: address, id: header.clientId),
                Forwarding(request.unknownTaggedFields), call, recent)
        } catch {
            call.refuse(.unsupportedVersion)
        }
    }
}

extension Call<EnvelopeResponse> {
    fileprivate func refuse(_ code: ErrorCode) { answer(.error(code)) }

    fileprivate func envelope(
        around response: some ResponseMessage, to header: RequestHeader
    ) -> EnvelopeResponse {
        var writer = ByteWriter(limit: rules.maximumBytes)
        ResponseHeader(correlationId: header.correlationId).encode(
            into: &writer, apiKey: header.apiKey, apiVersion: header.apiVersion)
        response.encode(into: &writer, version: header.apiVersion)
        if writer.isOverfull { return .error(.unknownServerError) }
        var envelope = EnvelopeResponse()
        envelope.responseData = writer.finish()
        return envelope
    }
}
