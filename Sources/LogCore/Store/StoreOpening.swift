internal import ApusLogEngine
internal import ApusPrimitives

/// Reconciles the catalog with the directories when a store is opened: topics that a crash left half
/// made are made whole, and those that it left half deleted are deleted.
///
/// In the directory of a cluster's member it changes neither, and leaves the logs unclaimed. So retention
/// and compaction pass them over, and the checkpoints keep the broker's high watermarks.
struct StoreOpening {
    private let directory: LogDirectory
    private let world: World
    private let transactions: TransactionGate
    private let isClusterMember: Bool

    init(
        directory: LogDirectory, world: World, _ transactions: TransactionGate,
        isClusterMember: Bool
    ) {
        self.isClusterMember = isClusterMember
        self.directory = directory
        self.world = world
        self.transactions = transactions
    }

    /// False for the directory of a cluster's member that has no inventory, because a store adds no file there. It is
    /// asked before the directory is locked: if a broker has it, opening fails anyway.
    static func keepsInventory(in path: String, _ files: any FileSystem) -> Bool {
        (try? files.attributes(path + "/" + InventoryLine.fileName)) != nil
            || (try? ClusterMembership(path: path, files: files).isMember()) != true
    }

    /// Also ends unfinished transactions. On a full disk it uses the store's reserve.
    func run() throws(LogStoreError) -> LogStore.State {
        let reserve = transactions.reserve
        // Recovery has left these for lack of space. Any other error comes when the log is used.
        for log in directory.logs(where: { !$0.isSound && !$0.isDamaged }) {
            try? reserve.spend(.all) { () throws(LogStoreError) in
                do throws(LogError) { _ = try log.logEndOffset } catch {
                    throw LogStoreError(error)
                }
            }
        }
        defer { reserve.refill() }
        let stored = try UnlistedTopics(in: directory).completedCatalog()
        if !isClusterMember { try requireOwnLogs(of: stored) }
        // First, so that no marker goes to a log that is too short. A member's cursors are its cluster's.
        if !isClusterMember { LossCheck(directory, stored).run() }
        return try reserve.spend(.all) { () throws(LogStoreError) in
            try StoreDirectory.endTransactions(in: directory)
            return try reconcile(stored)
        }
    }

    /// Throws if a partition's directory is that of another topic, or of an earlier one of the same name. Only a broker can
    /// create a topic again without changing its line.
    private func requireOwnLogs(of catalog: TopicCatalog) throws(LogStoreError) {
        let stranger = directory.logs.first { log in
            guard let line = catalog[log.topicPartition.topic] else { return false }
            return line.state == .live && line.cluster == nil
                && ![line.id, .zero].contains(log.topicID)
        }
        guard let stranger,
            (try? world.files.attributes(directory.path + "/meta.properties")) == nil
        else { return }
        try? directory.close(brokerEpoch: directory.report.brokerEpoch)
        throw .damaged(
            file: stranger.directoryPath, position: 0,
            reason: "it belongs to another topic than the \"\(stranger.topicPartition.topic)\" of "
                + "\(TopicCatalog.fileName); move it out of the store, and put the right directory back or "
                + "accept the loss. If \(TopicCatalog.fileName) is the older one, remove that file instead"
        )
    }

    private func reconcile(_ stored: TopicCatalog) throws(LogStoreError) -> LogStore.State {
        var catalog = stored
        var topics: [ExactString: TopicCore] = [:]
        do throws(LogError) {
            let found = Dictionary(grouping: directory.logs, by: \.topicPartition.topic)
            for line in stored.lines {
                catalog[line.name] = try finish(line, found[line.name] ?? [])
            }
            for logs in byTopic() {
                let topic = topic(of: logs, catalog[logs[0].topicPartition.topic])
                topics[topic.name] = topic
            }
        } catch {
            throw LogStoreError(error)
        }
        // A topic without any directory is still listed: its records are missing, not deleted.
        for line in catalog.lines where topics[line.name] == nil {
            topics[line.name] = TopicCore(
                name: line.name, id: line.id,
                partitions: Array(repeating: nil, count: line.partitions),
                settings: line.settings)
        }
        if catalog != stored, !isClusterMember {
            try catalog.write(in: directory.path, world.files)
        }
        return LogStore.State(topics: topics, catalog: catalog)
    }

