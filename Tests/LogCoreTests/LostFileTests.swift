import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("A store that has lost files while it was closed")
struct LostFileTests {
    enum Accident: CaseIterable {
        case firstRemoved, middleRemoved, lastRemoved, allRemoved, directoryRemoved
        case middleTruncated, lastTruncated, olderPutBack

        /// Of the 12 records, three in each segment.
        var lost: Range<Int64> {
            switch self {
            case .firstRemoved: 0..<3
            case .middleRemoved: 3..<6
            case .lastRemoved: 9..<12
            case .allRemoved, .directoryRemoved: 0..<12
            case .middleTruncated: 5..<6
            case .lastTruncated: 11..<12
            case .olderPutBack: 7..<12
            }
        }
    }

    private let scene: Scene
    private let files = PosixFileSystem()
    private var partition: String { scene.path + "/t-0" }
    private var older: String { scene.directory.path + "/older" }

    init() throws {
        scene = try Scene()
        var settings = TopicSettings()
        settings.segmentBytes = 1200
        settings.indexesKeys = true
        try using { store in
            try store.createTopic("other").append("kept")
            try append(7, to: store.createTopic("t", settings: settings))
        }
        try TemporaryDirectory.copy(scene.path, to: older)
        try using { try append(5, to: $0.topic("t")) }
    }

    @discardableResult
    private func using<Value>(_ body: (LogStore) throws -> Value) throws -> Value {
        let store = try LogStore.open(scene.path, world: scene.world)
        let value = try body(store)
        try store.close()
        return value
    }

    private func append(_ count: Int, to topic: Topic) throws {
        for _ in 0..<count {
            try topic.append(RecordBytes(String(repeating: "x", count: 300)), key: "k")
        }
    }

    private func segment(_ base: Int64, _ kind: LogFileName.Kind = .log) -> String {
        partition + "/" + LogFileName.name(Offset(base), kind)
    }

    private func offsets(in store: LogStore) throws -> [Int64] {
        var reader = try store.topic("t").reader()
        return try offsets { try reader.next() }
    }

    private func offsetsReadOnly() throws -> [Int64] {
        var reader = try ReadOnlyStore.open(scene.path).topic("t").reader()
        return try offsets { try reader.next() }
    }

    private func offsets(_ next: () throws -> LogRecord?) throws -> [Int64] {
        var found: [Int64] = []
        while let record = try next() { found.append(record.offset) }
        return found
    }

    private func remove(_ path: String) {
        if (try? files.remove(path)) == nil { files.removeTree(path) }
    }

    private func putBack(_ name: String) throws {
        remove(scene.path + "/" + name)
        try files.rename(older + "/" + name, to: scene.path + "/" + name)
    }

    private func cause(_ accident: Accident) throws {
        switch accident {
        case .firstRemoved, .middleRemoved, .lastRemoved:
            try files.remove(segment(accident.lost.lowerBound))
        case .allRemoved: for base: Int64 in [0, 3, 6, 9] { try files.remove(segment(base)) }
        case .directoryRemoved: files.removeTree(partition)
        case .middleTruncated, .lastTruncated:
            let file = try files.open(segment(accident.lost.lowerBound - 2), .readWrite)
            try file.truncate(to: file.size() / 3 * 2)
        case .olderPutBack: try putBack("t-0")
        }
    }

    private func expectLoss(
        _ text: String, at place: SourceLocation = #_sourceLocation, _ body: () throws -> Void
    ) {
        let said = storeError(body)?.description ?? "no error"
        #expect(said.contains(text) && said.contains("LogStore.acceptLoss"), sourceLocation: place)
    }

    @discardableResult
    private func accept() throws -> [Range<Int64>] {
        try LogStore.acceptLoss(scene.path, world: scene.world).map(\.offsets)
    }

