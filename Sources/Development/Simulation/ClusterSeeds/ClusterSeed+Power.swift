internal import ApusMetadata
internal import ApusPrimitives

/// A log of which something was promised.
private struct KeptLog {
    let partition: TopicPartition
    /// Called when machines without power may have taken what is from an offset on.
    let lost: (Int) -> Void

    init(_ topic: String, _ index: Int, lost: @escaping (Int) -> Void) {
        partition = TopicPartition(topic: topic, partition: PartitionIndex(Int32(index)))
        self.lost = lost
    }
}

extension ClusterSeed {
    /// The machines go dark at once.
    func losePower(_ nodes: [SimulatedNode]) {
        let (logs, image) = (keptLogs, scene.nodes.image)
        let before = logs.map { ends(of: $0, on: nodes) }
        for node in nodes {
            node.losePower([.nothing, .everything, .random(seed: random.next())][random.below(3)])
        }
        for (log, before) in zip(logs, before) {
            let after = ends(of: log, on: nodes)
            if let image {
                powerLosses.note(log.partition, before: before, after: after, image)
            }
        }
        if let image { excuseLosses(image) }
        for node in nodes { startLater(node) }
    }

    /// Tells who keeps account of what may be gone by this metadata.
    func excuseLosses(_ image: MetadataImage) {
        if powerLosses.isEmpty { return }
        for log in keptLogs {
            guard let end = powerLosses.keptEnd(of: log.partition, image) else { continue }
            scene.trace?(.info, "\(log.partition) may have lost what is from \(end) on")
            log.lost(end)
        }
    }

    private var keptLogs: [KeptLog] {
        var logs =
            hasDefault ? [] : [KeptLog(PassingTopic.name, 0) { [passing] _ in passing.powerLost() }]
        // Any synced topic makes the coordinators' topics synced, and the side load has one.
        for index in 0..<Self.offsetsPartitions where !topic.isFlushed && sideLoad == nil {
            logs.append(
                KeptLog("__consumer_offsets", index) { [committers] _ in
                    for committer in committers { committer.powerLost() }
                })
        }
        for (index, history) in topic.histories.enumerated() {
            logs.append(KeptLog(topic.name, index) { history.powerLost(keeping: $0) })
        }
        return logs
    }

    private func ends(of log: KeptLog, on nodes: [SimulatedNode]) -> [BrokerID: Int] {
        var ends: [BrokerID: Int] = [:]
        for node in nodes {
            let stored = StoredLog(of: "\(log.partition)", on: node.content)
            ends[BrokerID(Int32(node.id))] = stored.end
        }
        return ends
    }
}
