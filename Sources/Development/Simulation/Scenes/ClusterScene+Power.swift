internal import ApusMetadata
internal import ApusPrimitives

/// Power cuts of the whole site.
extension ClusterScene {
    private var topics: [TopicImage] { nodes.image.map { Array($0.topicsByName) } ?? [] }

    /// All machines go dark at once.
    ///
    /// A kernel writes files back when it likes, so some logs are on all disks by then. What one log has then
    /// outlives what it depends on in another.
    func blackOut(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for topic in topics {
            for partition in topic.partitions where random.chance(2) {
                writeBack("\(topic.name)-\(partition.index)")
            }
        }
        for node in nodes {
            node.losePower(random.chance(2) ? .nothing : .random(seed: random.next()))
        }
    }

    /// As `blackOut`. Returns for each partition of the topic the offsets whose records may be gone.
    func blackOut(seed: UInt64, watching name: String) -> [Range<Int>] {
        offsetsAtRisk(in: name) { blackOut(seed: seed) }
    }

    /// For each partition of the topic, the offsets whose records `cutPower` may have taken.
    func offsetsAtRisk(in name: String, from cutPower: () -> Void) -> [Range<Int>] {
        let partitions = nodes.image?.topic(named: name)?.partitions ?? []
        func logs(of partition: PartitionImage) -> [StoredLog] {
            nodes.replicas(of: partition).map {
                StoredLog(of: "\(name)-\(partition.index)", on: $0.content)
            }
        }
        let ends = partitions.map { logs(of: $0).compactMap(\.allBatches.last?.end).max() ?? 0 }
        cutPower()
        return zip(partitions, ends).map { partition, end in
            Int(min(StoredLog.commonEnd(of: logs(of: partition)), end))..<Int(end)
        }
    }

    /// The kernels of all machines write the segments of this log to disk.
    func writeBack(_ log: String) {
        for node in nodes {
            node.change { disk in
                for directory in directories { disk.writeBack(log, in: directory) }
            }
        }
    }

    /// As `writeBack`, for all partitions of these topics.
    func writeBack(topics names: [String]) {
        for topic in topics where names.contains(topic.name) {
            for partition in topic.partitions { writeBack("\(topic.name)-\(partition.index)") }
        }
    }

    /// Cuts the power of a healthy cluster, and leaves one node down while `meanwhile` runs.
    func withoutOneAfterBlackout(
        seed: UInt64, within limit: Int64, meanwhile: () throws(Violation) -> Void
    ) throws(Violation) {
        try waitUntilInSync(within: limit)
        let absent = nodes[Int(seed % UInt64(nodes.count))]
        trace?(.info, "a power cut, after which node \(absent.id) stays down")
        blackOut(seed: seed)
        for node in nodes where node !== absent { node.start() }
        try meanwhile()
        try heal(within: limit)
    }

    /// Until all nodes are up, and know that every partition has a leader and all its replicas in sync.
    func waitUntilInSync(within limit: Int64) throws(Violation) {
        try eventually(within: limit) {
            for topic in topics {
                for partition in topic.partitions
                where partition.isr.count < partition.replicas.count || partition.leader == .none {
                    return
                        "\(topic.name)-\(partition.index) is healthy: leader \(partition.leader), "
                        + "in sync \(partition.isr)"
                }
            }
            return nodes.allSatisfy(\.isUp) && nodes.agree
                ? nil : "all nodes have the same metadata"
        }
    }
}

extension StoredLog {
    /// The offset from which some of the logs have nothing, or other batches than the rest.
    fileprivate static func commonEnd(of logs: [StoredLog]) -> Int64 {
        let all = logs.map(\.batches)
        let disputed = Dictionary(grouping: Set(all.joined()), by: \.start).filter { $1.count > 1 }
        return (all.map { $0.last?.end ?? 0 } + disputed.keys).min() ?? 0
    }
}

extension DiskState {
    fileprivate mutating func writeBack(_ log: String, in root: String) {
        guard case .directory(let parent)? = node(root),
            case .directory(let directory)? = node("\(root)/\(log)")
        else { return }
        for (name, entry) in directories[directory]?.current ?? [:] where name.hasSuffix(".log") {
            if case .file(let id) = entry { synchronize(file: id) }
        }
        synchronize(directory: directory)
        synchronize(directory: parent)
    }
}
