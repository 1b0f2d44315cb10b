package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// What a restore does with a catalog, and what it cannot bring back.
package struct RestorePlan: Sendable {
    /// Metadata records or offsets in one request. With the longest metadata, the offsets take 400 KB.
    private static let (recordLimit, offsetLimit) = (1000, 100)

    package let catalog: Catalog
    let image: MetadataImage

    package init(_ catalog: Catalog) throws(SnapshotError) {
        self.catalog = catalog
        image = try catalog.image()
    }

    /// The records of each request to the controller. ACLs come before the topics that they guard.
    package var metadata: [[Bytes]] {
        catalog.cluster.split(every: Self.recordLimit) + catalog.topics
    }

    /// One for each partition that may have an open transaction.
    ///
    /// - Parameter limit: the first producer id of the new cluster.
    package func aborts(below limit: Int64) -> [KeeperTaskRequest] {
        image.topicsByName.flatMap { topic in
            topic.partitions.filter { topic.archive?.head(of: $0.index)?.isEmpty == false }
                .messages { (request: inout KeeperTaskRequest, partition) in
                    (request.task, request.producerIdLimit) = (
                        KeeperTask.abortTransactions.rawValue, limit
                    )
                    (request.topic, request.partition) = (topic.name, partition.index.rawValue)
                }
        }
    }

    /// The groups' offsets, all within their partitions. From any other offset a consumer may skip to the end.
    package var commits: [KeeperTaskRequest] {
        catalog.groups.flatMap { group in
            group.offsets.compactMap(clamped).split(every: Self.offsetLimit)
                .messages { (request: inout KeeperTaskRequest, offsets) in
                    request.task = KeeperTask.restoreOffsets.rawValue
                    (request.group, request.offsets) = (group.id, offsets)
                }
        }
    }

    private func clamped(_ kept: Catalog.GroupOffset) -> KeeperTaskRequest.RestoredOffset? {
        guard let topic = image.topic(kept.topic), topic.has(kept.partition) else { return nil }
        let head = topic.archive?.head(of: kept.partition)
        let inside = min(max(kept.offset, head?.start ?? .zero), head?.nextOffset ?? .zero)
        var offset = KeeperTaskRequest.RestoredOffset()
        (offset.topicId, offset.partition) = (kept.topic, kept.partition.rawValue)
        (offset.offset, offset.metadata) = (inside.rawValue, kept.metadata)
        return offset
    }

    package var topics: [ManageArchiveResponse.Topic] {
        image.topicsByName.messages { result, topic in
            result.name = topic.name
            result.partitions = topic.partitions.map { .init($0.index, of: topic) }
        }
    }

    /// What is lost, a sentence each.
    ///
    /// - Parameter cluster: the one that restores.
    package func losses(in cluster: MetadataImage) -> [String] {
        var losses = [
            "records that were not archived when the catalog was written are lost; open transactions "
                + "are aborted, and a committed one may survive in only some of its partitions",
            "share groups lose their progress",
        ]
        func add(_ what: String, _ names: [String]) {
            if names.isEmpty { return }
            losses.append("\(what): \(names.shortList)")
        }
        let topics = Array(image.topicsByName)
        add(
            "compacted and untiered topics return empty, and need apus restore from a backup",
            topics.filter { $0.archive == nil }.map(\.name))
        if !catalog.groups.isEmpty {
            losses.append(
                "groups go on from earlier offsets, so they may repeat some of their work")
            add(
                "groups are not rewound for what they wrote to topics that were not being archived; "
                    + "to have it written again, use apus group reset-offsets. These topics are",
                topics.filter { !image.isBeingArchived($0) }.map(\.name))
        }
        if !image.droppedArchives.isEmpty {
            losses.append(
                "topics that were deleted before this catalog stay deleted; an older catalog may have "
                    + "them (--list, --catalog)")
        }
        if catalog.userCount > 0 {
            losses.append(
                "passwords are not in the bucket; users to set again with apus user set: \(catalog.userCount)"
            )
        }
        add(
            "sensitive settings and those of single brokers must be set again",
            catalog.omittedSettings)
        let brokers = cluster.brokers.count
        add(
            "topics get fewer replicas than they had, unless more than \(brokers) brokers are started first",
            topics.filter { $0.partitions.contains { $0.replicas.count > brokers } }.map(\.name))
        if cluster.nextProducerID.rawValue > 0, cluster.archiveFolder?.state != .restoring {
            losses.append(
                "producers have already used this cluster; restart them after the restore, or their "
                    + "records may be taken for duplicates")
        }
        return losses
    }
}

extension ManageArchiveResponse.Partition {
    /// What the partition's head says.
    init(_ index: PartitionIndex, of topic: TopicImage) {
        self.init()
        partitionIndex = index.rawValue
        guard let head = topic.archive?.head(of: index) else { return }
        (startOffset, endOffset, size) = (head.start.rawValue, head.nextOffset.rawValue, head.size)
    }
}

extension [String] {
    /// The first ten, and how many more there are.
    var shortList: String {
        prefix(10).joined(separator: ", ") + (count > 10 ? " and \(count - 10) more" : "")
    }
}

extension Array {
    func split(every limit: Int) -> [[Element]] {
        stride(from: 0, to: count, by: limit).map { Array(self[$0..<Swift.min($0 + limit, count)]) }
    }
}
