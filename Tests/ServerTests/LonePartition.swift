import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import LogCore
import Testing

@testable import ApusServer

/// The partition "t-0" without a broker around it. Broker 1 leads it in epoch 5.
final class LonePartition {
    let image: MetadataImage
    let settings: BrokerConfiguration
    let partition: Partition
    private let directory: LogDirectory

    init() throws {
        let image = try Self.image(leader: 1, epoch: 5)
        let topic = try #require(image.topic(named: "t"))
        let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
        self.image = image
        settings = try BrokerConfiguration()
        directory = try LogDirectory.open(
            "/tmp/apus-partition-\(UUID128.random(PosixRandom()))",
            world: .posix(log: CollectedLog()))
        partition = Partition(
            id: id, topicID: topic.id,
            log: try directory.createLog(id, topicID: topic.id, configuration: LogConfiguration()),
            leadership: Partition.Leadership(topic.partitions[0]),
            configuration: TopicConfiguration(overrides: [:], broker: settings),
            context: PartitionContext(
                node: BrokerID(1), clock: PosixClock(), maxLag: 30_000,
                life: { image.broker($0).map(BrokerLife.init) }, propose: { _, _ in }))
    }

    deinit { removeTree(directory.path) }

    /// - Parameter followers: all of them in sync.
    func elect(_ leader: Int32, epoch: Int32, followers: [Int32] = []) throws {
        let image = try Self.image(leader: leader, epoch: epoch, followers: followers)
        let topic = try #require(image.topic(named: "t"))
        partition.use(Partition.Leadership(topic.partitions[0]))
    }

    private static func image(leader: Int32, epoch: Int32, followers: [Int32] = []) throws
        -> MetadataImage
    {
        var topic = TopicRecord()
        (topic.name, topic.topicId) = ("t", TopicID(high: 1, low: 2))
        var partition = PartitionRecord()
        (partition.partitionId, partition.topicId) = (0, topic.topicId)
        let all = [leader] + followers
        (partition.replicas, partition.isr, partition.leader) = (all, all, leader)
        (partition.leaderEpoch, partition.partitionEpoch) = (epoch, 0)
        partition.directories = all.map { _ in UUID128(high: 3, low: 4) }
        return try MetadataImage(clusterID: "c").applying(
            [.topic(topic), .partition(partition)], at: .zero, epoch: .zero)
    }
}
