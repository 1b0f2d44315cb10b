import ApusConnections
import ApusLogEngine
import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusSettings
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import Synchronization
import Testing

@testable import ApusReplication

/// Stands in for the controller. It commits what the test says, and every proposal with a current partition epoch.
final class ScriptedController: Sendable {
    typealias Subscriber = @Sendable (MetadataImage, MetadataChanges) -> Void
    private struct State {
        var replay = MetadataReplay(from: MetadataImage(clusterID: "cluster"))
        var subscribers: [Subscriber] = []

        mutating func commit(_ records: [MetadataRecord]) {
            let next = replay.published.provenance.offset.advanced(by: 1)
            do { try replay.replay(records, at: next, epoch: .zero) } catch { Issue.record(error) }
            let changes = replay.takeChanges()
            for subscriber in subscribers { subscriber(replay.published, changes) }
        }
    }
    private let state = Mutex(State())

    var image: MetadataImage { state.withLock { $0.replay.published } }

    func subscribe(_ subscriber: @escaping Subscriber) {
        state.withLock { $0.subscribers.append(subscriber) }
    }

    func commit(_ records: [MetadataRecord]) { state.withLock { $0.commit(records) } }

    func close() { state.withLock { $0.subscribers = [] } }

    /// For a request with one partition.
    func decide(_ request: AlterPartitionRequest) -> AlterPartitionResponse {
        let (topicID, proposal) = (request.topics[0].topicId, request.topics[0].partitions[0])
        var result = AlterPartitionResponse.PartitionData()
        result.isr = proposal.newIsrWithEpochs.map(\.brokerId)
        result.partitionEpoch = proposal.partitionEpoch + 1
        var change = PartitionChangeRecord()
        (change.topicId, change.partitionId, change.isr) = (topicID, 0, result.isr)
        let isCurrent = state.withLock { [change] state in
            let current = state.replay.published.topic(topicID)?.partitions[0].partitionEpoch
            guard current?.rawValue == proposal.partitionEpoch else { return false }
            state.commit([.partitionChange(change)])
            return true
        }
        if !isCurrent { result.errorCode = ErrorCode.invalidUpdateVersion.rawValue }
        var topic = AlterPartitionResponse.TopicData()
        (topic.topicId, topic.partitions) = (topicID, [result])
        var response = AlterPartitionResponse()
        response.topics = [topic]
        return response
    }
}

/// Background threads that can refuse one sync, as a full lane does.
final class RefusingThreads: BackgroundWork {
    private let threads = BackgroundThreads()
    private let refuses = Atomic(false)

    func refuseNextSync() { refuses.store(true, ordering: .relaxed) }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        if lane == .durability, refuses.exchange(false, ordering: .relaxed) { return false }
        return threads.submit(to: lane, job)
    }
}

/// One broker's replicas, with two log directories, one loop and a `FetchServer`.
final class ReplicaNode {
    private struct Cluster: ClusterControl {
        let loop: any EventLoop
        let controller: ScriptedController

        var newestImage: MetadataImage { controller.image }
        func life(of broker: BrokerID) -> BrokerIncarnation? {
            newestImage.broker(broker).map(BrokerIncarnation.init)
        }
        func send(
            _ request: AlterPartitionRequest,
            _ completion: @escaping @Sendable (Result<AlterPartitionResponse, Refusal>) -> Void
        ) { completion(.success(controller.decide(request))) }
        func send(
            _: AssignReplicasToDirsRequest,
            _ completion:
                @escaping @Sendable (Result<AssignReplicasToDirsResponse, Refusal>) -> Void
        ) { completion(.success(AssignReplicasToDirsResponse())) }

        func send(
            _: AlterArchivesRequest,
            _: @escaping @Sendable (Result<AlterArchivesResponse, Refusal>) -> Void
        ) {}
    }
    private struct Silent: LeadershipObserver, LogSink {
        let minimum = LogLevel.error
        func write(_: LogLevel, _: String) {}
        func metadataWillChange(to _: MetadataImage) {}
        func replicasChanged() {}
    }

    let background = RefusingThreads()
    let storage: Storage
    let partitions: PartitionSet
    let moves: ReplicaMoves
    let registration: MetadataRecord
    private let network: EventLoopGroup
    private let root = "/tmp/apus-replica-\(UUID128.random(PosixRandom()))"

