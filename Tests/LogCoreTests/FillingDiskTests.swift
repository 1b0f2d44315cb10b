import ApusLogShapes
import ApusPrimitives
import LogCore
import Testing

/// What a program can see of a store.
private struct Contents: Equatable {
    var settings: [String: TopicSettings] = [:]
    /// By partition.
    var values: [String: [RecordBytes?]] = [:]
    /// By cursor and partition: how many records are left to handle.
    var cursors: [String: Int] = [:]

    init(_ store: LogStore) throws {
        // Writes the markers that had no room.
        try store.cursor(named: "unused").delete()
        for topic in store.topics() {
            settings[topic.name] = topic.settings
            for partition in topic.partitions {
                let name = "\(topic.name)-\(partition.index)"
                let records = try partition.read(from: .earliest)
                values[name] = records.map(\.value)
                for cursor in try store.cursorNames() {
                    let position = try store.cursor(named: cursor).position(of: partition)
                    cursors["\(cursor) in \(name)"] = position.map { next in
                        records.count { $0.offset >= next }
                    }
                }
            }
        }
    }
}

/// The public calls that change a store.
enum StoreChange: CaseIterable {
    case append, syncedAppend, appendToSeveral, conditionalAppend, transaction
    case createTopic, addPartitions, update, deleteTopic, deleteRecords
    case commitCursor, resetCursor, deleteCursor, housekeeping, backup, close

    /// Whether it has to succeed on a full disk, because it makes room or saves the records.
    fileprivate var isRemedy: Bool {
        [
            .update, .deleteTopic, .deleteRecords, .commitCursor, .resetCursor, .deleteCursor,
            .housekeeping, .backup,
        ].contains(self)
    }

    fileprivate func apply(to store: LogStore) throws {
        let (shaped, fresh) = (try store.topic(LogShape.topic), try store.topic("fresh"))
        let records = (0..<3).map { NewRecord("\($0)", key: "\($0)") }
        switch self {
        case .append: try shaped.partition(0).append(records)
        case .syncedAppend: try fresh.append("new", durability: .synced)
        case .appendToSeveral:
            try fresh.append(records, durability: .synced) { record, _ in record.key == "0" ? 0 : 1
            }
        case .conditionalAppend:
            try fresh.append("new", ifUnchanged: KeyVersion(key: "new"), durability: .synced)
        case .transaction:
            let handled = try store.topic("expiring").partition(0).read(from: .earliest)
            try store.transaction { transaction in
                for partition in fresh.partitions { try transaction.append(records, to: partition) }
                try transaction.commit(
                    store.cursor(named: "c"), after: handled, in: store.topic("expiring"))
            }
        case .createTopic: try store.createTopic("new", partitions: 2)
        case .addPartitions: try fresh.addPartitions(upTo: 4)
        case .update: try shaped.update { $0.retentionBytes = 1 << 20 }
        case .deleteTopic: try store.deleteTopic(LogShape.topic)
        case .deleteRecords: try store.topic("expiring").partition(0).deleteRecords(before: 1)
        case .commitCursor:
            try store.cursor(named: "d").commit(1, in: store.topic("expiring").partition(0))
        case .resetCursor: try store.cursor(named: "c").reset(to: .latest, in: fresh)
        case .deleteCursor: try store.cursor(named: "c").delete()
        case .housekeeping: try store.runHousekeeping()
        case .backup: try store.backup(to: StoreRig.backupPath)
        case .close: try store.close()
        }
    }
}

/// `APUS_SHAPE_SEEDS=20` runs more seeds.
@Suite("Every call that changes a store tells the truth if the disk fills at any of its writes")
struct FillingDiskTests {
    /// A closed store with a shape, a cursor in it, and two empty topics.
    private func prepared(seed: UInt64, hasReserve: Bool) throws -> StoreRig {
        var rig = StoreRig()
        if !hasReserve { rig.reserveBytes = 0 }
        // The large batches add nothing here.
        try LogShape(seed: seed * 5).write(to: StoreRig.path, world: rig.world)
        let store = try rig.open()
        try store.createTopic("fresh", partitions: 2)
        try store.createTopic("expiring").update { $0.retention = .seconds(1) }
        try store.cursor(named: "c").reset(to: .earliest, in: store.topic(LogShape.topic))
        try store.close()
        return rig
    }

    /// Opens a copy of the store, and leaves records in it that are expired and not synced.
    private func start(_ template: StoreRig) throws -> (StoreRig, LogStore) {
        let rig = try template.killed()
        let store = try rig.open()
        for value in ["a", "b"] as [RecordBytes] {
            try store.topic("expiring").append(value, timestamp: 1)
        }
        return (rig, store)
    }

    @Test("with and without the reserve", arguments: StoreChange.allCases, shapeSeeds(1))
    func filling(change: StoreChange, seed: UInt64) throws {
        for hasReserve in [true, false] {
            let template = try prepared(seed: seed, hasReserve: hasReserve)
            let (rig, store) = try start(template)
            let before = try Contents(store)
            try change.apply(to: store)
            let after = try Contents(rig.killed().open())
            var writes = 0
            while try run(change, template, fillingAfter: writes, before, after) { writes += 1 }
            #expect(writes > 0, "\(change) writes nothing")
        }
    }

    /// Returns whether the disk has filled up.
    private func run(
        _ change: StoreChange, _ template: StoreRig, fillingAfter writes: Int, _ before: Contents,
        _ after: Contents
    ) throws -> Bool {
        let (rig, store) = try start(template)
        let label: Comment = "\(change), write \(writes), reserve of \(rig.reserveBytes)"
        rig.disk.fill(afterWrites: writes)
        let outcome = Result { try change.apply(to: store) }
        guard rig.disk.hasFilled else { return false }
        var found = [try Contents(rig.killed().open())]
        rig.disk.makeRoom()
        if change != .close { found.append(try Contents(store)) }
        try store.close()
        found.append(try Contents(rig.open()))
        switch outcome {
        case .success:
            #expect(found.allSatisfy { $0 == after || change == .housekeeping }, label)
            #expect(
                found.allSatisfy { $0.values["expiring-0"] == after.values["expiring-0"] }, label)
        case .failure(LogStoreError.storageFull):
            #expect(found.allSatisfy { $0 == before }, label)
        case .failure(LogStoreError.incomplete(let appended, cause: .storageFull)):
            var partial = before
            for name in appended.map({ "fresh-\($0.partition)" }) {
                partial.values[name] = after.values[name]
            }
            let allowed = appended.isEmpty ? [before, after] : [partial]
            #expect(found.allSatisfy { allowed.contains($0) || change == .housekeeping }, label)
        case .failure(let error): Issue.record(error, label)
        }
        if change.isRemedy, rig.reserveBytes > 0 {
            #expect(throws: Never.self, label, performing: outcome.get)
        }
        return true
    }
}
