internal import ApusPrimitives
internal import Synchronization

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
                logs = try directory.createMissingLogs(of: line, present..<count)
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
        if core.name.hasPrefix(Self.internalPrefix) { throw .invalidTopicName(core.name) }
        let topic = "topic \"\(core.name)\""
        guard count > core.partitionCount, Self.partitionCounts.contains(count) else {
            throw .invalidSettings(
                "\(topic) can have \(core.partitionCount) to \(Self.partitionCounts.upperBound) "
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
            try directory.removeEmptyLogs(line.partitions(in: line.partitions..<count))
        } catch {
            throw LogStoreError(error, topic: line.name)
        }
    }
}

extension TopicCore {
    /// Whether partitions were added without `movingKeys`.
    var hasMovedKeys: Bool { partitionCount > 1 && earlierCounts.withLock { !$0.isEmpty } }

    /// Refuses a condition on `key` that would not see the records which it has in an earlier partition.
    /// Blocks if `hasMovedKeys`.
    ///
    /// - Parameter index: the partition in which the condition is checked.
    func requireUnmoved(_ key: RecordBytes, in index: Int) throws(LogStoreError) {
        guard hasMovedKeys else { return }
        let homes = earlierCounts.withLock { $0 }.map { Partitioning.partition(of: key, count: $0) }
        for home in Set(homes).sorted() where home != index {
            if try partition(home).newestRecord(of: key, isIndexed: settings.indexesKeys) == nil {
                continue
            }
            throw .invalidSettings(
                "ifUnchanged would miss the key's records in partition \(home) of topic \"\(name)\", "
                    + "because addPartitions has moved the key: append to that partition, or call "
                    + "addPartitions(upTo: \(partitionCount), movingKeys: true) to accept that")
        }
    }
}

extension TopicCatalog.Line {
    /// How many partitions the topic has once its store is opened.
    func partitionCount(in directory: String, _ files: any FileSystem) -> Int {
        guard let adding else { return partitions }
        let hasBegun = partitions(in: partitions..<adding).contains { partition in
            (try? files.attributes("\(directory)/\(partition)")) != nil
        }
        return hasBegun ? adding : partitions
    }

    func partitions(in indices: Range<Int>) -> [TopicPartition] {
        indices.map { TopicPartition(topic: name, partition: PartitionIndex(Int32($0))) }
    }
}

extension LogDirectory {
    /// Creates the partitions that a crash kept from being added, if any. Returns the topic's new line.
    func finishAddingPartitions(_ line: TopicCatalog.Line) throws(LogError) -> TopicCatalog.Line {
        var line = line
        guard let count = line.adding.take() else { return line }
        let added = line.partitions..<count
        guard line.partitions(in: added).contains(where: { log($0) != nil }) else { return line }
        _ = try createMissingLogs(of: line, added)
        line.partitions = count
        return line
    }

    /// Deletes logs that never held a record, also the directories that `createLogs` leaves if it fails.
    func removeEmptyLogs(_ partitions: [TopicPartition]) throws(LogError) {
        for partition in partitions where log(partition) != nil { try deleteLog(partition) }
        let files = context.files
        try context.writing { () throws(FileError) in
            for directory in partitions.map({ path + "/\($0)" })
            where try files.attributes(directory) != nil {
                for name in try files.list(directory) { try files.remove(directory + "/" + name) }
                try files.removeDirectory(directory)
            }
        }
        try context.synchronizeNames(in: path)
    }
}
