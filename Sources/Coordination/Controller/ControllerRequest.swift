package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A request that the cluster's active controller answers, whichever node it came to.
package protocol ControllerRequest: RequestMessage where Response: Sendable {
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
    /// Whether the leaders that it replaces work, and so can hand over (`PlannedDecision`).
    var isPlanned: Bool { get }
    /// What a client's request would change in this metadata; see `Forwarding.targets`.
    func targets(in image: MetadataImage) -> [ExactString: UUID128]
    /// How long the controller is looked for, in milliseconds.
    var limitMilliseconds: Int64 { get }
    /// How long a connection may owe the answer, in milliseconds. Then it ends, and all requests on it are sent again.
    static var answerMilliseconds: Int64 { get }
}

extension ControllerRequest {
    package static var servedVersions: ClosedRange<Int16> { versions }
    package static var firstThrottledVersion: Int16? { nil }
    package func livingBroker(_: Response) -> BrokerID? { nil }
    package var isPlanned: Bool { false }
    package func targets(in _: MetadataImage) -> [ExactString: UUID128] { [:] }
    package var limitMilliseconds: Int64 { 60_000 }
    package static var answerMilliseconds: Int64 { 60_000 }
}

/// Who asks the controller.
package struct RequestOrigin: Sendable {
    /// Of the request.
    package let version: Int16
    /// nil for a node of the cluster that asks on its own behalf.
    package let client: Client?
    /// Set where one of Apus' brokers forwards a client's request.
    package var forwarding: Forwarding?

    package struct Client: Sendable {
        package let principal: Principal
        package let address: String
        package let id: String?

        package init(principal: Principal, address: String, id: String?) {
            self.principal = principal
            self.address = address
            self.id = id
        }
    }

    package var isClient: Bool { client != nil }

    package init(version: Int16, client: Client?, forwarding: Forwarding? = nil) {
        self.version = version
        self.client = client
        self.forwarding = forwarding
    }
}

/// A way to the active controller.
package protocol ControllerAccess: Sendable {
    /// Calls `answer` once, on any thread: with the response when what it says is committed, or with
    /// the reason why there is none.
    func call<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void)
}

extension ControllerAccess {
    /// Asks on behalf of this node.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func ask<Request: ControllerRequest>(
        _ request: Request,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        let version = Request.versions.upperBound
        call(request, from: RequestOrigin(version: version, client: nil), answer)
    }
}

/// What became of one thing that was asked.
package protocol CodedResult: WireMessage {
    var errorCode: Int16 { get set }
    var errorMessage: String? { get set }
}

extension CreateTopicsResponse.CreatableTopicResult: CodedResult {}
extension DeleteTopicsResponse.DeletableTopicResult: CodedResult {}
extension CreatePartitionsResponse.CreatePartitionsTopicResult: CodedResult {}

/// What became of a request for the settings of one resource.
package protocol ResourceResult: CodedResult {
    var resourceType: Int8 { get set }
    var resourceName: String { get set }
}

extension AlterConfigsResponse.AlterConfigsResourceResponse: ResourceResult {}
extension IncrementalAlterConfigsResponse.AlterConfigsResourceResponse: ResourceResult {}
extension DescribeConfigsResponse.DescribeConfigsResult: ResourceResult {}

extension ResourceResult {
    package init(_ type: Int8, _ name: String, _ refusal: Refusal?) {
        self.init()
        (resourceType, resourceName) = (type, name)
        (errorCode, errorMessage) = (refusal?.code.rawValue ?? 0, refusal?.message)
    }
}

extension CodedResult {
    package mutating func fail(_ refusal: Refusal) {
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
    }
}

extension ControllerRequest where Response: CodedResult {
    package func refused(_ refusal: Refusal) -> Response { .with { $0.fail(refusal) } }
}

extension Refusal {
    /// This refusal for each thing asked, which `name` names in it.
    package func each<Asked, Told: CodedResult>(
        of asked: [Asked], _ name: (inout Told, Asked) -> Void
    ) -> [Told] {
        asked.messages { told, thing in
            name(&told, thing)
            told.fail(self)
        }
    }
}
