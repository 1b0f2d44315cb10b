internal import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat

extension LogStore {
    /// **Gives up** the records that a closed store has lost, so that its partitions stop throwing `damaged`. It reads the
    /// whole store, and changes no record of a sound one.
    ///
    ///     for lost in try LogStore.acceptLoss("/var/lib/shop") { print(lost) }
    ///
    /// Every batch that is intact stays at its offsets. The lost offsets are not used again, and readers and cursors pass
    /// them. A stream job that has lost state or unread input refuses to go on. If `__cursors` has lost commits, cursors go
    /// back to earlier positions, and each topic with `deletesAfterCursors` gets the name `lost-cursors` there, which keeps
    /// its records until you remove it. Calling it again after a failure or a crash is safe.
    ///
    /// - Returns: what was given up. That includes a transaction's records in a partition that has lost its marker.
    /// - Throws: `locked` while the store is open; `belongsToCluster`; `io`, also if there is no store at `path`; `damaged`
    ///   for a list of topics that cannot be read; `storageFull`. A failure after it has begun to give records up is an
    ///   `io` that names them, because the next call may not.
    @discardableResult
    public static func acceptLoss(_ path: String) throws -> [LostRecords] {
        try acceptLoss(absolute(StorePath.of(path)), world: .posix(log: MessageLog(handler: nil)))
    }

    /// As the form that blocks.
    @discardableResult
    public static func acceptLoss(_ path: String) async throws -> [LostRecords] {
        try await DiskQueue(width: 1).run { try acceptLoss(path) }
    }

    /// As above, in a world of the caller's.
    package static func acceptLoss(_ path: String, world: World) throws -> [LostRecords] {
        var acceptance = try translatingErrors { try LossAcceptance(path, world) }
        do {
            do { try translatingErrors { try acceptance.run() } } catch let error as LogError {
                throw LogStoreError(error)
            }
        } catch  where !acceptance.losses.isEmpty {
            let named = acceptance.losses.map(\.description).joined(separator: "; ")
            throw LogStoreError.io(
                path: path,
                reason: "\(error); these records may have been given up already, and then no later "
                    + "call names them: \(named)")
        }
        return acceptance.losses
    }
}

/// Opens a store's directory, salvages the logs that need it, and closes it, until an opening finds no damage.
private struct LossAcceptance {
    private let path: String
    private let world: World
    private(set) var losses: [LostRecords] = []
    private var lastCommits: [TopicPartition: Offset] = [:]
    /// Where the last loss in each partition ends. The keys name no cursor.
    private var lossEnds: [CursorTable.Key: Int64] = [:]

    /// One for the logs and `__cursors`, one for what its positions then show, and one that finds nothing.
    private static let openings = 3
    private static let committedAtOnce = 1000

    init(_ path: String, _ world: World) throws {
        self.path = path
        self.world = world
        let signs = [TopicCatalog.fileName, OffsetCheckpoint.recoveryPoint.rawValue]
        guard try signs.contains(where: { try world.files.attributes(path + "/" + $0) != nil })
        else { throw LogStoreError.io(path: path, reason: "there is no store in \(path)") }
    }

    mutating func run() throws {
        for number in 1...Self.openings {
            let directory = try LogDirectory.open(
                path, world: world, defaults: TopicSettings().logConfiguration,
                hooks: StoreDirectory.hooks(readsArchive: true),
                keepsInventory: StoreOpening.keepsInventory(in: path, world.files),
                lossAdvice: LogStoreError.lossAdvice, pageCache: nil)
            // It stays as cleanly stopped as it was, also after an error.
            defer { try? directory.close(brokerEpoch: directory.report.brokerEpoch) }
            if try ClusterMembership(path: path, files: world.files).isMember() {
                throw LogStoreError.belongsToCluster(path: path)
            }
            try salvage(directory, readsAll: number == 1)
            guard let damage = directory.logs.compactMap(\.damage).first else {
                try StoreDirectory.endTransactions(in: directory)
                return try restoreDecisions(in: directory)
            }
            if number == Self.openings { throw damage }
        }
    }

