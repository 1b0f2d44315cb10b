internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// A topic of an open store: what all handles to it share.
final class TopicCore: Sendable {
    let name: String
    let id: TopicID
    /// The partitions that it was opened with, by number; nil for one whose directory is missing.
    /// Appends reach these without a lock.
    private let initial: [PartitionCore?]
    /// Those that were added since. They are here before `count` includes them.
    private let added = Guarded<[PartitionCore]>([])
    private let count: Atomic<Int>
    /// Counts appends without a key, which take partitions in turn.
    private let turn = Atomic<Int>(0)
    /// As `TopicCatalog.Line.earlierCounts`. Set before `count` grows.
    let earlierCounts = Guarded<[Int]>([])
    private let currentSettings: Guarded<TopicSettings>

    init(name: String, id: TopicID, partitions: [PartitionCore?], settings: TopicSettings) {
        self.name = name
        self.id = id
        initial = partitions
        count = Atomic(partitions.count)
        currentSettings = Guarded(settings)
    }

    var settings: TopicSettings { currentSettings.withLock { $0 } }

    /// Settings for this and every later append, and for the logs.
    func use(_ settings: TopicSettings) {
        currentSettings.withLock { $0 = settings }
        for partition in partitions { partition?.log.configuration = settings.logConfiguration }
    }

    /// It only grows.
    var partitionCount: Int { count.load(ordering: .sequentiallyConsistent) }

    /// By number; nil for one whose directory is missing.
    var partitions: [PartitionCore?] {
        let more = partitionCount - initial.count
        return more == 0 ? initial : initial + added.withLock { $0.prefix(more).map { $0 } }
    }

    var present: [PartitionCore] { partitions.compactMap(\.self) }

    func partition(_ index: Int) throws(LogStoreError) -> PartitionCore {
        guard initial.indices.contains(index) else { return try addedPartition(index) }
        guard let partition = initial[index] else { throw missing(index) }
        return partition
    }

    @inline(never)
    private func addedPartition(_ index: Int) throws(LogStoreError) -> PartitionCore {
        let count = partitionCount
        guard (initial.count..<count).contains(index) else {
            throw .partitionOutOfRange(topic: name, partition: index, count: count)
        }
        return added.withLock { $0[index - initial.count] }
    }

    /// Lets appends and readers use new partitions, and wakes the followers so that they find them.
    ///
    /// - Precondition: the store's `changes` is held.
    func add(_ partitions: [PartitionCore]) {
        added.withLock { $0 += partitions }
        count.add(partitions.count, ordering: .sequentiallyConsistent)
        for partition in present { partition.followers.wake() }
    }

    private func missing(_ index: Int) -> LogStoreError {
        var reason = "the directory of this partition is missing"
        if let last = initial.lastIndex(where: { $0 != nil }), last > index {
            reason +=
                ", although there is a \(name)-\(last); if that is a copy, close the store and move "
                + "it out of the store's directory"
        }
        return .damaged(file: "\(name)-\(index)", position: 0, reason: reason)
    }

    /// Why the topic cannot be read as a whole; nil when all of it is there.
    var firstMissing: LogStoreError? { partitions.firstIndex { $0 == nil }.map(missing) }

    /// Opens the files of all partitions, so that their ends are known. Errors come at use.
    func touch() {
        for partition in present { _ = try? partition.endOffset }
    }

    /// Makes every later call fail with `error`, and wakes those who wait for records.
    func finish(_ error: LogStoreError) {
        for partition in present { partition.finish(error) }
    }

    /// Notes that nobody is left who could append, and wakes those who wait for records.
    func seal() {
        for partition in present { partition.seal() }
    }

    // MARK: Appending

    /// Appends each record to its partition: partitions in ascending order, one batch each.
    ///
    /// - Parameter partitioner: a record's partition, given their number; nil for the default.
    func append(
        _ records: [NewRecord], by partitioner: ((NewRecord, Int) -> Int)?
    ) throws(LogStoreError) -> [Appended] {
        if partitionCount == 1, partitioner == nil {
            return records.isEmpty ? [] : [try partition(0).append(records, settings)]
        }
        return try append(encode(records, by: partitioner))
    }

    /// The batch for one partition.
    typealias Part = (partition: PartitionCore, encoded: PartitionCore.Encoded)

    /// The first step of `append`. It changes nothing, so a record that is refused leaves every partition as it is.
    func encode(
        _ records: [NewRecord], by partitioner: ((NewRecord, Int) -> Int)?
    ) throws(LogStoreError) -> [Part] {
        if records.isEmpty { return [] }
        let settings = settings
        if partitioner == nil, records.count == 1 || partitionCount == 1 {
            let partition = try partition(defaultPartition(of: records[0].key))
            return [(partition, try partition.encode(records, at: nil, settings))]
        }
        var parts: [Part] = []
        for (index, places) in try route(records, by: partitioner) {
            let partition = try partition(index)
            parts.append((partition, try partition.encode(records, at: places, settings)))
        }
        return parts
    }

