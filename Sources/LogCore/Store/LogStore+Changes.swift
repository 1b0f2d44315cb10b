internal import ApusLogEngine
internal import ApusPrimitives

/// What is done while `changes` is held.
extension LogStore {
    func create(
        _ name: String, partitions: Int, _ settings: TopicSettings
    ) throws(LogStoreError) -> TopicCore {
        var catalog = try withState { (state) throws(LogStoreError) in
            guard state.topics[name] == nil else { throw .topicExists(name) }
            return state.catalog
        }
        if let earlier = catalog[name], earlier.state == .deleting {
            // A full disk kept it from going whole.
            catalog = try finishDeletion(of: earlier, catalog)
        }
        let line = TopicCatalog.Line(
            state: .creating, name: name, id: .random(world.random), partitions: partitions,
            settings: settings)
        catalog[name] = line
        try save(catalog)
        let core: TopicCore
        do throws(LogError) {
            core = try TopicCore.create(
                line, in: directory, clock: world.clock, transactions)
        } catch {
            throw undo(line, after: LogStoreError(error, topic: name))
        }
        catalog[name]?.state = .live
        do throws(LogStoreError) {
            try reserve.spend(.half) { () throws(LogStoreError) in try save(catalog) }
        } catch {
            // After another error the file may call the topic live.
            guard case .storageFull = error else { throw error }
            throw undo(line, after: error)
        }
        try withState { $0.topics[name] = core }
        core.touch()
        reserve.refill()
        return core
    }

    /// Removes what exists of a topic whose creation has failed. Returns the error for the caller.
    private func undo(_ line: TopicCatalog.Line, after failure: LogStoreError) -> LogStoreError {
        do throws(LogError) {
            try directory.context.requireOnline()
            try TopicLogs(directory).removeEmptyLogs(line.partitions(in: 0..<line.partitions))
        } catch {
            // The next opening creates the rest.
            return failure.afterChange()
        }
        // The file may keep the line: without a directory it does not count.
        _ = try? withState { $0.catalog[line.name] = nil }
        return failure
    }

    func delete(_ name: String) throws(LogStoreError) {
        var (core, catalog) = try withState { (state) throws(LogStoreError) in
            guard let core = state.topics[name] else { throw .unknownTopic(name) }
            return (core, state.catalog)
        }
        let line = TopicCatalog.Line(
            state: .deleting, name: name, id: core.id, partitions: core.partitionCount,
            settings: core.settings)
        catalog[name] = line
        try reserve.spend(.all) { () throws(LogStoreError) in try save(catalog) }
        try withState { $0.topics[name] = nil }
        core.finish(.unknownTopic(name))
        try finishingChange { () throws(LogStoreError) in try finishDeletions() }
    }

    /// Does what is left to do for all topics that the catalog calls deleted.
    private func finishDeletions() throws(LogStoreError) {
        var catalog = try withState { $0.catalog }
        for line in catalog.lines where line.state == .deleting {
            catalog = try reserve.spend(.all) { () throws(LogStoreError) in
                try finishDeletion(of: line, catalog)
            }
            reserve.reclaimSpace()
        }
    }

    /// Does what is left to do for a topic that the catalog calls deleted. Returns the catalog
    /// without it.
    private func finishDeletion(
        of line: TopicCatalog.Line, _ catalog: TopicCatalog
    ) throws(LogStoreError) -> TopicCatalog {
        do throws(LogError) {
            try TopicLogs(directory).deleteLogs(of: line)
        } catch {
            throw LogStoreError(error, topic: line.name)
        }
        try dropPositions(in: line)
        var catalog = catalog
        catalog[line.name] = nil
        try save(catalog)
        return catalog
    }

    func update(_ core: TopicCore, _ change: (inout TopicSettings) -> Void) throws(LogStoreError) {
        try changes.withLock { (_) throws(LogStoreError) in
            var settings = core.settings
            change(&settings)
            try settings.check()
            var catalog = try withState { (state) throws(LogStoreError) in
                guard state.topics[core.name] === core else { throw .unknownTopic(core.name) }
                return state.catalog
            }
            if settings.cleanup != .delete || settings.indexesKeys {
                try requireNothingEvicted(from: [core]) {
                    .invalidSettings("the topic cannot be compacted or index its keys: " + $0)
                }
            }
            catalog[core.name] = TopicCatalog.Line(
                state: .live, name: core.name, id: core.id, partitions: core.partitionCount,
                settings: settings, cluster: catalog[core.name]?.cluster,
                adding: catalog[core.name]?.adding,
                earlierCounts: catalog[core.name]?.earlierCounts ?? [])
            try reserve.spend(.all) { () throws(LogStoreError) in try save(catalog) }
            let hadKeyIndex = core.settings.indexesKeys
            core.use(settings)
            if hadKeyIndex, !settings.indexesKeys { core.removeKeyIndexes() }
        }
    }

    /// Makes `catalog` the store's, on disk first.
    func save(_ catalog: TopicCatalog) throws(LogStoreError) {
        try requireWritable()
        try catalog.write(in: path, world.files)
        try withState { $0.catalog = catalog }
        transactions.backlog?.noteChange()
    }

    // MARK: Housekeeping and closing

    /// Applies retention, closes segments by age, writes checkpoints, then compacts each table that
    /// is due. All of it runs by itself at `Options.housekeepingInterval`.
    ///
    /// - Throws: `closed`, `offline`; `incomplete` if the disk has no room for the checkpoints.
    public func runHousekeeping() throws {
        try applyRetention()
        compactor.run()
        maintainKeyIndexes()
        try withState { _ in }
    }

