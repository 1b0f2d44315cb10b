internal import ApusClient
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
package import ApusWireProtocol

/// Why something could not be done, as a sentence for the operator.
struct Obstacle: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// This broker and its cluster, for the tasks of a standby. It is their executor, and runs them on the first event loop.
package final class Site: TaskExecutor {
    package typealias Alter =
        @Sendable (
            AlterStandbyRequest, @escaping @Sendable (Result<AlterStandbyResponse, Refusal>) -> Void
        ) -> Void
    package typealias Send =
        @Sendable (StandbyTaskRequest, BrokerID, @escaping @Sendable (StandbyTaskResponse) -> Void)
        -> Void

    /// Rights in one request. It is even, so that a new right stays with its note.
    private static let rightLimit = 2000

    let view: CurrentView
    let world: World
    let network: any Network
    /// The SCRAM user that the nodes log in with.
    let nodeUser: @Sendable () -> String?
    private let alter: Alter
    private let send: Send

    package init(
        view: CurrentView, world: World, network: any Network,
        nodeUser: @escaping @Sendable () -> String?, alter: @escaping Alter, send: @escaping Send
    ) {
        self.view = view
        self.world = world
        self.network = network
        self.nodeUser = nodeUser
        self.alter = alter
        self.send = send
    }

    var image: MetadataImage { view.now.image }
    var now: MonotonicTime { world.clock.monotonic() }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        // Safe: the job runs once, and the closure keeps its executor alive.
        network.loops[0].execute { unsafe job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Throws when the task is cancelled.
    func sleep(milliseconds: Int64) async throws {
        let (loop, end) = (network.loops[0], Promise<Void>())
        loop.enter {
            _ = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) { end.succeed() }
        }
        try await end.value
    }

    // MARK: The controller

    /// Returns the controller's problems with single topics.
    ///
    /// - Parameter image: the one that the change was planned in.
    @discardableResult
    func change(
        _ change: StandbyChange, in image: MetadataImage, records: [MetadataRecord] = [],
        _ fill: (inout AlterStandbyRequest) -> Void = { _ in }
    ) async throws -> [String] {
        var request = AlterStandbyRequest()
        (request.change, request.knownState) = (
            change.rawValue, image.standby?.state.rawValue ?? -1
        )
        request.knownFirstProducerId = image.standby?.link.firstProducerId ?? 0
        request.knownPoint = image.standby?.point.number ?? 0
        request.records = records.messages { $0.value = $1.encoded() }
        fill(&request)
        let result = Promise<Result<AlterStandbyResponse, Refusal>>()
        alter(request) { result.finish(.success($0)) }
        let response = try await result.value.get()
        if response.errorCode == 0 { return response.problems }
        throw Refusal(
            ErrorCode(rawValue: response.errorCode) ?? .unknownServerError,
            response.errorMessage ?? "The controller refuses it.")
    }

    func copy(rights: [MetadataRecord], in image: MetadataImage) async throws {
        for start in stride(from: 0, to: rights.count, by: Self.rightLimit) {
            let part = Array(rights[start...].prefix(Self.rightLimit))
            try await change(.copyRights, in: image, records: part)
        }
    }

    func advance(to state: StandbyState, in image: MetadataImage) async throws {
        try await change(.advance, in: image) { $0.nextState = state.rawValue }
        try await awaitImage { $0.state != image.standby?.state }
    }

    /// Waits until this broker knows of a change that the controller has made.
    func awaitImage(where isThere: (StandbyImage) -> Bool) async throws {
        let deadline = now.adding(milliseconds: 10_000)
        while image.standby.map(isThere) != true {
            if now > deadline { throw Obstacle("this broker's metadata lags behind") }
            try await sleep(milliseconds: 2)
        }
    }

    // MARK: The brokers

    /// Asks the brokers at once, and joins their responses. If one fails, the result has its error beside what the others said.
    ///
    /// - Parameter brokers: nil for all that are not fenced.
    func ask(
        _ task: StandbyTask, of brokers: [BrokerID]? = nil, number: Int64 = 0,
        about choice: StandbyChoice? = nil
    ) async throws -> StandbyTaskResponse {
        var request = StandbyTaskRequest()
        (request.task, request.number) = (task.rawValue, number)
        (request.included, request.excluded) = (choice?.included ?? [], choice?.excluded ?? [])
        let brokers = brokers ?? image.brokers.values.filter { !$0.isFenced }.map(\.id)
        let all = Promise<[StandbyTaskResponse]>()
        let gathered = Gathered<StandbyTaskResponse>(brokers.count) { all.finish(.success($0)) }
        for (place, broker) in brokers.enumerated() {
            send(request, broker) { gathered.put($0, at: place) }
        }
        var joined = StandbyTaskResponse.with { $0.isFinal = true }
        for (broker, response) in zip(brokers, try await all.value) {
            if response.errorCode != 0 {
                let reason = response.errorMessage ?? "error \(response.errorCode)"
                (joined.errorCode, joined.errorMessage) = (
                    response.errorCode, "broker \(broker): \(reason)"
                )
            }
            joined.logs += response.logs
            joined.groups += response.groups
            joined.coordinators += response.coordinators
            joined.setAside += response.setAside.map { "\($0) on broker \(broker)" }
            joined.isFinal = joined.isFinal && response.isFinal
            joined.status = response.status
        }
        joined.coordinators.sort { $0.partition < $1.partition }
        return joined
    }

    /// Throws unless all brokers have responded, and exactly one for each partition of the coordinators' topic.
    func require(_ response: StandbyTaskResponse, covers topic: String) throws {
        if let reason = response.errorMessage { throw Obstacle(reason) }
        let wanted = image.topic(named: topic)?.partitions.map(\.index.rawValue) ?? []
        if response.coordinators.map(\.partition) == wanted { return }
        throw Obstacle("a partition of \(topic) has no coordinator")
    }
}

extension MetadataImage {
    /// The broker that stores a standby's points.
    var standbyKeeper: BrokerID? {
        brokers.keys.first(where: isActive) ?? brokers.values.first { !$0.isFenced }?.id
    }
}

/// The sentence of any error.
func sentence(_ error: any Error) -> String { (error as? Refusal)?.message ?? "\(error)" }
