import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusSettings
import ApusWireProtocol

@testable import ApusReplication

/// Broker 1's replica of a partition that broker 2 leads, with a log in a temporary directory.
final class FollowingReplica {
    private struct Silence: LogSink {
        let minimum = LogLevel.error

        func write(_: LogLevel, _: String) {}
    }

    let partition: Partition
    private let directory: LogDirectory

    /// - Parameter settings: the topic's overrides.
    init(settings: [String: String] = [:]) throws {
        let broker = try BrokerConfiguration(["log.acknowledge.after.flush": "false"])
        let topic = TopicConfiguration(overrides: settings, broker: broker)
        let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
        let topicID = TopicID(high: 1, low: 2)
        directory = try LogDirectory.open(
            "/tmp/apus-follower-\(UUID128.random(PosixRandom()))", world: .posix(log: Silence()))
        let log = try directory.createLog(
            id, topicID: topicID, configuration: LogConfiguration(topic, broker: broker))
        partition = Partition(
            id: id, topicID: topicID, log: log,
            leadership: Self.leadership(inSync: [1, 2], change: 0), configuration: topic,
            context: PartitionContext(
                node: BrokerID(1), clock: PosixClock(), maxLag: 30_000, life: { _ in nil },
                propose: { _ in }))
    }

    deinit { PosixFileSystem().removeTree(directory.path) }

    /// - Parameter change: the partition epoch.
    static func leadership(inSync: [Int32], change: Int32) -> Leadership {
        Leadership(
            leader: BrokerID(2), epoch: LeaderEpoch(5), isUnclean: false, recovery: .init(),
            assignment: LeaderRole.Assignment(
                replicas: [1, 2, 3].map { BrokerID($0) }, inSync: inSync.map { BrokerID($0) },
                partitionEpoch: PartitionEpoch(change)),
            inSyncLimit: 3, adding: [])
    }

    /// Copies one response of the leader, which has a batch without a key for each size.
    func copy(valueSizes: [Int]) throws {
        let start = try partition.currentLog.logEndOffset
        var records: [UInt8] = []
        var end = start
        for size in valueSizes {
            var builder = RecordBatchBuilder(baseOffset: end, leaderEpoch: LeaderEpoch(5))
            builder.append(
                timestamp: Timestamp(1), key: nil, value: Bytes(Array(repeating: 7, count: size)))
            records += try builder.build().array
            end = end.advanced(by: 1)
        }
        try partition.copy(
            Bytes(records), in: partition.generation, at: start, highWatermark: end, logStart: .zero
        )
    }
}
