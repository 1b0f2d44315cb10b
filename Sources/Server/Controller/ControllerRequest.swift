internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A request that the cluster's active controller answers, whichever node it came to.
protocol ControllerRequest: GuardedRequest where Response: Sendable {
    /// Served on the listeners for controllers.
    static var servedVersions: ClosedRange<Int16> { get }
    /// The first version that knows THROTTLING_QUOTA_EXCEEDED; nil for a request that makes and deletes no partitions.
    static var firstThrottledVersion: Int16? { get }
    /// Pure: the answer, and the records that make it true.
    func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<Response>
    /// Says of each thing that was asked why the controller did not take it.
    func refused(_ refusal: Refusal) -> Response
    /// The broker that shows by this request, if it is answered so, that it lives.
    func livingBroker(_ response: Response) -> BrokerID?
    /// What a client's request would change in this metadata; see `Forwarding.targets`.
    func targets(in image: MetadataImage) -> [ExactString: UUID128]
    /// The request as a node with this metadata sends it. Called for each attempt.
    func sent(knowing image: MetadataImage) -> Self
    /// Whether the controller wants the request again, from newer metadata.
    static func isOutdated(_ response: Response) -> Bool
    /// How long the controller is looked for, in milliseconds.
    var limitMilliseconds: Int64 { get }
    /// How long a connection may owe the answer, in milliseconds. Then it ends, and all requests on it are sent again.
    static var answerMilliseconds: Int64 { get }
}

extension ControllerRequest {
    static var servedVersions: ClosedRange<Int16> { versions }
    static var firstThrottledVersion: Int16? { nil }
    func livingBroker(_: Response) -> BrokerID? { nil }
    func targets(in _: MetadataImage) -> [ExactString: UUID128] { [:] }
    func sent(knowing _: MetadataImage) -> Self { self }
    static func isOutdated(_: Response) -> Bool { false }
    var limitMilliseconds: Int64 { 60_000 }
    static var answerMilliseconds: Int64 { 60_000 }
}

/// Who asks the controller.
struct RequestOrigin: Sendable {
    /// Of the request.
    let version: Int16
    /// nil for a node of the cluster that asks on its own behalf.
    let client: Client?
    /// Set where one of Apus' brokers forwards a client's request.
    var forwarding: Forwarding?

    struct Client: Sendable {
        let principal: Principal
        let address: String
        let id: String?
    }

    var isClient: Bool { client != nil }
}

extension Call {
    var client: RequestOrigin.Client {
        .init(principal: head.principal, address: connection.peerAddress, id: head.clientID)
    }
}

/// A way to the active controller.
protocol ControllerAccess: Sendable {
    /// Calls `answer` once, on any thread: with the response when what it says is committed, or with
    /// the reason why there is none.
    func call<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void)
}

extension ControllerAccess {
    /// Carries a client's request to the controller and its response back.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func forward<Request: ControllerRequest>(_ request: Request, _ call: Call<Request.Response>) {
        self.call(request, from: RequestOrigin(version: call.version, client: call.client)) {
            result in
            switch result {
            case .success(let response): call.answer(response)
            case .failure(let refusal): call.answer(request.refused(refusal))
            }
        }
    }

    /// Asks on behalf of this node.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func ask<Request: ControllerRequest>(
        _ request: Request,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        let version = Request.versions.upperBound
        call(request, from: RequestOrigin(version: version, client: nil), answer)
    }
}

/// What became of one thing that was asked.
protocol CodedResult {
    init()
    var errorCode: Int16 { get set }
    var errorMessage: String? { get set }
}

extension CreateTopicsResponse.CreatableTopicResult: CodedResult {}
extension DeleteTopicsResponse.DeletableTopicResult: CodedResult {}
extension CreatePartitionsResponse.CreatePartitionsTopicResult: CodedResult {}
extension AlterConfigsResponse.AlterConfigsResourceResponse: CodedResult {}
extension IncrementalAlterConfigsResponse.AlterConfigsResourceResponse: CodedResult {}

extension Refusal {
    /// This refusal for each thing asked, which `name` names in it.
    func each<Asked, Told: CodedResult>(
        of asked: [Asked], _ name: (inout Told, Asked) -> Void
    ) -> [Told] {
        asked.map { thing in
            var told = Told()
            name(&told, thing)
            (told.errorCode, told.errorMessage) = (code.rawValue, message)
            return told
        }
    }
}
