import ApusCoordination
import ApusNetworking
import ApusPrimitives
import ApusTestDoubles
import ApusWireProtocol
import Synchronization

@testable import ApusConnections
@testable import ApusDaemon
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

/// Calls an observer with each text, on the thread that reports it.
final class Hook: LogSink {
    let minimum = LogLevel.debug
    private let observer = Mutex<@Sendable (String) -> Void>({ _ in })

    func observe(_ body: @escaping @Sendable (String) -> Void) { observer.withLock { $0 = body } }
    func report(_ text: String) { HeldLocks.asAnotherThread { observer.withLock { $0 }(text) } }
    func write(_: LogLevel, _ line: String) { report(line) }
}

/// The storage and network of a node, for tests that put its other parts together themselves.
final class NodeParts {
    let log = Hook()
    let configuration: BrokerConfiguration
    let world: World
    let network: EventLoopGroup
    let security: NodeSecurity
    let storage: Storage
    static let clusterID = "RRVzLMedSo-rF5n3f0zQCA"
    private let directory = "/tmp/apus-parts-\(UUID128.random(PosixRandom()))"

    /// - Parameter settings: `key=value`. There are two log directories.
    init(
        _ settings: [String], clock: any Clock, files: any FileSystem,
        background: any BackgroundWork = BackgroundThreads()
    ) throws {
        world = World(
            clock: clock, random: PosixRandom(), files: files, background: background, log: log)
        let arguments =
            (["log.dirs=\(directory)/first,\(directory)/second", BrokerFixture.unsynced] + settings)
            .flatMap { ["--override", $0] }
        let isController = settings.contains("process.roles=controller")
        let command = DaemonCommandLine(
            isController ? .controllerd : .brokerd, files: PosixFileSystem(), hostName: "localhost")
        guard case .format(let format) = command.parse(arguments + ["--format", Self.clusterID]),
            case .run(let configuration, _) = command.parse(arguments)
        else { throw FixtureError("the settings were refused: \(command.parse(arguments))") }
        try format.run(world)
        self.configuration = configuration
        network = try EventLoopGroup(count: 1, world: world)
        security = try NodeSecurity(configuration, world, network)
        storage = try Storage.open(configuration, world, network, security).0
    }

    deinit {
        network.shutdown(drainMilliseconds: 0)
        _ = storage.close()
        removeTree(directory)
    }
}

/// The partitions and coordinators of broker 1, with metadata that the test writes. Broker 2 has no address.
final class BrokerParts {
    let disk = HeldDisk(holding: "t-0")
    let clock: MovableClock
    let node: NodeParts
    let peers: PeerNetwork
    let partitions: PartitionSet
    let coordinators: Coordinators
    let publication: Publication
    private let controller: HeldController
    private var replay = MetadataReplay(from: MetadataImage(clusterID: NodeParts.clusterID))

    init(background: any BackgroundWork = BackgroundThreads(), clock: MovableClock = MovableClock())
        throws
    {
        self.clock = clock
        node = try NodeParts(
            ["listeners=PLAINTEXT://127.0.0.1:0", "replica.lag.time.max.ms=3600000"], clock: clock,
            files: FaultyFileSystem(disk), background: background)
        let (configuration, world) = (node.configuration, node.world)
        peers = node.security.brokers(over: node.network)
        controller = HeldController(loop: node.network.loops[0], image: try Self.brokers())
        partitions = PartitionSet(
            configuration, epoch: .none, storage: node.storage, cluster: controller, network: peers)
        let view = partitions.view
        coordinators = Coordinators(
            configuration, view: view, network: peers, world: world, controller: NoController(),
            memory: nil,
            damage: DamageWatch(
                configuration, storage: node.storage, view: view, network: peers, meter: nil)
        )
        publication = Publication(partitions: partitions, observer: coordinators) { _ in }
        try publish(Self.registrations)
    }

    deinit {
        partitions.stop()
        coordinators.stop()
        // On the loop, so that it follows the last proposal.
        controller.loop.execute { [controller] in controller.dropRequests() }
    }

    private static let registrations = [1, 2].map { (id: Int32) in
        var broker = RegisterBrokerRecord()
        (broker.brokerId, broker.fenced) = (id, false)
        return MetadataRecord.registerBroker(broker)
    }

    private static func brokers() throws -> MetadataImage {
        try MetadataImage(clusterID: "").applying(registrations, at: .zero, epoch: .zero)
    }

    func publish(_ records: [MetadataRecord]) throws {
        let next = replay.published.provenance.offset.advanced(by: 1)
        try replay.replay(records, at: next, epoch: .zero)
        let changes = replay.takeChanges()
        publication.publish(replay.published, changes)
    }

    /// Creates a topic of one partition. The first in-sync replica leads it, in epoch 0.
    func create(_ name: String, inSync: [Int32] = [1], lagging: [Int32] = []) throws {
        var topic = TopicRecord()
        (topic.name, topic.topicId) = (name, UUID128.random(PosixRandom()))
        var partition = PartitionRecord()
        (partition.partitionId, partition.topicId) = (0, topic.topicId)
        (partition.leader, partition.isr, partition.replicas) = (
            inSync[0], inSync, inSync + lagging
        )
        (partition.leaderEpoch, partition.partitionEpoch) = (0, 0)
        partition.directories = partition.replicas.map { _ in DirectoryID.unassigned }
        try publish([.topic(topic), .partition(partition)])
    }

    /// The partition "t-0", if it is served.
    var partition: Partition? { partitions.view.now.partitions(of: "t").first ?? nil }
}

private struct NoController: ControllerAccess {
    func call<Request: ControllerRequest>(
        _: Request, from _: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        answer(.failure(Refusal(.notController, "there is no controller")))
    }
}