    /// The second step of `append`.
    func append(_ parts: [Part]) throws(LogStoreError) -> [Appended] {
        let settings = settings
        if parts.count == 1 { return [try parts[0].partition.append(parts[0].encoded, settings)] }
        for (partition, encoded) in parts { partition.prepareKeyIndex(for: encoded, settings) }
        return try write(parts)
    }

    /// Writes nothing unless all of it fits. If something else takes the room meanwhile, the rest goes into
    /// the reserve.
    private func write(_ parts: [Part])
        throws(LogStoreError) -> [Appended]
    {
        guard let first = parts.first else { return [] }
        let reserve = first.partition.transactions.reserve
        let bytes = parts.reduce(0) { $0 + $1.encoded.batches.count }
        var appended: [Appended] = []
        appended.reserveCapacity(parts.count)
        do throws(LogStoreError) {
            try reserve.securing(bytes, in: parts.count) { () throws(LogStoreError) in
                appended.append(try first.partition.append(first.encoded))
                try reserve.spend(.half) { () throws(LogStoreError) in
                    for (partition, encoded) in parts.dropFirst(appended.count) {
                        appended.append(try partition.append(encoded))
                    }
                }
            }
        } catch {
            throw appended.isEmpty ? error : error.afterChange(appending: appended)
        }
        return appended
    }

    func append(
        _ record: NewRecord, _ settings: TopicSettings
    ) throws(LogStoreError) -> Appended {
        try partition(defaultPartition(of: record.key)).append([record], settings)
    }

    /// The partition of a key; for none, the next one in turn.
    func defaultPartition(of key: RecordBytes?) -> Int {
        let count = partitionCount
        if count == 1 { return 0 }
        guard let key else { return nextInTurn(of: count) }
        return Partitioning.partition(of: key, count: count)
    }

    private func nextInTurn(of count: Int) -> Int {
        let number = turn.add(1, ordering: .relaxed).oldValue
        return Int(UInt(bitPattern: number) % UInt(count))
    }

    /// Which records go where: for each partition that gets some, the records' places in their
    /// order.
    func route(
        _ records: [NewRecord], by partitioner: ((NewRecord, Int) -> Int)? = nil
    ) throws(LogStoreError) -> [(partition: Int, places: ArraySlice<Int>)] {
        let count = partitionCount
        // Records without a key stay together, so that they share a batch.
        var sticky: Int?
        var targets: [Int] = []
        targets.reserveCapacity(records.count)
        var ends = [Int](repeating: 0, count: count + 1)
        for record in records {
            let target: Int
            if let partitioner {
                target = partitioner(record, count)
            } else if let key = record.key {
                target = Partitioning.partition(of: key, count: count)
            } else {
                target = sticky ?? nextInTurn(of: count)
                sticky = target
            }
            _ = try partition(target)
            targets.append(target)
            ends[target + 1] += 1
        }
        for index in 1...count { ends[index] += ends[index - 1] }
        var cursor = ends
        var places = [Int](repeating: 0, count: records.count)
        for (place, target) in targets.enumerated() {
            places[cursor[target]] = place
            cursor[target] += 1
        }
        return (0..<count).compactMap { index in
            let range = ends[index]..<ends[index + 1]
            return range.isEmpty ? nil : (index, places[range])
        }
    }

    /// What must be on the disk for `appended` to be.
    func targets(_ appended: [Appended]) throws(LogStoreError) -> [SyncTarget] {
        var targets: [SyncTarget] = []
        for one in appended {
            targets.append((try partition(one.partition), one.offsets.upperBound))
        }
        return targets
    }

    func isSynced(_ durability: Durability?) -> Bool {
        (durability ?? settings.durability) == .synced
    }

    /// Removes the files of an index that has been turned off.
    func removeKeyIndexes() {
        for partition in present {
            do {
                try partition.keyIndex.remove(from: partition.storeLog)
            } catch {
                partition.warnOfKeyIndex(error)
            }
        }
    }

    /// Whether partitions were added without `movingKeys`.
    private var hasMovedKeys: Bool { partitionCount > 1 && earlierCounts.withLock { !$0.isEmpty } }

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

    /// Makes a topic's logs, as far as they are not there yet.
    static func create(
        _ line: TopicCatalog.Line, in directory: LogDirectory, clock: any Clock,
        _ transactions: TransactionGate
    ) throws(LogError) -> TopicCore {
        let partitions = try TopicLogs(directory).createMissingLogs(of: line, 0..<line.partitions)
            .map { PartitionCore($0, clock: clock, transactions) }
        return TopicCore(
            name: line.name, id: line.id, partitions: partitions, settings: line.settings)
    }

    /// Returns when records that were appended are on the disk.
    ///
    /// - Throws: `incomplete`, `offline`, `closed`, `unknownTopic`.
    func synchronize(_ appended: [Appended]) throws(LogStoreError) {
        try finishingChange(appending: appended) { () throws(LogStoreError) in
            try PartitionCore.synchronize(targets(appended))
        }
    }
}
