import ApusLogShapes
import ApusPrimitives
import LogCore
import Testing

/// `APUS_SHAPE_SEEDS=500` runs more seeds.
@Suite("Every way to read agrees with a plain model, for every shape of log")
struct LogShapeTests {
    /// A partition with more offsets is read from the edges of its batches.
    private static let offsetLimit = 100

    private func readings(_ shaped: ShapedStore, _ label: String) throws -> [ShapeReadings] {
        let second = try shaped.rig.openReadOnly().topic(LogShape.topic)
        return try shaped.models.map { model in
            ShapeReadings(
                partition: try shaped.topic.partition(model.index), model: model,
                second: try second.partition(model.index), label: label)
        }
    }

    private func checkEverything(_ shaped: ShapedStore, _ label: String) async throws {
        let cursor = try shaped.store.cursor(named: "probe")
        for reading in try readings(shaped, label) {
            reading.checkWhole()
            try await reading.checkStreams()
            for offset in reading.model.offsets(limit: Self.offsetLimit) {
                reading.check(from: offset)
                try await cursor.reset(to: .offset(offset), in: reading.partition)
                try await reading.check(cursor, leftAt: offset)
            }
        }
        try checkTable(shaped, label)
    }

    private func checkTable(_ shaped: ShapedStore, _ label: String) throws {
        let table = try shaped.topic.table()
        for key in LogShape.keys.map({ RecordBytes($0) }) {
            let newest = shaped.models.map { $0.records().last { $0.key == key } }
            let home = newest[try shaped.topic.partition(forKey: key).index]
            // If the key's own partition has no record of it, any other may win.
            let allowed = (home.map { [$0] } ?? newest.compactMap(\.self)).map(\.value)
            #expect(
                allowed.isEmpty ? table[key] == nil : allowed.contains(table[key]),
                "\(label), table, key \(key)")
        }
    }

    private func checkBackup(_ shaped: ShapedStore, _ label: String) throws {
        try shaped.store.backup(to: StoreRig.backupPath)
        let restored = try shaped.rig.open(StoreRig.backupPath)
        #expect(restored.recovery.findings.isEmpty, "\(label)")
        for model in shaped.models {
            let partition = try restored.topic(LogShape.topic).partition(model.index)
            ShapeReadings(partition: partition, model: model, second: nil, label: label)
                .checkWhole()
        }
    }

    @Test("from every offset, before and after reopening", arguments: shapeSeeds(9))
    func reading(seed: UInt64) async throws {
        var shaped = try ShapedStore(LogShape(seed: seed))
        try await checkEverything(shaped, "seed \(seed), as written")
        if shaped.dice.oneIn(3) { try shaped.addPartition() }
        for _ in 0..<3 { try shaped.append(to: shaped.dice.below(shaped.models.count)) }
        if shaped.dice.oneIn(3) { try shaped.deleteSomeRecords(in: 0) }
        try shaped.compact()
        try await checkEverything(shaped, "seed \(seed), after changes")
        try shaped.reopen()
        try await checkEverything(shaped, "seed \(seed), reopened")
        try checkBackup(shaped, "seed \(seed), backup")
    }

    @Test("a cursor is out of range only if it has lost records", arguments: shapeSeeds(20))
    func retention(seed: UInt64) async throws {
        var shaped = try ShapedStore(LogShape(seed: seed))
        if shaped.dice.oneIn(2) { try shaped.append(to: 0) }
        let model = shaped.models[0]
        let afterLast = model.records().last.map { $0.offset + 1 } ?? model.start
        let offsets = Set(model.offsets(limit: Self.offsetLimit).suffix(8) + [afterLast]).sorted()
        for offset in offsets {
            try await shaped.store.cursor(named: "at-\(offset)")
                .commit(offset, in: shaped.topic.partition(0))
        }
        if shaped.dice.oneIn(3) {
            try shaped.deleteSomeRecords(in: 0)
        } else {
            try shaped.expireAll()
        }
        try shaped.append(to: 0)
        for stage in ["after retention", "reopened"] {
            let readings = try readings(shaped, "seed \(seed), \(stage)")
            for reading in readings { reading.checkWhole() }
            for offset in offsets {
                try await readings[0].check(
                    shaped.store.cursor(named: "at-\(offset)"), leftAt: offset)
            }
            try shaped.reopen()
        }
    }

    @Test("a cursor that began at the end skips nothing after that", arguments: shapeSeeds(10))
    func latest(seed: UInt64) async throws {
        var shaped = try ShapedStore(LogShape(seed: seed))
        var positions = shaped.models.map(\.stableEnd)
        for round in 0..<3 {
            let work = shaped.topic.records(
                try shaped.store.cursor(named: "late"), startingAt: .latest)
            let found = try await work.gather()
            try await work.commit()
            let expected = zip(shaped.models, positions).flatMap { $0.records(from: $1) }
            #expect(Set(found) == Set(expected), "seed \(seed), round \(round)")
            if shaped.dice.oneIn(2) { try shaped.addPartition() }
            positions = shaped.models.map(\.stableEnd)
            try shaped.append(to: shaped.models.count - 1)
            try shaped.append(to: shaped.dice.below(shaped.models.count))
            try shaped.reopen()
        }
    }
}
