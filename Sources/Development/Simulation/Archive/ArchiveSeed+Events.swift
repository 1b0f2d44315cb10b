internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// The events begin while the last faults are still in force.
extension ArchiveSeed {
    func undergoEvent() throws(Violation) {
        guard let ledger = clients?.ledger else { return }
        scene.trace?(.info, "event: \(event)")
        switch event {
        case .nothing: break
        case .renewal:
            let archive = scene.nodes.image?.topic(ledger.id)?.archive?.id
            clients?.stop()
            dropped += archive.map { [($0, scene.agenda.clock.wall())] } ?? []
            try deleteTopic(ledger.id)
            try createTopic()
        case .restore: try restore(ledger)
        case .rival: try meetRival(ledger)
        }
    }

    func deleteTopic(_ id: TopicID) throws(Violation) {
        var request = DeleteTopicsRequest()
        (request.topics, request.timeoutMs) = ([.with { ($0.name, $0.topicId) = (nil, id) }], 5000)
        try insist(on: request, version: 6) { _ in scene.nodes.image?.topic(id) == nil }
    }

    private func manage(_ command: ArchiveCommand, folder: String? = nil, until isDone: () -> Bool)
        throws(Violation)
    {
        var request = ManageArchiveRequest(command)
        request.folder = folder
        try insist(on: request, version: 0) { $0.errorCode == 0 && isDone() }
    }

    /// The folder, once it has a catalog.
    private func waitForCatalog() throws(Violation) -> String {
        var folder: String { scene.nodes.image?.archiveFolder?.name ?? "" }
        try scene.eventually(within: Self.healing) {
            check.catalogs[folder] == nil ? "a catalog is written" : nil
        }
        return folder
    }

    // MARK: A second cluster

    /// Writes a catalog as another cluster would, and waits until this one has halted.
    func haltByRival() throws(Violation) {
        let folder = try waitForCatalog()
        guard let last = check.catalogs[folder]?.last else { return }
        let name = CatalogName(
            number: last.number + 1000, token: UUID128(high: 1, low: random.next()))
        let key = ArchiveKeys(folder: folder).catalog(name)
        check.bucket.put(
            key, ObjectData(bytes: ArchiveSeal.seal(last.catalog.encoded, as: .catalog, key: key))
        ) { _ in }
        try scene.eventually(within: Self.healing) {
            scene.nodes.allSatisfy { $0.isUp && $0.image?.archiveFolder?.state == .halted }
                ? nil : "all nodes halt"
        }
    }

    private func meetRival(_ ledger: ArchiveLedger) throws(Violation) {
        try haltByRival()
        let before = ledger.partitions.map { $0.head?.version ?? 0 }
        try scene.pass(milliseconds: 2500)
        for (index, partition) in ledger.partitions.enumerated()
        where partition.head?.version ?? 0 > before[index] + 1 {
            ledger.accuse(index, "uploads go on while the cluster is halted")
        }
        try manage(.resume) { scene.nodes.image?.archiveFolder?.state == .active }
    }

    // MARK: A lost cluster

    private func restore(_ ledger: ArchiveLedger) throws(Violation) {
        let folder = try waitForCatalog()
        let settings = scene.nodes.image?.configuration(of: ConfigResource(.topic, Self.topic))
        clients?.stop()
        ledger.loseCluster()
        scene.replaceDisks(with: newDisks())
        try startNodes()
        let isUsed = random.chance(3)
        if isUsed { try useEmptyCluster() }
        if random.chance(2) { killSoon() }
        try manage(.restore, folder: isUsed ? folder : nil) {
            scene.nodes.image?.archiveFolder?.state == .active
        }
        let image = scene.nodes.image
        var restored = image?.configuration(of: ConfigResource(.topic, Self.topic))
        // A restore sets it if retention would delete records at once.
        let start = "retention.start.timestamp"
        if restored?[start] != nil { restored?[start] = settings?[start] }
        scene.judge.require(
            image?.topic(ledger.id) != nil && restored == settings,
            "the topic is not restored with its id and settings")
        try checkRestoredOffsets(ledger, folder)
        try scene.eventually(within: Self.healing) {
            scene.nodes.allSatisfy { $0.isUp && $0.image?.topic(ledger.id) != nil }
                ? nil : "all nodes know the topic"
        }
        startClients(ledger)
    }

    /// Empty ones, or formatted ones, which give a cluster the id of the lost one.
    func newDisks() -> [DiskState] {
        let isFormatted = random.chance(2)
        return formatted.map { isFormatted ? $0 : DiskState() }
    }

    /// Some node is killed in the middle of the next command, and comes back.
    func killSoon() {
        later(Int64(random.below(300))) { seed in
            let node = seed.scene.nodes[seed.random.below(seed.scene.nodes.count)]
            seed.restart([node], after: 200) { $0.kill() }
        }
    }

    /// Clients come too early: the brokers take producer ids, and a tiered topic founds a folder.
    private func useEmptyCluster() throws(Violation) {
        for node in scene.nodes {
            _ = try ask(
                InitProducerIdRequest.with { $0.transactionalId = nil }, version: 4,
                of: BrokerID(Int32(node.id)))
        }
        let request = CreateTopicsRequest(
            "early", partitions: 1, configuration: [("remote.storage.enable", "true")])
        try insist(on: request, version: 5) { _ in
            scene.nodes.image?.archiveFolder?.state == .active
        }
        if let id = scene.nodes.image?.topic(named: "early")?.id { try deleteTopic(id) }
    }

    private func checkRestoredOffsets(_ ledger: ArchiveLedger, _ folder: String) throws(Violation) {
        let first = scene.nodes.image?.archiveFolder?.firstCatalog
        guard let source = check.catalogs[folder]?.first(where: { $0.number == first })?.catalog
        else {
            return scene.judge.accuse("the restore has written no catalog")
        }
        guard let kept = source.groups.first?.offsets else { return }
        let image = try? source.image()
        for one in kept {
            let index = Int(one.partition.rawValue)
            let head = ledger.head(of: index, in: image)
            // It stands in for an offset that is ahead of the archives.
            let isRewound = one.offset == .zero && one.metadata.isEmpty
            if !isRewound, !ledger.partitions[index].commits.contains(one.offset.rawValue) {
                ledger.accuse(
                    index, "a catalog has offset \(one.offset), which the group never committed")
            }
            let found = try committedOffsets(metadata: isRewound ? "" : "note")
            let expected = min(max(one.offset, head?.start ?? .zero), head?.nextOffset ?? .zero)
                .rawValue
            if found[index] != expected, flushes || !ledger.excuses(.lostOffset) {
                ledger.accuse(
                    index, "the group is restored at offset \(found[index] ?? -1), not \(expected)")
            }
        }
    }

    /// The group's offsets that have this metadata, by partition.
    func committedOffsets(metadata: String = "note") throws(Violation) -> [Int: Int64] {
        guard scene.nodes.coordinator(of: ArchiveProbe.group) != nil else { return [:] }
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = (ArchiveProbe.group, nil)
        let response = try insist(on: request, version: 7) {
            scene.nodes.coordinator(of: ArchiveProbe.group).map { BrokerID($0.leader) }
        } until: {
            $0.errorCode == 0
        }
        let parts = response.topics.flatMap(\.partitions).filter { $0.metadata == metadata }
        return Dictionary(parts.map { (Int($0.partitionIndex), $0.committedOffset) }) { first, _ in
            first
        }
    }
}
