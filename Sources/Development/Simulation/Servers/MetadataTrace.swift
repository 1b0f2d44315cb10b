internal import ApusMetadata
internal import ApusPrimitives

/// Says in a trace what becomes of the partitions: who leads, who is in sync, who else may lead.
struct MetadataTrace {
    let log: any LogSink
    private var lines: [TopicPartition: String] = [:]

    init(_ log: any LogSink) { self.log = log }

    mutating func note(_ image: MetadataImage) {
        for topic in image.topicsByName {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                let line = Self.line(partition)
                if lines.updateValue(line, forKey: id) != line {
                    log.write(.info, "\(id): \(line)")
                }
            }
        }
    }

    private static func line(_ partition: PartitionImage) -> String {
        func ids(_ brokers: [BrokerID]) -> String {
            brokers.map { "\($0.rawValue)" }.joined(separator: " ")
        }
        let others = [
            ("eligible", partition.eligibleLeaderReplicas),
            ("last known eligible", partition.lastKnownEligibleLeaderReplicas),
            ("coming", partition.addingReplicas), ("going", partition.removingReplicas),
        ]
        return "leader \(partition.leader.rawValue) in epoch \(partition.leaderEpoch), in sync "
            + "\(ids(partition.isr)) of \(ids(partition.replicas))"
            + others.filter { !$0.1.isEmpty }.map { ", \($0.0) \(ids($0.1))" }.joined()
    }
}