    @Test(
        "every use names the lost offsets, until the loss is accepted", arguments: Accident.allCases
    )
    func accepted(accident: Accident) throws {
        try cause(accident)
        let text = "offsets \(accident.lost.lowerBound) to \(accident.lost.upperBound - 1) are lost"
        for _ in 0..<2 {
            expectLoss(text) { _ = try offsetsReadOnly() }
            try using { store in
                expectLoss(text) { _ = try offsets(in: store) }
                expectLoss(text) { try append(1, to: store.topic("t")) }
                expectLoss(text) { _ = try store.topic("t").newestValue(forKey: "k") }
                expectLoss(text) { try store.backup(to: scene.directory.path + "/backup") }
                #expect(try store.topic("other").values == ["kept"])
                try store.runHousekeeping()
            }
        }
        #expect(try accept() == [accident.lost])
        #expect(try accept() == [])
        let left = (0...12).filter { !accident.lost.contains($0) }
        try using { store in
            #expect(store.recovery.wasClosedCleanly)
            try append(1, to: store.topic("t"))
            #expect(try offsets(in: store) == left)
            #expect(try store.topic("t").history(forKey: "k").records.map(\.offset) == left)
        }
        #expect(try offsetsReadOnly() == left)
    }

    @Test("files that are put back end the error", arguments: Accident.allCases)
    func repaired(accident: Accident) throws {
        let copy = scene.directory.path + "/copy"
        try TemporaryDirectory.copy(partition, to: copy)
        try cause(accident)
        try using { store in expectLoss("are lost") { _ = try offsets(in: store) } }
        try files.createDirectoryDurably(partition)
        for name in try files.list(copy) {
            try files.rename(copy + "/" + name, to: partition + "/" + name)
        }
        #expect(try using(offsets(in:)) == Array(0..<12))
    }

    @Test("a cursor shows a loss that the checkpoints have forgotten, and skips no new record")
    func cursorBeyondEnd() throws {
        try using { try $0.cursor(named: "c").reset(to: .latest, in: $0.topic("t")) }
        for name in ["t-0", OffsetCheckpoint.recoveryPoint.rawValue] { try putBack(name) }
        try using { store in
            #expect(store.recovery.findings.map(\.isDamage) == [true])
            expectLoss("ends at 7, but cursor c is at 12") { try append(1, to: store.topic("t")) }
        }
        #expect(try accept() == [7..<12])
        try using { store in
            try append(1, to: store.topic("t"))
            #expect(try store.cursor(named: "c").lag(in: store.topic("t")) == 1)
        }
    }

    /// Leaves the files as they are if the program is killed after `body`.
    private func kill(after body: (LogStore) throws -> Void) throws {
        let copy = scene.directory.path + "/killed"
        try using { store in
            try body(store)
            try TemporaryDirectory.copy(scene.path, to: copy)
        }
        files.removeTree(scene.path)
        try files.rename(copy, to: scene.path)
    }

    @Test(
        "synced segments that are lost after a kill are named, and the later ones stay",
        arguments: [(9, 9..<12), (12, 12..<15), (15, 15..<18), (18, 18..<19)]
            as [(Int64, Range<Int64>)])
    func killed(base: Int64, lost: Range<Int64>) throws {
        try kill { store in
            try append(7, to: store.topic("t"))
            try store.topic("t").partition(0).core.synchronize(upTo: 19)
        }
        try files.remove(segment(base))
        let text = "offsets \(lost.lowerBound) to \(lost.upperBound - 1) are lost"
        if base < 18 { expectLoss(text) { _ = try offsetsReadOnly() } }
        for _ in 0..<2 { try using { store in expectLoss(text) { _ = try offsets(in: store) } } }
        #expect(try accept() == [lost])
        try using { try append(1, to: $0.topic("t")) }
        #expect(try using(offsets(in:)) == (0...19).filter { !lost.contains($0) })
        #expect(try SyncMark.highest(among: files.list(partition)) == .zero)
    }

