package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
package import ApusSettings

/// A replica that the metadata gives to this broker.
package struct Replica: Sendable {
    package let partition: TopicPartition
    package let topicID: TopicID
    /// The log directory that it is assigned to (KIP-858), or a reserved id.
    package let directory: UUID128
    /// That of its topic, for its log.
    package let configuration: LogConfiguration
    /// Another broker leads the partition, and this replica is not in sync: its log can be recreated
    /// and filled from the leader.
    let canBeFilled: Bool
    /// Other brokers have replicas, too: the end of its log may never have been committed.
    let hasPeers: Bool
}

/// Logs and the replicas that they belong to. A log is its topic's by the topic's id, which
/// `partition.metadata` has; one without an id is the topic's of its name.
extension Storage {
    /// The replica's log, in whichever directory.
    package func log(of replica: Replica) -> Log? { directory(of: replica)?.log(replica.partition) }

    /// The directory that holds the replica's log.
    private func directory(of replica: Replica) -> LogDirectory? {
        var withoutID: LogDirectory?
        for directory in directories {
            guard let log = directory.log(replica.partition) else { continue }
            if log.topicID == replica.topicID { return directory }
            if log.topicID == .zero { withoutID = directory }
        }
        return withoutID
    }

    /// The id of the directory that holds the replica's log.
    package func directoryID(of replica: Replica) -> UUID128? {
        guard let directory = directory(of: replica) else { return nil }
        return directories.firstIndex { $0 === directory }.map { directoryIDs[$0] }
    }

    package func directoryID(of log: Log) -> UUID128? {
        directories.firstIndex { $0.log(log.topicPartition) === log }.map { directoryIDs[$0] }
    }

    /// The indexes of the directories that may hold partitions. One that is the metadata log's alone
    /// is opened, watched and closed like the others, but is unknown to clients and the controller.
    package func partitionPlaces(_ settings: BrokerConfiguration) -> [Int] {
        let paths = settings.partitionDirectories
        return directories.indices.filter { paths.contains(directories[$0].path) }
    }

    /// Whether no directory for partitions can be used any more.
    package func isAllOffline(_ settings: BrokerConfiguration) -> Bool {
        partitionPlaces(settings).allSatisfy { directories[$0].isOffline }
    }

    /// Those of `partitionPlaces` that `cordoned.log.dirs` names.
    package func cordonedPlaces(_ settings: BrokerConfiguration) -> [Int] {
        let cordoned = settings.cordonedDirectories
        return partitionPlaces(settings).filter {
            cordoned.contains("*") || cordoned.contains(directories[$0].path)
        }
    }

    /// Where new logs may go.
    private struct Choice {
        let places: [Int]
        let cordoned: [Int]
        /// Of each directory: 0 if it has room, 1 if it is over 90 % full, 2 if it is full.
        var crowding: [Int] = []
    }

    /// Asks the file system.
    private func crowding(of directory: LogDirectory) -> Int {
        guard !directory.isOffline, !directory.isFull,
            let (total, free) = try? world.files.capacity(directory.path)
        else { return 2 }
        return free < total / 100 ? 2 : free < total / 10 ? 1 : 0
    }

    /// The logs of replicas, in their order. Those that are not there are made: in the directory that
    /// the replica is assigned to, or else in the one that holds fewest among those with room. Does file work.
    ///
    /// Cordoned directories get no new logs as long as there are others.
    func openLogs(
        of replicas: [Replica], _ settings: BrokerConfiguration
    ) -> [Result<Log, ReplicaProblem>] {
        if replicas.isEmpty { return [] }
        var choice = Choice(
            places: partitionPlaces(settings), cordoned: cordonedPlaces(settings))
        let missing = replicas.filter { log(of: $0) == nil }
        let hasChoice = choice.places.count > 1 && !missing.isEmpty
        choice.crowding = directories.map { hasChoice ? crowding(of: $0) : 0 }
        createTogether(missing, choice)
        return replicas.map { replica in
            Result { () throws(ReplicaProblem) in try openLog(of: replica, choice) }
        }
    }

