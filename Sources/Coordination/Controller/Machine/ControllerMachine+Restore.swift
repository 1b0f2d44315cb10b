internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Restores a lost cluster's metadata from the records of a catalog.
///
/// The lost cluster went on after its last catalog, so leader epochs and producer ids skip ahead as in
/// `ForcedQuorum`. Replicas are placed on the brokers of this cluster.
extension ControllerMachine {
    func recordsBeginningRestore(
        _ request: AlterArchiveFolderRequest, _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        if let own = image.archiveFolder, own.state == .restoring, own.hasCatalog(of: request),
            own.isDrill == request.isDrill
        {
            return []
        }
        guard image.archiveFolder?.catalogNumber ?? 0 == request.knownCatalog else {
            throw Self.outdatedFolder
        }
        if let topic = image.topicsByName.first(where: { !TopicName.isInternal($0.name) }) {
            throw Refusal(
                .topicAlreadyExists,
                "A restore needs a cluster without topics, and this one has '\(topic.name)'.")
        }
        let used = max(request.nextProducerId, image.nextProducerID.rawValue)
        guard used < .max - 2 * ForcedQuorum.producerIDGap, request.catalogNumber > 0,
            !request.name.isEmpty
        else { throw Refusal(.invalidRequest, "The catalog's name or producer ids are not valid.") }
        var folder = ArchiveFolder(name: request.name, identity: request.identity)
        (folder.state, folder.note, folder.isDrill) = (.restoring, request.note, request.isDrill)
        (folder.catalogNumber, folder.catalogToken) = (request.catalogNumber, request.catalogToken)
        folder.firstCatalog = request.catalogNumber
        folder.restoredProducerIds = used + ForcedQuorum.producerIDGap
        var ids = ProducerIdsRecord()
        (ids.brokerId, ids.nextProducerId) = (-1, folder.restoredProducerIds)
        return try recordsEnablingArchives(context) + [folder.record, .producerIds(ids)]
    }

    func recordsRestoring(
        _ values: [Bytes], _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        var given: [MetadataRecord] = []
        for value in values {
            guard let record = try? MetadataRecord.decode(value).record else {
                throw Self.unrestorable("a record cannot be read")
            }
            given.append(record)
        }
        let records: [MetadataRecord]
        if case .topic(let topic)? = given.first {
            records = try recordsRestoring(topic, given.dropFirst(), context)
        } else if given.allSatisfy(\.isOfWholeCluster) {
            records = given.filter {
                guard case .droppedArchive(let dropped) = $0 else { return true }
                return !image.isArchiveInUse(dropped.archiveId)
            }
        } else {
            throw Self.unrestorable("a record has no place in a restore")
        }
        do {
            _ = try image.applying(records, at: context.nextOffset, epoch: .none)
        } catch {
            throw Self.unrestorable("\(error)")
        }
        return records
    }

    private func recordsRestoring(
        _ topic: TopicRecord, _ parts: ArraySlice<MetadataRecord>, _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        if let restored = image.topic(topic.topicId) { return restored.repairedHeads(among: parts) }
        guard image.topic(named: topic.name) == nil else {
            throw Refusal(
                .topicAlreadyExists,
                "Topic '\(topic.name)' was created during the restore. Stop the clients, delete "
                    + "it, and run the restore again.")
        }
        let former = parts.compactMap { if case .partition(let old) = $0 { old } else { nil } }
        guard TopicName.problem(with: topic.name) == nil, topic.name != TopicName.clusterMetadata,
            let factor = former.map(\.replicas.count).min(), factor > 0,
            parts.allSatisfy({ $0.isPart(of: topic) })
        else { throw Self.unrestorable("the records of topic '\(topic.name)' are not valid") }
        let wanted = former.contains(where: \.grows) ? ReplicationDefaults.replicas : factor
        let assignments = try place(
            partitions: former.count, replicationFactor: min(wanted, image.placeableBrokerCount),
            context)
        var placed = try partitionRecords(
            of: topic.topicId, from: 0, on: assignments,
            mayGrow: wanted >= ReplicationDefaults.replicas)[...]
        // The upkeep gives it the minimum that suits its new replicas.
        return [.topic(topic)]
            + parts.filter { !$0.isImpliedSetting }.map { part in
                guard case .partition(let old) = part, case .partition(var new)? = placed.popFirst()
                else { return part }
                let gap = ForcedQuorum.leaderEpochGap
                new.leaderEpoch = min(max(old.leaderEpoch, 0), .max - 2 * gap) + gap
                // Its offsets go on from the archive, so the first ceiling does not hold.
                new.recoveryDetails = RecoveryDetails()
                return .partition(new)
            }
    }

    private static func unrestorable(_ reason: String) -> Refusal {
        Refusal(.invalidRequest, "The catalog cannot be restored: \(reason).")
    }
}

extension TopicImage {
    /// The heads that a later run of a restore has repaired since an earlier one restored the topic.
    fileprivate func repairedHeads(among parts: ArraySlice<MetadataRecord>) -> [MetadataRecord] {
        parts.filter { part in
            guard case .archiveHead(let record) = part, record.topicId == id,
                let head = archive?.head(of: PartitionIndex(record.partitionId))
            else { return false }
            return record.headVersion > head.version && record.head.end == head.end
                && record.head.start >= head.start
        }
    }
}

extension MetadataRecord {
    fileprivate var isOfWholeCluster: Bool {
        switch self {
        case .config(let setting): setting.resourceType != ConfigResourceType.topic.rawValue
        case .accessControlEntry, .clientQuota, .droppedArchive: true
        default: false
        }
    }

    fileprivate func isPart(of topic: TopicRecord) -> Bool {
        switch self {
        case .config(let setting):
            setting.resourceType == ConfigResourceType.topic.rawValue
                && setting.resourceName.exact == topic.name.exact
        case .partition(let record): record.topicId == topic.topicId
        case .topicArchive(let record): record.topicId == topic.topicId
        case .archiveHead(let record): record.topicId == topic.topicId
        default: false
        }
    }
}