    /// Leaves each log that it changes damaged, so that the next opening recovers it.
    private mutating func salvage(_ directory: LogDirectory, readsAll: Bool) throws {
        let catalog = try UnlistedTopics(in: directory).completedCatalog()
        let claims = LossCheck(directory, catalog).run()
        let ledger = try ArchiveLedger.read(in: path, world.files)
        for log in directory.logs
        where log.topicPartition.topic != PartitionDirectoryName.metadataTopic {
            let id = log.topicPartition
            var end = Offset.zero
            do { end = try log.logEndOffset } catch { if !log.isDamaged { throw error } }
            guard readsAll || log.isDamaged else { continue }
            let archived = ledger?.entry(id, of: log.topicID)
            // The archive goes on only if no offset that it has is used again.
            if log.isDamaged { end = archived?.head.nextOffset ?? .zero }
            let plan = try SalvagePlan(
                log, evicted: archived?.evictedBelow ?? .zero,
                archived: archived?.head.nextOffset ?? .zero,
                claimed: max(end, claims[id]?.end ?? .zero))
            lastCommits[id] = plan.lastCommit
            if !log.isDamaged {
                guard plan.changesSegments else { continue }
                log.refuseCalls(with: .lost([], in: log.directoryPath, "a segment is damaged"))
            }
            let holds = id.topic == CursorTable.topicName ? try holdOutboxes(of: catalog) : false
            // First, because a write that fails may have filled some of the holes.
            losses += plan.losses.map { lost in
                guard holds else { return lost }
                return LostRecords(
                    topic: lost.topic, partition: lost.partition, offsets: lost.offsets,
                    reason: "\(lost.reason); each topic with deletesAfterCursors "
                        + TopicSettings.lostCursorsAdvice)
            }
            if let last = plan.losses.last, id.topic != CursorTable.topicName {
                let key = CursorTable.Key(
                    cursor: "", topic: id.topic,
                    topicID: log.topicID == .zero ? catalog[id.topic]?.id ?? .zero : log.topicID,
                    partition: last.partition)
                lossEnds[key] = max(lossEnds[key] ?? 0, last.offsets.upperBound)
                // A crash after the write must not hide the loss from jobs. If `__cursors` takes no note
                // yet, it gets it at the end.
                if let cursors = CursorTable.partition(in: directory),
                    (try? cursors.stableEnd == cursors.endOffset) == true
                {
                    try? commitWithLossNotes([:], to: cursors, in: directory)
                }
            }
            try plan.write(to: log)
        }
    }

    /// A cursor that counted only through its position may be forgotten, and the others must not delete its records.
    /// Returns whether any topic has `deletesAfterCursors`.
    private func holdOutboxes(of stored: TopicCatalog) throws -> Bool {
        var catalog = stored
        let outboxes = stored.lines.filter { !$0.settings.deletesAfterCursors.isEmpty }
        for line in outboxes {
            var settings = line.settings
            settings.deletesAfterCursors.insert(TopicSettings.lostCursors)
            // The list of names may be full.
            if (try? settings.check()) == nil {
                settings.deletesAfterCursors = [TopicSettings.lostCursors]
            }
            catalog[line.name]?.settings = settings
        }
        if catalog != stored { try catalog.write(in: path, world.files) }
        return !outboxes.isEmpty
    }

    /// Writes the decisions again that `__cursors` has lost, or `TornCopyCheck` would go on missing them.
    private func restoreDecisions(in directory: LogDirectory) throws {
        guard let cursors = CursorTable.partition(in: directory) else { return }
        var decisions: [CursorTable.Key: Int64] = [:]
        for log in directory.logs where log !== cursors.log {
            let partition = PartitionCore(log, clock: world.clock, cursors.transactions)
            decisions[CursorTable.Key(endIn: partition)] = lastCommits[log.topicPartition]?.rawValue
        }
        try commitWithLossNotes(decisions, to: cursors, in: directory)
    }

    /// Notes each loss for its partition, and for each cursor that had not passed it.
    private func commitWithLossNotes(
        _ decisions: [CursorTable.Key: Int64], to cursors: PartitionCore, in directory: LogDirectory
    ) throws {
        let table = CursorTable(cursors.transactions)
        let listed = try TopicCatalog.read(in: path, world.files).lines.map(\.id)
        try table.load(cursors, live: Set(listed + directory.logs.map(\.topicID)))
        var all = decisions
        for (key, end) in lossEnds { all[key.lossNote] = end }
        table.withPositions { positions in
            for (key, offset) in positions where !key.isEnd {
                let place = CursorTable.Key(
                    cursor: "", topic: key.topic, topicID: key.topicID, partition: key.partition)
                if let end = lossEnds[place], offset < end { all[key.lossNote] = end }
            }
        }
        // In several appends, for one may not have room for all.
        let sorted = all.sorted { $0.key.text < $1.key.text }
        for start in stride(from: 0, to: sorted.count, by: Self.committedAtOnce) {
            let some = sorted[start...].prefix(Self.committedAtOnce).map { ($0.key, $0.value) }
            try table.commit(Dictionary(some) { $1 }, movingBack: false)
        }
    }
}