    /// Does what a crash interrupted. Returns the topic's line in the new catalog, if it has one.
    ///
    /// - Parameter logs: those of the topic's name.
    private func finish(
        _ line: TopicCatalog.Line, _ logs: [Log]
    ) throws(LogError) -> TopicCatalog.Line? {
        let others = logs.contains { $0.topicID != line.id && $0.topicID != .zero }
        if isClusterMember { return line.state == .live && !others && !logs.isEmpty ? line : nil }
        switch line.state {
        case .deleting:
            try TopicLogs(directory).deleteLogs(of: line)
            return nil
        case .live, .creating:
            // Somebody else has made a new topic of that name: the line is not about that one.
            if others { return nil }
            if line.state == .live {
                // The cluster that has adopted the topic has deleted it.
                if line.cluster != nil && logs.isEmpty { return nil }
                return try TopicLogs(directory).finishAddingPartitions(line)
            }
            // Its creation had not begun, or was undone on a full disk.
            if logs.isEmpty { return nil }
            _ = try TopicCore.create(
                line, in: directory, clock: world.clock, transactions)
            var live = line
            live.state = .live
            return live
        }
    }

    /// The directory's logs, a topic at a time, each by partition.
    private func byTopic() -> [[Log]] {
        var topics: [[Log]] = []
        for log in directory.logs {
            if topics.last?[0].topicPartition.topic == log.topicPartition.topic {
                topics[topics.count - 1].append(log)
            } else {
                topics.append([log])
            }
        }
        return topics
    }

    private func topic(of logs: [Log], _ line: TopicCatalog.Line?) -> TopicCore {
        let name = logs[0].topicPartition.topic
        let highest = logs.reduce(0) { max($0, Int($1.topicPartition.partition.rawValue)) }
        // The number comes from a directory's name: no table may grow as large as that says.
        let count = max(
            line?.partitions ?? 0, min(highest + 1, TopicCatalog.partitionCounts.upperBound))
        var partitions = [PartitionCore?](repeating: nil, count: count)
        for log in logs {
            let index = Int(log.topicPartition.partition.rawValue)
            if index < count {
                partitions[index] = PartitionCore(log, clock: world.clock, transactions)
            }
        }
        let settings = line?.settings ?? UnlistedTopics.settings(of: name)
        let id = line?.id ?? logs.lazy.map(\.topicID).first { $0 != .zero } ?? .zero
        let topic = TopicCore(name: name, id: id, partitions: partitions, settings: settings)
        if isClusterMember {
            for partition in topic.present { partition.storeLog.refuseAppends() }
            return topic
        }
        if let line, line.cluster == nil, count > line.partitions {
            world.log(
                .warn,
                "\(TopicCatalog.fileName) gives topic \"\(name)\" \(line.partitions.counted("partition")), but "
                    + "\(name)-\(highest) is taken for one too; if that is a copy, close the store and "
                    + "move it out of the store's directory")
        }
        if settings.deletesAfterCursors.contains(TopicSettings.lostCursors) {
            world.log(
                .warn,
                "topic \"\(name)\" has lost cursors, so it \(TopicSettings.lostCursorsAdvice)")
        }
        for log in logs where log.topicID != id { restore(id, to: log, settings) }
        topic.earlierCounts.withLock { $0 = line?.earlierCounts ?? [] }
        topic.use(topic.settings)
        return topic
    }

    /// Writes the id of a log anew that has lost it; what cannot be written is tried at the next
    /// opening. Cursors know a topic by its id.
    private func restore(_ id: TopicID, to log: Log, _ settings: TopicSettings) {
        do throws(LogError) {
            try directory.adoptLog(
                log.topicPartition, topicID: id, configuration: settings.logConfiguration)
            world.log(
                .warn,
                "log \(log.topicPartition) had no topic id: it now has that of the topic with its name"
            )
        } catch {
            world.log(.warn, "topic id of log \(log.topicPartition): \(error)")
        }
    }
}