    @Test("the only segment of a program that never closes its store is missed", arguments: [1, 3])
    func neverClosed(runs: Int) throws {
        for _ in 0..<runs {
            try kill { store in
                let topic = try (try? store.topic("one")) ?? store.createTopic("one")
                try topic.append("only")
                try topic.partition(0).core.synchronize(upTo: topic.partition(0).endOffset)
            }
        }
        try files.remove(scene.path + "/one-0/" + LogFileName.name(.zero, .log))
        try using { store in
            expectLoss("0 to \(runs - 1) are lost") { try append(1, to: store.topic("one")) }
        }
        #expect(try accept() == [0..<Int64(runs)])
        #expect(try using { try $0.topic("one").partition(0).endOffset } == Int64(runs))
    }

    @Test(
        "a backup that has the lost records is not replaced",
        arguments: [Accident.firstRemoved, .middleRemoved, .lastRemoved])
    func backupOfLost(accident: Accident) throws {
        let (before, after) = (scene.directory.path + "/before", scene.directory.path + "/after")
        try using { _ = try $0.backup(to: before) }
        try cause(accident)
        try accept()
        try using { store in
            let said = storeError { _ = try store.backup(to: before) }?.description ?? "no error"
            #expect(
                said.contains("offset \(accident.lost.lowerBound) of t-0, which this store has"))
            for _ in 0..<2 { _ = try store.backup(to: after) }
        }
    }

    @Test("a sound transaction index is not rebuilt at each opening")
    func soundTransactionIndex() throws {
        try using { store in
            try store.transaction { try $0.append("undecided", key: "k", to: store.topic("other")) }
        }
        let file = try files.open(
            scene.path + "/other-0/" + LogFileName.name(.zero, .log), .readWrite)
        try file.truncate(to: file.size() - 1)
        try accept()
        #expect(try files.list(scene.path + "/other-0").contains { $0.hasSuffix(".txnindex") })
        for _ in 0..<2 { #expect(try using { try $0.topic("other").values } == ["kept"]) }
        #expect(!scene.lines.contains("txnindex is damaged"))
    }

    @Test("an empty list of topics names the next step, which works")
    func emptyCatalog() throws {
        let path = scene.path + "/" + TopicCatalog.fileName
        try files.open(path, .readWrite).truncate(to: 0)
        for error in [storeError { try using { _ in } }, storeError { try accept() }] {
            #expect(error?.description.contains("from a backup, or remove it") == true)
        }
        try files.remove(path)
        #expect(try using(offsets(in:)) == Array(0..<12))
    }

    @Test(
        "a topic is missed that has lost its directory and its line in the list of topics",
        arguments: [false, true], [false, true])
    func unlisted(isListRemoved: Bool, isAcceptedAtOnce: Bool) throws {
        try using { try append(2, to: $0.createTopic("z")) }
        try putBack(TopicCatalog.fileName)
        if isListRemoved {
            // An opening that fails is no clean stop.
            try files.open(scene.path + "/" + TopicCatalog.fileName, .readWrite).truncate(to: 0)
            #expect(storeError { try using { _ in } } != nil)
            remove(scene.path + "/" + TopicCatalog.fileName)
        }
        remove(scene.path + "/z-0")
        for _ in 0..<(isAcceptedAtOnce ? 0 : 2) {
            try using { store in
                expectLoss("0 to 1 are lost") { try append(1, to: store.openTopic("z")) }
            }
        }
        #expect(try accept() == [0..<2])
        #expect(try using { try $0.topic("z").partition(0).endOffset } == 2)
    }

    @Test("a topic that was deleted is not missed", arguments: [false, true])
    func deletedIsNotMissed(isKilled: Bool) throws {
        if isKilled {
            try kill { try $0.deleteTopic("t") }
        } else {
            try using { try $0.deleteTopic("t") }
        }
        for _ in 0..<2 { #expect(try using { $0.topics().map(\.name) } == ["other"]) }
    }

    @Test("an outbox keeps the records of a cursor that was lost, until its user lets them go")
    func outboxWithLostCursor() throws {
        var settings = TopicSettings()
        settings.deletesAfterCursors = ["fast"]
        try using { store in
            let outbox = try store.createTopic("outbox", settings: settings)
            try append(3, to: outbox)
            try store.cursor(named: "slow").reset(to: .offset(1), in: outbox)
        }
        remove(scene.path + "/__cursors-0")
        let losses = try LogStore.acceptLoss(scene.path, world: scene.world)
        #expect(losses.map { $0.reason.contains("remove \"lost-cursors\"") } == [true])
        try using { store in
            let outbox = try store.topic("outbox")
            try store.cursor(named: "fast").reset(to: .latest, in: outbox)
            try store.runHousekeeping()
            #expect(try outbox.partition(0).startOffset == 0)
            try outbox.update(settings)
            try store.runHousekeeping()
            #expect(try outbox.partition(0).startOffset == 3)
        }
    }

    @Test("housekeeping notices that the segment which takes appends was removed")
    func removedWhileOpen() throws {
        let store = try LogStore.open(scene.path)
        let topic = try store.topic("t")
        try append(1, to: topic)
        try store.runHousekeeping()
        try files.remove(segment(12))
        let said = storeError { try store.runHousekeeping() }?.description ?? "no error"
        #expect(said.contains("12.log") && said.contains("removed while the store was open"))
        #expect(storeError { try append(1, to: topic) }?.description.contains("offline") == true)
        try? store.close()
        try using { store in expectLoss("12 to 12 are lost") { _ = try offsets(in: store) } }
        #expect(try accept() == [12..<13])
    }

    @Test("a check of the files names an empty list of topics, and a gap after a kill")
    func checkOfFiles() throws {
        try kill { store in
            try append(7, to: store.topic("t"))
            try store.topic("t").partition(0).core.synchronize(upTo: 19)
        }
        func reasons() throws -> String {
            try MissingFiles.find(in: scene.path, files).map { $0.reason }.joined()
        }
        #expect(try reasons() == "")
        try files.remove(segment(15))
        #expect(try reasons().contains("15 to 17 are lost"))
        try files.open(scene.path + "/" + TopicCatalog.fileName, .readWrite).truncate(to: 0)
        #expect(try reasons().contains("from a backup, or remove it"))
    }

    @Test("a copy of a partition's directory in the store is named")
    func copiedPartition() throws {
        try TemporaryDirectory.copy(partition, to: scene.path + "/t-2027")
        let said = try using { store in
            storeError { _ = try store.topic("t").partition(1).endOffset }
        }
        #expect(said?.description.contains("t-2027; if that is a copy") == true)
        #expect(scene.lines.contains("t-2027 is taken for one too"))
        remove(scene.path + "/t-2027")
        #expect(try using(offsets(in:)) == Array(0..<12))
    }

    @Test("a synced segment that is torn after a kill does not take the later ones with it")
    func killedAndTorn() throws {
        try kill { store in
            try append(7, to: store.topic("t"))
            try store.cursor(named: "c").reset(to: .latest, in: store.topic("t"))
        }
        let file = try files.open(segment(12), .readWrite)
        try file.truncate(to: file.size() - 1)
        try using { store in expectLoss("12.log is damaged") { _ = try offsets(in: store) } }
        #expect(try LogStore.acceptLoss(scene.path).map(\.offsets) == [14..<15])
        #expect(try using(offsets(in:)) == (0..<19).filter { $0 != 14 })
    }

    @Test(
        "another topic's retention does not make the store forget a loss",
        arguments: [Accident.firstRemoved, .middleRemoved])
    func retentionElsewhere(accident: Accident) throws {
        try cause(accident)
        try kill { store in
            expectLoss("are lost") { _ = try offsets(in: store) }
            let log = try store.topic("other").partition(0).core.log
            try log.withdrawInventory()
        }
        try using { store in
            expectLoss("are lost") { _ = try offsets(in: store) }
            let values = try store.topic("other").values
            #expect(values == ["kept"])
        }
        #expect(try accept() == [accident.lost])
    }

    @Test("a topic that a broker has served does not vanish with its only directory")
    func adopted() throws {
        try StoredTopic.note(adoptionBy: "c", of: { _ in true }, in: scene.path, files)
        try cause(.directoryRemoved)
        for _ in 0..<2 {
            try using { store in expectLoss("0 to 11 are lost") { _ = try offsets(in: store) } }
        }
        #expect(try accept() == [0..<12])
        #expect(try using { try $0.topic("t").partition(0).endOffset } == 12)
    }

    @Test("an empty partition of a topic that a broker has served gets its directory back")
    func adoptedAndEmpty() throws {
        try using { _ = try $0.createTopic("wide", partitions: 2) }
        try StoredTopic.note(adoptionBy: "c", of: { _ in true }, in: scene.path, files)
        files.removeTree(scene.path + "/wide-1")
        try using { _ in }
        #expect(try accept() == [])
        #expect(try using { try $0.topic("wide").partition(1).endOffset } == 0)
    }

    @Test("an acceptance that fails names what it has given up")
    func failedAcceptance() throws {
        try files.remove(scene.path + "/other-0/" + LogFileName.name(.zero, .log))
        let file = try files.open(segment(3), .readWrite)
        try file.write(Bytes("?"), at: file.size() / 2)
        try files.createDirectoryDurably(partition + "/apus-damaged-3/in-the-way")
        let said = storeError { try accept() }?.description ?? "no error"
        #expect(said.contains("apus-damaged-3") && said.contains("other-0 lacks offsets 0 to 0"))
        files.removeTree(partition + "/apus-damaged-3")
        #expect(try LogStore.acceptLoss(scene.path).map(\.offsets) == [4..<5])
    }

    @Test("lost cursor commits throw, and the cursor then starts again", arguments: [false, true])
    func lostCursors(isWhole: Bool) throws {
        try using { try $0.cursor(named: "c").reset(to: .latest, in: $0.topic("t")) }
        let directory = scene.path + "/__cursors-0"
        remove(isWhole ? directory : directory + "/" + LogFileName.name(.zero, .log))
        try using { store in
            expectLoss("__cursors-0") { _ = try store.cursor(named: "c").lag(in: store.topic("t")) }
        }
        expectLoss("__cursors-0") {
            _ = try ReadOnlyStore.open(scene.path).topic("t").partition(0).position(ofCursor: "c")
        }
        #expect(try accept().count == 1)
        #expect(try using { try $0.cursor(named: "c").lag(in: $0.topic("t")) } == 12)
    }

    @Test("of a damaged segment only the damaged batch is given up, and the file is kept")
    func damagedBatch() throws {
        let file = try files.open(segment(3), .readWrite)
        try file.write(Bytes("?"), at: file.size() / 2)
        try using { store in expectLoss("03.log is damaged") { _ = try offsets(in: store) } }
        // The scene's file system has no hard links.
        #expect(try LogStore.acceptLoss(scene.path).map(\.offsets) == [4..<5])
        #expect(try files.attributes(partition + "/apus-damaged-3")?.size == file.size())
        #expect(try using(offsets(in:)) == (0..<12).filter { $0 != 4 })
    }

    @Test("records whose marker is lost are given up, so that the next marker does not decide them")
    func lostMarker() throws {
        try using { store in
            try store.transaction { try $0.append("undecided", key: "k", to: store.topic("other")) }
        }
        let file = try files.open(
            scene.path + "/other-0/" + LogFileName.name(.zero, .log), .readWrite)
        try file.truncate(to: file.size() - 1)
        #expect(try accept() == [1..<3])
        try using { store in
            try store.transaction { try $0.append("next", key: "k", to: store.topic("other")) }
            #expect(try store.topic("other").values == ["kept", "next"])
        }
    }

    @Test("a transaction index that has lost entries is rebuilt", arguments: [false, true])
    func transactionIndex(isRemoved: Bool) throws {
        try using { store in
            let core = try store.topic("t").partition(0).core
            let records = [NewRecord("aborted", key: "k")]
            _ = try core.write(core.batch(records, TopicSettings(), isTransactional: true))
            try core.storeLog.endTransaction(.abort)
        }
        let name = try #require(try files.list(partition).first { $0.hasSuffix(".txnindex") })
        try files.open(partition + "/" + name, .readWrite).truncate(to: 0)
        if isRemoved { try files.remove(partition + "/" + name) }
        #expect(try using(offsets(in:)) == Array(0..<12))
    }

    @Test(
        "an inventory that an earlier release has left out of date is no alarm, and hides nothing")
    func outdatedInventory() throws {
        try using { store in
            try store.topic("t").partition(0).deleteRecords(before: 10)
            try store.runHousekeeping()
        }
        let path = scene.path + "/" + LogInventory.fileName
        let outdated = try files.readAll(path, limit: 4096)
        try using { store in
            try store.deleteTopic("t")
            try append(4, to: store.createTopic("t"))
            try store.topic("t").partition(0).deleteRecords(before: 1)
        }
        try files.replace(path, with: outdated)
        try using { _ in }
        #expect(try offsetsReadOnly() == [1, 2, 3])
        #expect(try using(offsets(in:)) == [1, 2, 3])
    }

    @Test(
        "a topic with a loss can be deleted",
        arguments: [Accident.middleRemoved, .directoryRemoved])
    func deleted(accident: Accident) throws {
        try cause(accident)
        try using { store in
            try store.deleteTopic("t")
            try append(1, to: store.createTopic("t"))
        }
        #expect(try using { try offsets(in: $0) == [0] && $0.recovery.wasClosedCleanly })
    }

    @Test("a loss is accepted only in a store, and only while it is closed")
    func refusals() throws {
        let absent = scene.directory.path + "/absent"
        #expect(
            storeError { try LogStore.acceptLoss(absent) }?.description.contains("no store") == true
        )
        #expect(try files.attributes(absent) == nil)
        try using { _ in
            #expect(storeError { try accept() } == .locked(path: scene.path + "/.lock"))
        }
    }
}

