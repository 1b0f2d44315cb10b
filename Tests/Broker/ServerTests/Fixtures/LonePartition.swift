import ApusLogEngine
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusSettings

/// The partition "t-0" without a broker around it. Broker 1 leads it in epoch 5. Brokers 1 to 3 live.
final class LonePartition {
    let image: MetadataImage
    let settings: BrokerConfiguration
    let partition: Partition
    /// Has a line for each proposal to the controller.
    let proposed = CollectedLog()
    private let directory: LogDirectory

    init(files: any FileSystem = PosixFileSystem()) throws {
        let image = try Self.image(leader: 1, epoch: 5)
        let topic = try #require(image.topic(named: "t"))
        let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
        self.image = image
        settings = try BrokerConfiguration(["log.acknowledge.after.flush": "false"])
        directory = try LogDirectory.open(
            "/tmp/apus-partition-\(UUID128.random(PosixRandom()))",
            world: World(
                clock: PosixClock(), random: PosixRandom(), files: files,
                background: World.posix(log: CollectedLog()).background, log: CollectedLog()))
        partition = Partition(
            id: id, topicID: topic.id,
            log: try directory.createLog(id, topicID: topic.id, configuration: LogConfiguration()),
            leadership: Leadership(topic.partitions[0]),
            configuration: TopicConfiguration(overrides: [:], broker: settings),
            context: PartitionContext(
                node: BrokerID(1), clock: PosixClock(), maxLag: 30_000,
                life: { image.broker($0).map(BrokerIncarnation.init) },
                propose: { [proposed] in
                    proposed.write(.info, "\($0.id): \($0.openProposal?.inSync ?? [])")
                }))
    }

    deinit { removeTree(directory.path) }

    var firstSegment: String { "\(directory.path)/t-0/00000000000000000000.log" }

    /// - Parameters:
    ///   - followers: those in sync.
    ///   - lagging: the other replicas.
    ///   - change: the partition epoch.
    func elect(
        _ leader: Int32, epoch: Int32, followers: [Int32] = [], lagging: [Int32] = [],
        change: Int32 = 0
    ) throws {
        let image = try Self.image(
            leader: leader, epoch: epoch, followers: followers, lagging: lagging, change: change)
        let topic = try #require(image.topic(named: "t"))
        partition.apply(Leadership(topic.partitions[0]))
    }

    /// Makes broker 1 the leader in epoch 6, alone in sync, as after a loss of records.
    func electAfterLoss(
        lagging: [Int32] = [], hasFlushedRecords: Bool = false, gapEnd: Int64 = 0,
        ceiling: Int64 = 0, lostEnd: Int64 = 0, change: Int32 = 0
    )
        throws
    {
        let image = try Self.image(leader: 1, epoch: 6, lagging: lagging, change: change)
        var leadership = Leadership(try #require(image.topic(named: "t")).partitions[0])
        leadership.isUnclean = true
        leadership.recovery.hasFlushedRecords = hasFlushedRecords
        leadership.recovery.gapEnd = Offset(gapEnd)
        leadership.recovery.ceiling = Offset(ceiling)
        leadership.recovery.lostEnd = Offset(lostEnd)
        partition.apply(leadership)
    }

    func configure(_ overrides: [String: String]) {
        partition.configure(
            TopicConfiguration(overrides: overrides, broker: settings), log: LogConfiguration())
    }

    /// The follower says that it has all below the offset.
    func fetch(by follower: Int32, from offset: Int64) throws {
        _ = try partition.read(
            by: FetchingFollower(id: BrokerID(follower), brokerEpoch: .none), in: .none,
            from: Offset(offset),
            lastEpoch: .none, logStart: .zero, maxBytes: 1000, minOneBatch: true, isNews: true)
    }

    private static func image(
        leader: Int32, epoch: Int32, followers: [Int32] = [], lagging: [Int32] = [],
        change: Int32 = 0
    ) throws -> MetadataImage {
        let brokers = (1...3 as ClosedRange<Int32>).map { id in
            var broker = RegisterBrokerRecord()
            (broker.brokerId, broker.fenced) = (id, false)
            return MetadataRecord.registerBroker(broker)
        }
        var topic = TopicRecord()
        (topic.name, topic.topicId) = ("t", TopicID(high: 1, low: 2))
        var partition = PartitionRecord()
        (partition.partitionId, partition.topicId) = (0, topic.topicId)
        (partition.leader, partition.isr) = (leader, [leader] + followers)
        partition.replicas = partition.isr + lagging
        (partition.leaderEpoch, partition.partitionEpoch) = (epoch, change)
        partition.directories = partition.replicas.map { _ in UUID128(high: 3, low: 4) }
        return try MetadataImage(clusterID: "c").applying(
            brokers + [.topic(topic), .partition(partition)], at: .zero, epoch: .zero)
    }
}

extension Partition {
    /// As a request would find it, which starts the leader epoch.
    var highWatermark: Offset {
        get throws { try withState { try highWatermark(&$0) } }
    }
}
