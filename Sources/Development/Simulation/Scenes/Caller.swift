internal import ApusPrimitives
internal import ApusWireProtocol

/// Makes single calls for whoever drives a scene.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Caller: LinkOwner, @unchecked Sendable {
    /// Answers to what was asked at once; nil where the connection was lost instead.
    private final class Answers<Value>: @unchecked Sendable {
        // Touched by the thread that runs the agenda only.
        var values: [Value?] = []

        func add(_ result: Result<Value, LinkLost>) {
            if case .success(let value) = result {
                values.append(value)
            } else {
                values.append(nil)
            }
        }
    }

    private let scene: any ClientScene
    private let link: ClientLink

    /// Milliseconds within which the broker has to answer.
    private static let patience: Int64 = 20_000
    private static let connectMilliseconds: Int64 = 30_000

    init(_ scene: BrokerScene) {
        self.scene = scene
        link = ClientLink("caller", network: scene.clients, judge: scene.judge)
    }

    /// Calls one node of a cluster.
    init(_ scene: ClusterScene, to node: SimulatedNode) {
        self.scene = scene
        link = ClientLink(
            "caller", to: node.endpoint, network: scene.clients,
            judge: scene.judge
        ) { node.hasPaused(since: $0) }
    }

    func start() { scene.onLoop { [self] in link.start(for: self) } }
    func stop() { link.stop() }
    func linkOpened() {}
    func linkLost() {}

    /// The answer, once there is a connection; nil where the connection was lost instead.
    func call<Request: RequestMessage>(
        _ request: Request, version: Int16
    ) throws(Violation) -> Request.Response? {
        try call([request], version: version)[0]
    }

    /// Sends all requests at once. Returns their answers in order.
    func call<Request: RequestMessage>(
        _ requests: [Request], version: Int16
    ) throws(Violation) -> [Request.Response?] {
        try scene.within(Self.connectMilliseconds, "the caller has a connection") { link.isOpen }
        let answers = Answers<Request.Response>()
        scene.onLoop { [link] in
            for request in requests {
                link.call(request, version: version, patience: Self.patience) { answers.add($0) }
            }
        }
        try scene.within(Self.connectMilliseconds, "\(Request.apiKey) is answered") {
            answers.values.count == requests.count
        }
        return answers.values
    }

    /// As `call`, for a broker that may be broken: nil also if it cannot be reached, or does not answer in time.
    func probe<Request: RequestMessage>(
        _ request: Request, version: Int16
    ) throws(Violation) -> Request.Response? {
        try scene.drive(until: scene.agenda.now.adding(milliseconds: Self.patience)) { link.isOpen }
        let answers = Answers<Request.Response>()
        scene.onLoop { [link] in
            link.call(request, version: version, patience: Self.patience, mayAskOthers: true) {
                answers.add($0)
            }
        }
        try scene.within(Self.connectMilliseconds, "\(Request.apiKey) ends") {
            !answers.values.isEmpty
        }
        return answers.values[0]
    }

    /// Sends a request without waiting. `done` gets nil if the connection is lost.
    func send<Request: RequestMessage>(
        _ request: Request, version: Int16,
        done: @escaping @Sendable (Request.Response?) -> Void = { _ in }
    ) {
        scene.onLoop { [link] in
            link.call(request, version: version, patience: Self.patience) { done(try? $0.get()) }
        }
    }

    /// Sends a request that gets no response, such as a Produce with acks=0. It is dropped if there is no connection.
    func tell<Request: RequestMessage>(_ request: Request, version: Int16) {
        scene.onLoop { [link] in _ = link.tell(request, version: version) }
    }

    /// Ends the connection: the next call goes over another.
    func hangUp() throws(Violation) {
        scene.onLoop { [link] in link.drop("the caller hangs up") }
        try scene.within(5000, "the caller has hung up") { !link.isOpen }
    }
}