    private func openLog(
        of replica: Replica, _ choice: Choice
    ) throws(ReplicaProblem) -> Log {
        do throws(LogError) {
            if let directory = directory(of: replica), let log = directory.log(replica.partition) {
                // Before compaction and retention may touch it, which need not wait for a leader.
                if replica.hasPeers, log.highWatermark == nil {
                    log.highWatermark = log.restoredHighWatermark ?? .zero
                }
                if log.topicID == .zero {
                    world.log(
                        .warn,
                        "log \(replica.partition) had no topic id: it now has that of the topic with its name"
                    )
                }
                return try directory.adoptLog(
                    replica.partition, topicID: replica.topicID,
                    configuration: replica.configuration)
            }
        } catch {
            throw .log(error)
        }
        let home = directories[try home(of: replica, directories.map(\.logCount), choice)]
        do throws(LogError) {
            if let other = home.log(replica.partition) {
                let path = try home.setAside(replica.partition)
                world.log(
                    .warn,
                    "the log \(replica.partition) has topic id \(other.topicID), but the "
                        + "topic's id is \(replica.topicID): its files are kept in \(path); "
                        + "remove them if the records are not needed")
            }
            try withdrawPromises(for: [replica.partition], in: home)
            return try home.createLog(
                replica.partition, topicID: replica.topicID, configuration: replica.configuration)
        } catch {
            throw .log(error)
        }
    }

    /// What was promised of an earlier log does not hold for a new one, or for one without its end.
    private func withdrawPromises(for ids: [TopicPartition], in directory: LogDirectory)
        throws(LogError)
    {
        withdrawSynced(ids)
        try epochNotes(of: directory).withdraw(ids)
    }

    /// Where the log of a replica without one is to be.
    ///
    /// - Parameter counts: how many logs each directory holds.
    private func home(
        of replica: Replica, _ counts: [Int], _ choice: Choice
    ) throws(ReplicaProblem) -> Int {
        let isWithheld = isWithheld(replica.partition.partition, of: replica.topicID)
        if !isWithheld, let assigned = directoryIDs.firstIndex(of: replica.directory),
            choice.places.contains(assigned)
        {
            return assigned
        }
        let isFree = [DirectoryID.unassigned, DirectoryID.migrating].contains(replica.directory)
        guard replica.canBeFilled || isFree && !isWithheld else { throw .directoryMissing }
        let online = choice.places.filter { !directories[$0].isOffline }
        let open = online.filter { !choice.cordoned.contains($0) }
        return (open.isEmpty ? online : open).min {
            (choice.crowding[$0], counts[$0]) < (choice.crowding[$1], counts[$1])
        } ?? 0
    }

    /// Makes new logs, each directory's together, so that a thousand partitions do not wait for
    /// thousands of syncs. What cannot be made so is left to `openLog`, which tries each by itself and
    /// says why not.
    private func createTogether(_ missing: [Replica], _ choice: Choice) {
        if missing.count < 2 { return }
        var counts = directories.map(\.logCount)
        var shares = [[LogDirectory.NewLog]](repeating: [], count: directories.count)
        for replica in missing {
            guard let home = try? home(of: replica, counts, choice),
                directories[home].log(replica.partition) == nil
            else { continue }
            counts[home] += 1
            shares[home].append(
                LogDirectory.NewLog(
                    partition: replica.partition, topicID: replica.topicID,
                    configuration: replica.configuration))
        }
        for (directory, share) in zip(directories, shares) where !share.isEmpty {
            do throws(LogError) {
                try withdrawPromises(for: share.map(\.partition), in: directory)
                _ = try directory.createLogs(share)
            } catch {
                world.log(
                    .debug,
                    "\(share.count) new logs in \(directory.path) could not be created together: \(error)"
                )
            }
        }
    }

    /// The gap and the lost end of a replica's log, if it has them. Takes no log's lock.
    func defects(of id: TopicPartition) -> [LogDefect] {
        directories.compactMap { $0.log(id)?.loss }.flatMap { loss -> [LogDefect] in
            (loss.gaps.isEmpty ? [] : [.gap]) + (loss.isInterrupted ? [.lostEnd] : [])
        }
    }

    /// Recovers a replica's interrupted log as far as `RefillPlan` allows. Returns false if there is none. Blocks.
    func reopenInterrupted(_ id: TopicPartition, _ view: ClusterView, hasWaited: Bool) -> Bool {
        let node = view.settings.nodeID
        for directory in directories where !directory.isOffline {
            guard let log = directory.log(id), log.loss?.isInterrupted == true,
                let topic = view.image.topic(log.topicID), let partition = topic[id.partition]
            else { continue }
            var circumstances = RefillPlan.Circumstances(canRefill: partition.canRefill(node))
            circumstances.isSole = partition.replicas == [node]
            circumstances.isArchived = topic.archive != nil
            circumstances.hasWaited = hasWaited
            let step = RefillPlan(.lostEnd, circumstances).step
            if step != .wait {
                guard (try? withdrawPromises(for: [id], in: directory)) != nil else { return true }
            }
            // A log whose files are back need not wait. The log says why it cannot be used.
            try? log.reopen(
                lostEnd: step == .wait ? .refused : step == .skipEnd ? .skipped : .refetched)
            if log.loss?.isInterrupted != true { directory.resume(incarnation) }
            return true
        }
        return false
    }