/// Files that are put in the place of others.
extension LostFileTests {
    @Test("the directory of an earlier topic of the same name is refused, and changes nothing")
    func earlierTopic() throws {
        try using { store in
            try store.deleteTopic("t")
            var settings = TopicSettings()
            settings.segmentBytes = 5000
            try append(2, to: store.createTopic("t", settings: settings))
        }
        let aside = scene.directory.path + "/aside"
        try files.rename(partition, to: aside)
        try putBack("t-0")
        #expect(storeError { try using { _ in } }?.description.contains("another topic") == true)
        remove(partition)
        try files.rename(aside, to: partition)
        try using { store throws in
            #expect(try offsets(in: store) == [0, 1])
            #expect(try store.topic("t").settings.segmentBytes == 5000)
        }
    }

    @Test("older checkpoints and an older segment do not make it delete the newer segments")
    func overlaid() throws {
        for name in try files.list(older) where name.hasSuffix("-checkpoint") { try putBack(name) }
        try putBack("t-0/" + LogFileName.name(Offset(6), .log))
        try using { store in expectLoss("7 to 8") { _ = try offsets(in: store) } }
        #expect(try files.attributes(segment(9)) != nil)
    }

    @Test("a file in place of a partition's directory is named when the loss is accepted")
    func fileInPlace() throws {
        files.removeTree(partition)
        try files.open(partition, .replace).write(Bytes("mine"), at: 0)
        let said = storeError { _ = try LogStore.acceptLoss(scene.path) }?.description
        #expect(said?.contains("move it out of the store") == true)
    }

    @Test("a reader notices the lost end of a store that was killed")
    func readerAfterKill() throws {
        let killed = scene.directory.path + "/killed"
        try using { store in
            try append(4, to: store.topic("t"))
            try TemporaryDirectory.copy(scene.path, to: killed)
        }
        try files.remove(killed + "/t-0/" + LogFileName.name(Offset(15), .log))
        var reader = try ReadOnlyStore.open(killed).topic("t").reader()
        expectLoss("15") { _ = try offsets { try reader.next() } }
    }
}
