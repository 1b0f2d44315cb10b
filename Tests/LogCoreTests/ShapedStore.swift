import ApusLogShapes
import ApusPrimitives
import LogCore
import Testing

/// A store that begins with a `LogShape`, and the model that follows what a program then does to it.
struct ShapedStore {
    let rig = StoreRig()
    private(set) var store: LogStore
    private(set) var topic: Topic
    private(set) var models: [PartitionModel]
    var dice: Dice

    init(_ shape: LogShape) throws {
        try shape.write(to: StoreRig.path, world: rig.world)
        store = try rig.open()
        topic = try store.topic(LogShape.topic)
        models = shape.partitions.map(\.model)
        dice = Dice(seed: ~shape.seed)
    }

    /// Opens the store again, after a clean stop or without one.
    mutating func reopen() throws {
        if dice.oneIn(2) { try store.close() }
        store = try rig.open()
        topic = try store.topic(LogShape.topic)
        #expect(!store.recovery.findings.contains { $0.isDamage }, "\(store.recovery.findings)")
    }

    /// Appends a few records to a partition, as a plain batch or in a transaction.
    mutating func append(to index: Int) throws {
        rig.clock.advance(by: 10)
        let (partition, base) = (try topic.partition(index), models[index].end)
        let records = (base...base + Int64(dice.below(4))).map { offset in
            LogRecord(
                partition: index, offset: offset, timestamp: rig.clock.wall().rawValue,
                key: RecordBytes(dice.pick(LogShape.keys)), value: "new \(index) \(offset)")
        }
        let new = records.map { NewRecord($0.value, key: $0.key) }
        if dice.oneIn(2) {
            try partition.append(new)
        } else {
            try store.transaction { try $0.append(new, to: partition) }
            models[index].end += 1
        }
        models[index].committed += records
        models[index].end += Int64(records.count)
        models[index].edges.formUnion([base, models[index].end])
    }

    mutating func addPartition() throws {
        try topic.addPartitions(upTo: models.count + 1, movingKeys: true)
        models.append(PartitionModel(index: models.count))
    }

    mutating func deleteSomeRecords(in index: Int) throws {
        let model = models[index]
        models[index].start = dice.pick([model.stableEnd, dice.pick(model.offsets(limit: 50))])
        try topic.partition(index).deleteRecords(before: models[index].start)
    }

    /// Lets retention delete every record, perhaps on a full disk. Does nothing while a transaction is
    /// open.
    mutating func expireAll() throws {
        guard models.allSatisfy({ $0.openTransaction == nil }) else { return }
        try topic.update { $0.retention = .seconds(1) }
        rig.clock.advance(by: 2000)
        if dice.oneIn(2) { rig.disk.fill() }
        try store.runHousekeeping()
        rig.disk.makeRoom()
        try topic.update { $0.retention = nil }
        for index in models.indices { models[index].start = models[index].end }
    }

    /// Runs the cleaner. It may remove any record that has a newer one of its key, and no other.
    mutating func compact() throws {
        if topic.settings.cleanup == .delete { return }
        try topic.update { ($0.segmentAge, $0.compaction.dirtyRatio) = (.seconds(1), 0) }
        rig.clock.advance(by: 2000)
        try store.runHousekeeping()
        for (index, model) in models.enumerated() {
            var reader = try topic.partition(index).reader()
            var left: Set<Int64> = []
            while let record = try reader.next() { left.insert(record.offset) }
            let newest = Dictionary(model.records().map { ($0.key, $0.offset) }) { $1 }
            models[index].committed.removeAll { record in
                record.offset >= model.start && record.offset < newest[record.key] ?? 0
                    && !left.contains(record.offset)
            }
        }
    }
}
