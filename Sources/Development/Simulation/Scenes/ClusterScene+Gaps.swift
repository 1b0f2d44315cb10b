internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

extension ClusterScene {
    /// Requires of the logs on all disks that they have a gap only after a known loss, and never at their end.
    /// `__transaction_state` is exempt, because its gap fences producers after any loss.
    ///
    /// - Parameters:
    ///   - brokers: nil for the scene's nodes.
    ///   - hasKnownLoss: whether the topic with this name may have had one.
    func requireLegalGaps(on brokers: [SimulatedNode]? = nil, hasKnownLoss: (String) -> Bool)
        throws(Violation)
    {
        let brokers = brokers ?? nodes
        let topics = brokers.image?.topicsByName.filter { $0.name != CoordinatorTopic.transactions }
        var skipping: Set<String> = []
        // A follower may copy a gap and its record in two fetches.
        try eventually(within: 5000) {
            for topic in topics ?? [] {
                for partition in topic.partitions {
                    let name = "\(topic.name)-\(partition.index)"
                    for node in brokers.replicas(of: partition) {
                        let batches = StoredLog(of: name, on: node.content).allBatches
                        if let gap = batches.first(where: \.isGap), !skipping.contains(name) {
                            guard judge.excuse(.skippedOffsets, if: hasKnownLoss(topic.name)) else {
                                return "\(name) has no gap without a known loss: \(gap.text)"
                            }
                            skipping.insert(name)
                        }
                        if batches.last?.isGap == true {
                            return "\(name) does not end in a gap on node \(node.id)"
                        }
                    }
                }
            }
            return nil
        }
        try requireLegal()
    }
}

extension [SimulatedNode] {
    func replicas(of partition: PartitionImage) -> [SimulatedNode] {
        filter { partition.replicas.contains(BrokerID(Int32($0.id))) }
    }
}

extension StoredLog {
    /// Also those after offsets that compaction has removed.
    var allBatches: [Batch] { Batch.all(in: Bytes(content)) }
}

extension StoredLog.Batch {
    var isGap: Bool { OffsetGap.isSize(Int64(end - start)) }
}
