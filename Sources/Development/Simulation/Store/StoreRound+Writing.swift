internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// What the writer of a `StoreRound` does.
extension StoreRound {
    /// The first is unsynced and trimmed by size, and the second is compacted.
    static let topics = ["events", "table"]
    static let cursor = "c"

    func create(_ name: String) throws {
        var settings = name == "table" ? TopicSettings.compacted : TopicSettings()
        settings.segmentBytes = 1024
        settings.indexesKeys = true
        // So that markers go, too.
        settings.compaction.deletedKeyRetention = .zero
        if name == "events" { (settings.retentionBytes, settings.durability) = (2500, .pageCache) }
        try opened().createTopic(name, partitions: name == "events" ? 2 : 1, settings: settings)
    }

    /// A few appends, a transaction, or a cursor commit.
    func write() throws {
        let (store, partitions) = (try opened(), try opened().topics().flatMap(\.partitions))
        let partition = partitions[random.below(partitions.count)]
        switch random.below(8) {
        case 0..<3:
            note("appends to \(partition.name)")
            for _ in 0...random.below(4) {
                let write = prepare([partition])[0]
                if random.chance(2) {
                    try partition.append(write.value, key: write.key)
                } else {
                    let version = try partition.history(forKey: write.key).version
                    try partition.append([NewRecord(write.value)], ifUnchanged: version)
                }
                try absorb()
            }
        case 3:
            note("a cursor commit in \(partition.name)")
            try store.cursor(named: Self.cursor).reset(to: .latest, in: partition)
        default:
            try transact()
            try absorb()
        }
    }

    private func transact() throws {
        let store = try opened()
        let writes = prepare(store.topics().flatMap(\.partitions).filter { _ in !random.chance(4) })
        note("a transaction in \(writes.map(\.partition.name))")
        try store.transaction { transaction in
            for write in writes {
                try transaction.append(
                    [NewRecord(write.value, key: write.key)], to: write.partition)
            }
        }
    }

    func transactOnFullDisk() throws {
        note("the disk is nearly full")
        disk.faults.capacity = disk.usedBytes + random.below(1500)
        do { try transact() } catch LogStoreError.storageFull, LogStoreError.incomplete {
            pending = []
        }
        disk.faults.capacity = nil
        // The next write brings the markers that had no room.
        try opened().cursor(named: Self.cursor).reset(to: .latest, in: opened().topic("table"))
        try absorb()
    }

    func keepHouse() throws {
        note("housekeeping")
        clock.advance(milliseconds: 70_000)
        try opened().runHousekeeping()
    }

    func changeSomethingRare() throws {
        let store = try opened()
        switch random.below(5) {
        case 0:
            let name = Self.topics[random.below(2)]
            note("\(name) is deleted and created again")
            deletedTopics.insert(name)
            for partition in try store.topic(name).partitions { committed[partition.name] = nil }
            try store.deleteTopic(name)
            try create(name)
        case 1:
            note("records are deleted")
            let partition = try store.topic("events").partition(random.below(2))
            try partition.deleteRecords(before: max(partition.endOffset - 3, 0))
        case 2 where try store.topic("events").partitionCount < 4:
            note("a partition is added")
            let topic = try store.topic("events")
            try topic.addPartitions(upTo: topic.partitionCount + 1, movingKeys: true)
        default: try restart()
        }
    }

    /// Makes up a record for each partition, all with the same value, and notes them as pending.
    private func prepare(_ partitions: [LogPartition]) -> [Write] {
        serial += 1
        let value = RecordBytes("\(serial) " + String(repeating: "x", count: random.below(300)))
        let writes = partitions.map {
            Write(partition: $0, key: LogPartition.keys[random.below(4)], value: value)
        }
        pending = writes.map { ($0.partition.name, $0.key, $0.value) }
        return writes
    }

    /// Checks that the store's new records are the pending ones, and notes them as committed.
    ///
    /// - Parameter isCertain: false after a kill, when there may also be none.
    func absorb(isCertain: Bool = true) throws {
        var found: [String] = []
        var all = committed
        for partition in try opened().topics().flatMap(\.partitions) {
            let known = committed[partition.name]?.last.map { $0.offset + 1 } ?? 0
            let records = try partition.allRecords(from: .offset(max(known, partition.startOffset)))
            all[partition.name, default: []] += records
            found += records.map { "\(partition.name) \($0.key ?? "") \($0.value ?? "")" }
        }
        let expected = pending.map { "\($0.partition) \($0.key) \($0.value)" }
        try require(
            found == expected || (found.isEmpty && !isCertain),
            "the store has gained \(found), not \(expected)")
        (committed, pending) = (all, [])
    }
}