    /// Sets a damaged or incomplete log aside and makes an empty one in its place. Returns nil if that fails, or
    /// if the disk has no room for a second copy of the log.
    package func renew(_ damaged: Log, _ settings: BrokerConfiguration) -> Log? {
        let id = damaged.topicPartition
        // An earlier attempt may have set it aside, and found no room for another.
        guard
            let home = directories.first(where: { $0.log(id) === damaged })
                ?? partitionPlaces(settings).map({ directories[$0] })
                .first(where: { !$0.isOffline && $0.log(id) == nil })
        else { return nil }
        let size = damaged.sizeOfFiles
        // The directory reports the shortage.
        if home.log(id) === damaged, (try? damaged.requireRoom(for: size)) == nil { return nil }
        do throws(LogError) {
            if home.log(id) === damaged {
                let path = try home.setAside(id)
                world.log(
                    .warn,
                    "log \(id) is damaged, and is recreated from its leader; its old files "
                        + "are kept in \(path): remove them once the replica is in sync")
            }
            try epochNotes(of: home).withdraw([id])
            let empty = try home.createLog(
                id, topicID: damaged.topicID, configuration: damaged.configuration)
            empty.promiseRoom(size)
            return empty
        } catch {
            world.log(.error, "damaged log \(id) cannot be recreated: \(error)")
            return nil
        }
    }

    /// Deletes those of the logs that exist, each directory's together.
    ///
    /// - Parameter home: the logs there stay.
    func deleteLogs(_ names: [LogName], except home: LogDirectory? = nil) {
        for directory in directories where directory !== home {
            let ids = names.filter { directory.log($0.partition)?.topicID == $0.topicID }
            for (id, error) in directory.deleteLogs(ids.map(\.partition), haveMoved: home != nil) {
                world.log(.error, "removing \(id): \(error)")
            }
            epochNotes(of: directory).forget(ids.map(\.partition))
        }
    }

    /// The logs whose partitions can do without them, according to `isNeedless`.
    ///
    /// A log with a later leader epoch than its partition's is not among them. The metadata is then older than
    /// the log, as after a restore, and the brokers that it names may lack the records.
    func logs(
        in image: MetadataImage, where isNeedless: (TopicImage, PartitionImage) -> Bool
    ) -> [LogName] {
        directories.flatMap(\.logs).filter { log in
            guard let topic = image.topic(log.topicID),
                let partition = topic[log.topicPartition.partition], isNeedless(topic, partition)
            else { return false }
            return (try? log.latestEpoch) ?? LeaderEpoch.none <= partition.leaderEpoch
        }.map { LogName(partition: $0.topicPartition, topicID: $0.topicID) }
    }

    /// Deletes what is left of topics that were deleted while this broker was away.
    func deleteLogs(ofTopics topics: Set<TopicID>) {
        if topics.isEmpty { return }
        let logs = directories.flatMap(\.logs).filter { topics.contains($0.topicID) }
        for log in logs {
            world.log(.info, "deleting log \(log.topicPartition): its topic was deleted")
        }
        deleteLogs(logs.map { LogName(partition: $0.topicPartition, topicID: $0.topicID) })
    }

    /// Names logs that no replica of this broker has: a deletion was cut short, or somebody put them
    /// there. They stay as they are, for nobody can know which it was.
    ///
    /// - Parameter kept: a topic whose logs are expected to have no replica.
    package func logUnclaimed(_ image: MetadataImage, node: BrokerID, except kept: String) {
        let unclaimed = directories.flatMap(\.logs).filter { log in
            let id = log.topicPartition
            if id == .metadataLog || id.topic == kept { return false }
            return image.topic(log.topicID)?[id.partition]?.directory(on: node) == nil
        }
        for log in unclaimed.prefix(Self.namedLimit) {
            world.log(
                .warn,
                "log \(log.topicPartition) belongs to no topic of this cluster: it is left as it is"
            )
        }
        if unclaimed.count > Self.namedLimit {
            world.log(
                .warn,
                "\(unclaimed.count - Self.namedLimit) more logs belong to no topic of this cluster")
        }
    }

    /// Logs that are named one by one.
    private static var namedLimit: Int { 20 }
}

extension PartitionImage {
    /// Whether nobody relies on the broker's replica, so that it may lose records and fetch them again. Another
    /// broker leads, and the replica is neither in sync nor eligible to lead.
    func canRefill(_ broker: BrokerID) -> Bool {
        ![broker, .none].contains(leader) && !isr.contains(broker)
            && !eligibleLeaderReplicas.contains(broker)
    }
}
