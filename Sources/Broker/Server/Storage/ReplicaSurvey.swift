internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Compares, at a start, the logs that are there with the replicas that this broker is to have.
///
/// A replica is where its log is found. One whose log is nowhere begins empty only if its records
/// cannot be in a directory that is missing: if the metadata assigns it to a directory that is there,
/// or to none while all directories are there that the broker had before. Else it is offline.
///
/// A replica counts only while its log is whole. If one that could be elected lacks records, the broker registers as
/// after a power cut, which takes it out of the in-sync and eligible sets. Other logs are compared at their first use.
///
/// Below metadata.version 3.7-IV2 the metadata knows no directories. Then the broker's own file says
/// which it had (`Storage.rememberedDirectories`), and replicas are offline for this broker alone.
struct ReplicaSurvey {
    /// What the metadata does not know yet: replicas by the id of the directory that they lie in. Those
    /// that may lie in a missing one, which is not known, are under `DirectoryID.lost`.
    private(set) var assignments: ReplicaPlaces = [:]
    /// Replicas that cannot be used, by the id of their missing directory.
    private(set) var offline: [UUID128: [TopicPartition]] = [:]
    /// Replicas that have no log and begin empty, though nobody else is in sync who could fill them.
    private(set) var empty: [TopicPartition] = []
    /// Of those that are offline: other brokers have replicas, and fill a new log.
    private var refilled: Set<TopicPartition> = []

    /// Before it returns, the storage knows for which replicas no log must be made.
    ///
    /// - Parameter image: as the broker's last life left it.
    /// - Throws: `StartError.log` for a replica with conflicting logs, and where the directories cannot be
    ///   remembered.
    init(_ storage: Storage, _ image: MetadataImage, node: BrokerID) throws(StartError) {
        let registered = Set(image.broker(node)?.directories ?? [])
        let before = registered.isEmpty ? storage.rememberedDirectories : registered
        let isComplete = before.isSubset(of: storage.directoryIDs)
        var withheld: [TopicID: Set<PartitionIndex>] = [:]
        for topic in image.topicsByName {
            for partition in topic.partitions {
                guard let assigned = partition.directory(on: node) else { continue }
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                let isAlone = partition.isr.allSatisfy { $0 == node }
                if !isComplete { try storage.deleteUnfinishedLogs(of: id) }
                var places = storage.places(of: id, topic.id)
                if places.count > 1 {
                    let kept = try storage.keepOneLog(
                        of: id, among: places, assigned: assigned,
                        hasPeers: partition.replicas.count > 1)
                    places = [kept]
                }
                if let place = places.first {
                    let directory = storage.directoryIDs[place]
                    if assigned != directory {
                        assignments[directory, default: []].append((topic.id, partition.index))
                    }
                    continue
                }
                let isUnassigned = [DirectoryID.unassigned, DirectoryID.migrating].contains(
                    assigned)
                if isUnassigned ? isComplete : storage.directoryIDs.contains(assigned) {
                    if partition.replicas.count > 1,
                        storage.directories.contains(where: { $0.missesRecords(of: id) })
                    {
                        continue
                    }
                    // A log of another topic in its place is told when it makes way.
                    if isAlone, storage.directories.allSatisfy({ $0.log(id) == nil }) {
                        empty.append(id)
                    }
                    continue
                }
                var missing = assigned
                if isUnassigned {
                    missing = DirectoryID.lost
                    assignments[missing, default: []].append((topic.id, partition.index))
                }
                offline[missing, default: []].append(id)
                if partition.replicas.count > 1 { refilled.insert(id) }
                withheld[topic.id, default: []].insert(partition.index)
            }
        }
        storage.withhold(withheld)
        let onlyReplicas = Set(offline.values.joined()).subtracting(refilled)
        for directory in storage.directories { directory.setAsideCopies(of: onlyReplicas) }
        if Self.lacksRecords(storage, image, node: node) { storage.noteLoss() }
        if image.metadataVersion.recordsDirectories { return }
        assignments = [:]
        // One that is missing is forgotten when nobody misses a replica.
        let missed = offline.isEmpty ? [] : before
        try storage.remember(missed.union(storage.directoryIDs))
    }

    /// Whether a replica that has peers and could be elected lacks records that it had. Opens those logs.
    private static func lacksRecords(
        _ storage: Storage, _ image: MetadataImage, node: BrokerID
    ) -> Bool {
        // The broker joins no in-sync set after its stop, but an image from before the stop may not show them all.
        let last = image.broker(node)
        let isFinal = last?.isActive == false && last?.epoch == storage.lastBrokerEpoch
        var found: [Log] = []
        for topic in image.topicsByName {
            for partition in topic.partitions
            where partition.replicas.count > 1 && partition.replicas.contains(node) {
                let electable =
                    partition.isr + partition.eligibleLeaderReplicas
                    + partition.lastKnownEligibleLeaderReplicas
                if isFinal, !electable.contains(node) { continue }
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                let own = storage.places(of: id, topic.id).compactMap {
                    storage.directories[$0].log(id)
                }
                if own.isEmpty, storage.directories.contains(where: { $0.missesRecords(of: id) }) {
                    return true
                }
                found += own
            }
        }
        let logs = found
        // A log that cannot be opened says why.
        storage.world.background.concurrently(logs.count) { _ = try? logs[$0].logEndOffset }
        return logs.contains { $0.loss != nil }
    }

    /// Tells the controller where the replicas lie; nil where it knows.
    ///
    /// - Parameter lost: for those that may lie in a missing directory; false for all others.
    func request(
        from broker: BrokerID, _ epoch: BrokerEpoch, ofLost lost: Bool
    ) -> AssignReplicasToDirsRequest? {
        let places = assignments.filter { ($0.key == DirectoryID.lost) == lost }
        return places.isEmpty ? nil : AssignReplicasToDirsRequest(places, of: broker, epoch)
    }

    /// Tells the operator what is offline and what begins empty, and what to do.
    func log(_ storage: Storage) {
        if !empty.isEmpty {
            storage.world.log(
                .warn,
                "partitions of this broker have no log and begin empty: \(empty.firstFew). Where they "
                    + "had records, their directories were removed: stop the broker and restore them"
            )
        }
        let hints = [
            (" Not usable at this start: ", storage.unusableDirectories),
            (" Empty until now, so perhaps without its disk: ", storage.newDirectories),
        ].map { $1.isEmpty ? "" : "\($0)\($1.joined(separator: ", "))." }.joined()
        for id in offline.keys.sorted() {
            let directory = id == DirectoryID.lost ? "" : " (directory.id=\(id))"
            let all = offline[id] ?? []
            let (returning, lost) = (
                all.filter(refilled.contains), all.filter { !refilled.contains($0) }
            )
            if !returning.isEmpty {
                storage.world.log(
                    .warn,
                    "replicas of this broker were in a log directory\(directory) that is "
                        + "not in log.dirs: \(returning.firstFew). They are recreated once another "
                        + "broker leads, and catch up from it.\(hints)"
                )
            }
            if !lost.isEmpty {
                storage.world.log(
                    .error,
                    "partitions of this broker are offline: \(lost.firstFew). Their log "
                        + "directory\(directory) is not in log.dirs: mount it or add it there, "
                        + "and restart.\(hints) To give up their records, delete the topics")
            }
        }
    }
}

extension Storage {
    /// The directories that hold a log which can be the replica's.
    func places(of partition: TopicPartition, _ topicID: TopicID) -> [Int] {
        directories.indices.filter { index in
            guard let log = directories[index].log(partition) else { return false }
            return log.topicID == topicID || log.topicID == .zero
        }
    }
}