    init(_ id: Int32, _ controller: ScriptedController, flushes: Bool) throws {
        let world = World(
            clock: PosixClock(), random: PosixRandom(), files: PosixFileSystem(),
            background: background, log: Silent())
        let paths = ["\(root)/first", "\(root)/second"]
        let configuration = try BrokerConfiguration([
            "node.id": "\(id)", "log.dirs": paths.joined(separator: ","),
            "log.acknowledge.after.flush": "\(flushes)",
        ])
        storage = Storage(
            world: world, clusterID: "cluster",
            directories: try paths.map { try LogDirectory.open($0, world: world) },
            directoryIDs: paths.map { _ in .random(world.random) }, newDirectories: [],
            unusableDirectories: [])
        network = try EventLoopGroup(count: 1, world: world)
        partitions = PartitionSet(
            configuration, epoch: .none, storage: storage,
            cluster: Cluster(loop: network.loops[0], controller: controller),
            network: PeerNetwork(
                sockets: network, tls: nil, credentials: nil, random: world.random,
                log: RateLimitedLog(world.log)))
        let publication = Publication(partitions: partitions, observer: Silent()) { _ in }
        moves = ReplicaMoves(
            storage: storage, view: partitions.view, publication: publication,
            listDirectory: storage.directories[0].path)
        controller.subscribe { image, changes in
            _ = world.background.submit(to: .publication) { publication.publish(image, changes) }
        }
        let address = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "PLAINTEXT", options: ListenerOptions()
        ) { [view = partitions.view] _ in FetchServer(view) }.endpoint
        var endpoint = RegisterBrokerRecord.BrokerEndpoint()
        (endpoint.name, endpoint.host, endpoint.port) = ("PLAINTEXT", address.host, address.port)
        var broker = RegisterBrokerRecord()
        (broker.brokerId, broker.fenced, broker.endPoints) = (id, false, [endpoint])
        registration = .registerBroker(broker)
    }

    deinit {
        partitions.stop()
        network.shutdown(drainMilliseconds: 0)
        _ = storage.close()
        PosixFileSystem().removeTree(root)
    }

    /// The replica of "t-0".
    var partition: Partition {
        get throws { try partitions.view.now.replica("t", 0) }
    }

    /// When this returns, the fetcher knows.
    func setFetching(_ isOn: Bool) throws {
        partitions.control.pauseFetching(isOn ? [] : [try partition.id])
        for _ in 0..<2 {
            let done = DispatchSemaphore(value: 0)
            network.loops[0].execute { done.signal() }
            try #require(done.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
        }
    }

    /// Moves the replica to the other log directory, and runs `body` between the copying and the switch. Returns
    /// whether it has moved. The log must not be empty.
    func move(beforeSwitch body: () throws -> Void) throws -> Bool {
        let partition = try partition
        let target = try #require(storage.directories.first { $0.log(partition.id) == nil })
        let gate = DispatchSemaphore(value: 0)
        _ = background.submit(to: .publication) { gate.wait() }
        do {
            defer { gate.signal() }
            try #require(moves.begin(partition.id, to: target.path) == .noError)
            let end = try partition.currentLog.logEndOffset
            try eventually { try moves.futureLog(in: target)?.logEndOffset == end }
            try body()
        }
        try eventually { !moves.isMoving(partition.id) }
        return partition.currentLog === target.log(partition.id)
    }

    /// Appends a record with acks=all. The result waits for the error code that a producer would get.
    func produce(_ value: String) throws -> () throws -> ErrorCode {
        let now = PosixClock().wall()
        var builder = RecordBatchBuilder()
        builder.append(timestamp: now, key: nil, value: Bytes(value))
        let result = try partition.append(try builder.build(), acks: -1, now: now)
        let outcome = Outcome()
        try partition.whenAcknowledged(result) { refusal in
            outcome.code.withLock { $0 = refusal?.code ?? .noError }
        }
        return {
            try eventually { outcome.code.withLock { $0 != nil } }
            return try #require(outcome.code.withLock { $0 })
        }
    }

    private final class Outcome: Sendable {
        let code = Mutex<ErrorCode?>(nil)
    }

    /// The values of all records in the log, committed or not.
    func values() throws -> [String] {
        var batches = try LogBatches(of: try partition.currentLog, pieceBytes: 1 << 16)
        var values: [String] = []
        while let batch = try batches.nextBatch() {
            var cursor = try batch.records(decompressionLimit: 1 << 16)
            values += try cursor.rest().map {
                String(decoding: $0.value?.array ?? [], as: UTF8.self)
            }
        }
        return values
    }
}

/// Brokers 1 to 3, each with a replica of "t-0". Broker 1 leads it.
final class ReplicaCluster {
    private static let topicID = TopicID(high: 1, low: 2)

    let controller = ScriptedController()
    let nodes: [ReplicaNode]

    init(inSync: [Int32] = [1, 2, 3], flushes: Bool = false) throws {
        nodes = try [1, 2, 3].map { [controller] in
            try ReplicaNode($0, controller, flushes: flushes)
        }
        var topic = TopicRecord()
        (topic.name, topic.topicId) = ("t", Self.topicID)
        var partition = PartitionRecord()
        (partition.topicId, partition.partitionId) = (Self.topicID, 0)
        (partition.leader, partition.isr, partition.replicas) = (1, inSync, [1, 2, 3])
        (partition.leaderEpoch, partition.partitionEpoch) = (0, 0)
        partition.directories = partition.replicas.map { _ in DirectoryID.unassigned }
        controller.commit(nodes.map(\.registration) + [.topic(topic), .partition(partition)])
        try waitForMetadata()
    }

    deinit { controller.close() }

    subscript(id: Int) -> ReplicaNode { nodes[id - 1] }

    var inSync: [Int32] {
        controller.image.topic(Self.topicID)?.partitions[0].isr.map(\.rawValue) ?? []
    }

    /// When this returns, every broker knows.
    func elect(_ leader: Int32) throws {
        var change = PartitionChangeRecord()
        (change.topicId, change.partitionId, change.leader) = (Self.topicID, 0, leader)
        controller.commit([.partitionChange(change)])
        try waitForMetadata()
    }

    private func waitForMetadata() throws {
        let offset = controller.image.provenance.offset
        try eventually {
            nodes.allSatisfy { $0.partitions.view.now.image.provenance.offset >= offset }
        }
    }
}