    /// Housekeeping without compaction.
    ///
    /// - Parameter time: that of a pass which is owed; nil for a regular pass.
    func applyRetention(asOf time: Timestamp? = nil) throws(LogStoreError) {
        try retention.withLock { (_) throws(LogStoreError) in
            if isClusterMember { return try withState { _ in } }
            if time == nil { transactions.backlog?.notePass() }
            try withState { _ in }
            try confirmDirectory()
            try confirmActiveSegments()
            try deletePassedRecords()
            _ = directory.housekeeping(
                now: ClusterTime(soleClock: time ?? world.clock.wall()), expiresByAge: expiresByAge,
                willDelete: willDelete)
            reserve.reclaimSpace()
            try checkpoint()
            try finishingChange { () throws(LogStoreError) in
                try changes.withLock { (_) throws(LogStoreError) in try finishDeletions() }
            }
        }
    }

    /// Takes the store offline if its directory was removed or replaced.
    func confirmDirectory() throws(LogStoreError) {
        do throws(LogError) {
            try world.directoryClaim?.confirm(in: directory.context)
        } catch {
            throw LogStoreError(error)
        }
    }

    /// Takes the store offline if a segment that takes appends was removed: its open file would go on taking them. Other
    /// programs can remove only the machine's own files.
    ///
    /// - Precondition: `retention` is held.
    private func confirmActiveSegments() throws(LogStoreError) {
        guard world.directoryClaim != nil else { return }
        let suspects = directory.logs(where: \.isOpen).filter { removedSegment(of: $0) != nil }
        if suspects.isEmpty { return }
        // Again with the lock, because the deletion of a topic renames its directories.
        let removed = changes.withLock { _ in
            suspects.filter { directory.log($0.topicPartition) === $0 }.compactMap(removedSegment)
        }
        guard let path = removed.first else { return }
        // So that the next opening knows how far the log reached.
        try? checkpoint()
        do throws(LogError) {
            try directory.context.committing { () throws(FileError) in
                throw FileError(
                    operation: "find a segment that was removed while the store was open",
                    path: path, code: DirectoryClaim.missingFileCode)
            }
        } catch {
            throw LogStoreError(error)
        }
    }

    /// The path of the log's active segment, if there is no such file.
    private func removedSegment(of log: Log) -> String? {
        guard let base = try? log.activeSegmentOffset else { return nil }
        let path = log.directoryPath + "/" + LogFileName.name(base, .log)
        // After a roll, compaction may have renamed it.
        guard (try? world.files.attributes(path) == nil) == true,
            (try? log.activeSegmentOffset) == base
        else { return nil }
        return path
    }

    /// A log that has evicted records must not expire newer ones before them. See `expireEvicted`.
    private func expiresByAge(_ partition: TopicPartition) -> Bool {
        guard let archive = archiver?.archive, let log = directory.log(partition) else {
            return true
        }
        return !archive.hasEvicted(log)
    }

    private func willDelete(from log: Log, before start: Offset) {
        let id = log.topicPartition
        guard let topic = try? withState({ $0.topics[id.topic] }),
            let partition = try? topic.partition(Int(id.partition.rawValue)), partition.log === log
        else { return }
        prepareReaders(of: partition, forStart: start.rawValue)
    }

    /// Writes recovery points and log starts to their files, after records were deleted.
    func checkpoint() throws(LogStoreError) {
        try finishingChange { () throws(LogStoreError) in
            try reserve.spend(.all) { () throws(LogStoreError) in
                do throws(LogError) { try directory.writeCheckpoints() } catch {
                    throw LogStoreError(error)
                }
                try archiver?.archive.save()
            }
        }
    }

    /// Closes the store: everything is on disk when this returns, and the next opening has nothing
    /// to check. `follow` ends; every other call and sequence throws `closed`. Closing twice does
    /// nothing.
    ///
    /// A store with an archive first uploads what is new, within `ArchiveSettings.closeTimeout`. If that fails,
    /// it only warns: the next opening goes on with it.
    ///
    /// If the program has changed the store, but has not had it open for long enough to get housekeeping, this
    /// runs it, at most once in each `Options.housekeepingInterval`.
    ///
    /// - Throws: `offline`; `incomplete` on a full disk. The store is closed all the same, and the next
    ///   opening checks it.
    public func close() throws {
        reserve.owned?.endBackgroundWork()
        var isPassOwed = false
        // A backup holds this lock, and must not hold up the close. The next opening then runs the pass.
        retention.withLockIfAvailable { _ in isPassOwed = transactions.backlog?.isPassOwed == true }
        // The last upload must not wait for a compaction.
        if !isPassOwed { compactor.cancel() }
        finishArchiving(isEvicting: isPassOwed)
        if isPassOwed { Housekeeper.catchUp(self, asOf: world.clock.wall()) }
        archiver?.close()
        guard let topics = endState() else { return }
        for topic in topics { topic.finish(.closed) }
        compactor.stop()
        try retention.withLock { (_) throws(LogStoreError) in
            try changes.withLock { (_) throws(LogStoreError) in
                // The broker's next registration needs the epoch of its own clean stop.
                let epoch = isClusterMember ? directory.report.brokerEpoch : .none
                try transactions.close(directory, brokerEpoch: epoch)
            }
        }
    }
}
