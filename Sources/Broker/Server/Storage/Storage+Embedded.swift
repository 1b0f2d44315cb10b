internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import LogCore

/// Log directories that a program has used which embeds the log.
///
/// The store's list says which of its topics this cluster has adopted. Kill the broker where you like:
/// a topic is adopted once, as the order is
/// 1. the metadata has the topic, on disk;
/// 2. the list says so (`noteAdoptions`), at this start or, after a crash, at the next;
/// 3. clients are served, who may delete it.
///
/// So a topic that the list does not give to the cluster was never deleted here, and what is left of one
/// that it does is not adopted again.
extension Storage {
    /// The topics of embedded stores that the cluster does not know, with their settings. Opens their
    /// logs.
    func topicsToAdopt(_ image: MetadataImage) -> [FoundTopic] {
        var names: Set<String> = []
        return zip(directories, directoryIDs).flatMap { directory, id in
            storedTopics(in: directory).filter { topic in
                // One whose logs are gone was deleted here: the store has yet to hear of it.
                !TopicName.isInternal(topic.name) && image.topic(topic.id) == nil
                    && image.topic(named: topic.name).map(isGone) != false
                    && directory.logs(of: topic).contains { log in
                        // A log that has lost its id is the topic's of its name.
                        log.map { $0.topicID == topic.id || $0.topicID == .zero } ?? false
                    }
                    && names.insert(topic.name).inserted
            }.map { found($0, in: directory, id) }
        }
    }

    /// Whether nothing is left of a topic of the cluster, for the program that embeds the log has deleted
    /// it. Where a directory is missing nobody can tell.
    private func isGone(_ topic: TopicImage) -> Bool {
        topic.partitions.allSatisfy { partition in
            let id = TopicPartition(topic: topic.name, partition: partition.index)
            let mayBeElsewhere = partition.directories.contains { directory in
                !directoryIDs.contains(directory)
                    && ![DirectoryID.unassigned, DirectoryID.migrating].contains(directory)
            }
            return !mayBeElsewhere && !isWithheld(partition.index, of: topic.id)
                && directories.compactMap { $0.log(id)?.topicID }
                    .allSatisfy { $0 != topic.id && $0 != .zero }
        }
    }

    /// Whether all logs of the directory, but for the metadata's, are of topics that an embedded store
    /// has there and that are not this cluster's.
    func isEmbeddedStore(_ directory: LogDirectory) -> Bool {
        let ids = Set(storedTopics(in: directory).map(\.id))
        return directory.logs.allSatisfy { log in
            log.topicID == .zero || ids.contains(log.topicID)
                || log.topicPartition.topic == StoredTopic.cursors
                || log.topicPartition == MetadataLog.partition
        }
    }

    /// Those that this cluster has not adopted.
    private func storedTopics(in directory: LogDirectory) -> [StoredTopic] {
        do throws(LogStoreError) {
            return try StoredTopic.list(in: directory.path, world.files)
                .filter { !$0.isAdopted(by: clusterID) }
        } catch {
            world.log(.warn, "topics of the embedded store in \(directory.path): \(error)")
            return []
        }
    }

    private func found(
        _ topic: StoredTopic, in directory: LogDirectory, _ id: UUID128
    ) -> FoundTopic {
        var settings = ResourceConfiguration()
        for (name, value) in topic.settings {
            settings[name] = ConfigurationKey.topic(name)?.nearest(value)
        }
        let epochs = directory.logs(of: topic).map { log -> LeaderEpoch in
            // A log that cannot be opened says so when it is used.
            guard let latest = try? log?.latestEpoch else { return .zero }
            return LeaderEpoch(min(latest.rawValue, .max - 1) + 1)
        }
        world.log(
            .info,
            "topic \(topic.name) of the embedded store in \(directory.path) is now served")
        return FoundTopic(
            name: topic.name, id: topic.id, leaderEpochs: epochs, directory: id, settings: settings)
    }
}

extension LogDirectory {
    /// The topic's logs, by partition; nil for one that is not there.
    fileprivate func logs(of topic: StoredTopic) -> [Log?] {
        (0..<topic.partitionCount).map { index in
            log(TopicPartition(topic: topic.name, partition: PartitionIndex(Int32(index))))
        }
    }
}

extension Storage {
    /// Notes in the stores' lists which of their topics are this cluster's.
    ///
    /// - Parameter image: on disk; nobody has been served with it yet.
    func noteAdoptions(_ image: MetadataImage) {
        for directory in directories {
            do throws(LogStoreError) {
                try StoredTopic.note(
                    adoptionBy: clusterID, of: { image.topic($0) != nil }, in: directory.path,
                    world.files)
            } catch {
                world.log(
                    .warn,
                    "the list of the embedded store in \(directory.path) cannot be brought up to date: "
                        + "\(error). Topics that are deleted before the next start may come back")
            }
        }
    }
}
