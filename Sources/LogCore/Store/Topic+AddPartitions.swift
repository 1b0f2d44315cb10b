internal import ApusLogEngine
internal import ApusPrimitives

extension Topic {
    /// Adds empty partitions until the topic has `count`. Does nothing if it has that many already.
    ///
    /// They are on disk when this returns, and after a crash either all of them exist or none. Every
    /// handle to the topic sees them, and `follow` and `reader` read them from their first record.
    ///
    /// Records stay where they are, but most keys now go to another partition. A key's new records
    /// may then be read before its old ones, and a lookup by key does not find the old ones.
    /// Compaction keeps a key's last record in its old partition, so a table may show that value
    /// again, even after the key has been deleted.
    ///
    /// - Parameter movingKeys: accepts that. Without it, a topic that is compacted or indexes its keys
    ///   refuses to grow, and in any other topic `ifUnchanged` refuses the keys that have left records
    ///   behind. To accept it later, pass the number of partitions that the topic has.
    /// - Throws: `invalidSettings` if the topic has more partitions, needs `movingKeys`, or is one
    ///   that a broker has served; `storageFull`, `offline`.
    public func addPartitions(upTo count: Int, movingKeys: Bool = false) throws {
        try store.changes.withLock { (_) throws(LogStoreError) in
            try store.grow(core, to: count, movingKeys: movingKeys)
        }
    }

    /// As the form that blocks.
    public func addPartitions(upTo count: Int, movingKeys: Bool = false) async throws {
        try await store.disk.run { try addPartitions(upTo: count, movingKeys: movingKeys) }
    }
}

/// The steps, each on disk before the next:
/// 1. the topic's line in the catalog gets `adding`;
/// 2. the directories are created;
/// 3. the line gets the new count, and loses `adding`;
/// 4. appends and readers see the partitions.
///
/// So the new partitions hold no record while the line has `adding`. After a crash the next opening
/// completes the steps if one of the directories exists, and otherwise drops `adding`. So removing the
/// directories is enough to undo the steps after an error, which needs no space on the disk.
extension LogStore {
    /// - Precondition: `changes` is held.
    fileprivate func grow(_ core: TopicCore, to count: Int, movingKeys: Bool) throws(LogStoreError)
    {
        var catalog = try withState { (state) throws(LogStoreError) in
            guard state.topics[core.name] === core else { throw .unknownTopic(core.name) }
            return state.catalog
        }
        let present = core.partitionCount
        if count == present {
            guard movingKeys, catalog[core.name]?.earlierCounts.isEmpty == false else { return }
            catalog[core.name]?.earlierCounts = []
            try save(catalog)
            return core.earlierCounts.withLock { $0 = [] }
        }
        try requireWritable()
        var line = try lineToGrow(core, to: count, movingKeys: movingKeys, catalog)
        // An earlier attempt has failed, and may not have been undone.
        if line.adding != nil { try undoGrowth(of: line) }
        (line.partitions, line.adding) = (present, count)
        if !movingKeys, line.earlierCounts.last != present { line.earlierCounts.append(present) }
        catalog[line.name] = line
        try save(catalog)
        let logs: [Log]
        do throws(LogStoreError) {
            do throws(LogError) {
                logs = try TopicLogs(directory).createMissingLogs(of: line, present..<count)
            } catch {
                throw LogStoreError(error, topic: line.name)
            }
            catalog[line.name]?.partitions = count
            catalog[line.name]?.adding = nil
            if movingKeys { catalog[line.name]?.earlierCounts = [] }
            try save(catalog)
        } catch {
            throw (try? undoGrowth(of: line)) == nil ? error.afterChange() : error
        }
        let partitions = logs.map { PartitionCore($0, clock: world.clock, transactions) }
        core.earlierCounts.withLock { $0 = movingKeys ? [] : line.earlierCounts }
        // Under the lock, so that `close` either finds them or makes this throw.
        try withState { _ in core.add(partitions) }
        core.touch()
        reserve.refill()
    }

    private func lineToGrow(
        _ core: TopicCore, to count: Int, movingKeys: Bool, _ catalog: TopicCatalog
    ) throws(LogStoreError) -> TopicCatalog.Line {
        if core.name.hasPrefix(TopicCatalog.internalPrefix) { throw .invalidTopicName(core.name) }
        let topic = "topic \"\(core.name)\""
        guard count > core.partitionCount, TopicCatalog.partitionCounts.contains(count) else {
            throw .invalidSettings(
                "\(topic) can have \(core.partitionCount) to \(TopicCatalog.partitionCounts.upperBound) "
                    + "partitions, not \(count)")
        }
        // The cluster's metadata would not have the new partitions.
        guard let line = catalog[core.name], line.cluster == nil else {
            throw .invalidSettings(
                "a broker has served \(topic): add partitions through the broker")
        }
        guard movingKeys || (line.settings.cleanup == .delete && !line.settings.indexesKeys) else {
            throw .invalidSettings(
                "\(topic) is compacted or indexes its keys, and with more partitions a lookup would "
                    + "miss a key's earlier records: pass movingKeys: true to accept that")
        }
        return line
    }

    private func undoGrowth(of line: TopicCatalog.Line) throws(LogStoreError) {
        // A save that failed at its last sync has replaced the file, which then counts the partitions.
        guard let count = try TopicCatalog.read(in: path, world.files)[line.name]?.adding else {
            return
        }
        do throws(LogError) {
            try TopicLogs(directory).removeEmptyLogs(line.partitions(in: line.partitions..<count))
        } catch {
            throw LogStoreError(error, topic: line.name)
        }
    }
}
