import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// The replicas are on brokers 3, 4 and 5.
@Suite("Only a known loss makes a gap, and the log ends at its last record", .needsOptimiser)
struct KnownLossTests {
    private static let log = "/data/\(ClusterField.partition)/"
    private static let notes = "/data/\(EpochNotes.fileName)"

    private func field(
        isSynced: Bool = true, minimum: Int = 1, overrides: [String] = [],
        sabotage: Sabotage = .none
    ) throws -> ClusterField {
        let field = try ClusterField(
            of: 5,
            settings: [
                ("acknowledge.after.flush", "\(isSynced)"), ("min.insync.replicas", "\(minimum)"),
            ], overrides: overrides, sabotage: sabotage)
        try field.insist(field.records(0..<3))
        return field
    }

    private func stop(_ ids: [Int32], _ field: ClusterField) throws {
        for id in ids {
            field.node(id).stop()
            try field.until("\(id) is down") { field.node(id).isDown }
        }
    }

    private func requireEnd(_ end: Int64, _ field: ClusterField) throws {
        try field.until("the log ends at \(end)") {
            let found = try field.end(at: field.leader())
            return found?.code == .noError && found?.offset == end
        }
    }

    @Test("a power cut of all replicas leaves Kafka's offsets", arguments: [true, false])
    func powerCut(isSynced: Bool) throws { try cutPower(isSynced: isSynced, .none) }

    private func cutPower(isSynced: Bool, _ sabotage: Sabotage) throws {
        let field = try field(isSynced: isSynced, sabotage: sabotage)
        for node in field.scene.nodes { node.losePower(.nothing) }
        try field.start([1, 2, 3, 4, 5])
        try requireEnd(isSynced ? 3 : 0, field)
        let offset = try field.insist(field.records(3..<4))
        if offset != (isSynced ? 3 : 0) { throw Violation("the next record gets offset \(offset)") }
    }

    @Test("so does a power cut of a single node", arguments: [true, false])
    func powerCutAlone(isSynced: Bool) throws { try cutPowerAlone(isSynced: isSynced, .none) }

    private func cutPowerAlone(isSynced: Bool, _ sabotage: Sabotage) throws {
        let field = try DiskField(
            of: 1, overrides: [NodeSettings.syncing(isSynced)], sabotage: sabotage)
        field.node(1).losePower(.nothing)
        field.node(1).start()
        try field.requireWrites(within: 5000)
        let end = try field.end(of: field.topics[0]) ?? -1
        if end != (isSynced ? 2 : 1) { throw Violation("the log ends at \(end)") }
    }

    enum Accident: CaseIterable { case removedLog, restoredDisk }

    @Test(
        "after a loss on the last in-sync disk, the gap waits for the next record, through a restart and another leader",
        arguments: Accident.allCases)
    func lastDisk(_ accident: Accident) throws { try loseLastDisk(by: accident, .none) }

    private func loseLastDisk(by accident: Accident, _ sabotage: Sabotage) throws {
        let field = try field(sabotage: sabotage)
        try stop([5], field)
        let backup = field.node(5).backUp()
        try field.start([5])
        try field.requireEqualReplicas()
        try stop([3, 4], field)
        try field.insist(field.records(3..<6))
        try stop([5], field)
        switch accident {
        case .restoredDisk: field.node(5).restore(backup)
        case .removedLog:
            field.node(5).change { disk in
                for path in disk.paths.sorted() where path.hasPrefix(Self.log) { disk.remove(path) }
            }
        }
        try field.start([3, 4, 5])
        try field.requireEqualReplicas()
        try requireEnd(3, field)
        for node in field.scene.nodes { node.losePower(.nothing) }
        try field.start([1, 2, 3, 4, 5])
        try field.requireEqualReplicas()
        try stop([field.leader()], field)
        try requireEnd(3, field)
        #expect(try field.insist(field.records(6..<7)) == 3 + OffsetGap.unit)
        try field.requireRecords([6], from: 6)
    }

    @Test(
        "a gap after a power cut, and a log that ends in its gap, are found out",
        .enabled(if: Sabotage.gapAfterPowerCut.isCompiledIn))
    func sabotage() {
        for isSynced in [true, false] {
            let needless = #expect(throws: Violation.self) {
                try cutPower(isSynced: isSynced, .gapAfterPowerCut)
            }
            #expect(needless?.description.contains("the next record gets offset 100000") == true)
            let alone = #expect(throws: Violation.self) {
                try cutPowerAlone(isSynced: isSynced, .gapAfterPowerCut)
            }
            #expect(alone?.description.contains("the log ends at 100000") == true)
        }
        let early = #expect(throws: Violation.self) {
            try loseLastDisk(by: .removedLog, .gapBeforeRecord)
        }
        #expect(early?.description.contains("the log ends at 3") == true)
    }

    @Test(
        "a sole replica whose segment was shortened after a clean stop skips the lost offsets, also after a restart"
    )
    func shortenedSegment() throws {
        let field = try DiskField(of: 1)
        let (topic, node) = (field.topics[0], field.node(1))
        func restart(meanwhile change: (inout DiskState) -> Void) throws {
            node.stop()
            try field.until("it is down", within: 5000) { node.isDown }
            node.change(change)
            node.start()
            try field.until("it is up", within: 5000) { node.isUp }
            try field.until("it has one record", within: 5000) { try field.end(of: topic) == 1 }
        }
        try field.requireWrites(within: 5000)
        try restart { disk in
            let path = "/data/\(topic)-0/00000000000000000000.log"
            let content = disk.content(path) ?? []
            disk.replace(path, with: Array(content.prefix(content.count / 2)))
        }
        try field.scene.pass(milliseconds: 100)
        try restart { _ in }
        try field.requireWrites(within: 5000)
        #expect(try field.end(of: topic) == 2 + OffsetGap.unit)
    }

    @Test("a sole replica whose directory was removed after a kill skips the lost offsets")
    func removedAfterKill() throws {
        let field = try DiskField(of: 1)
        let (topic, node) = (field.topics[0], field.node(1))
        node.stop()
        try field.until("it is down", within: 5000) { node.isDown }
        node.start()
        try field.until("it is up", within: 5000) { node.isUp }
        node.kill()
        node.change { disk in
            for path in disk.paths.sorted() where path.hasPrefix("/data/\(topic)-0/") {
                disk.remove(path)
            }
        }
        node.start()
        try field.requireWrites(within: 5000)
        #expect(try field.end(of: topic) == 1 + OffsetGap.unit)
    }

    @Test("no gap follows if the one whole replica registers before two that were shortened")
    func wholeReplicaFirst() throws {
        let field = try field(
            minimum: 2,
            overrides: [
                "log.flush.offset.checkpoint.interval.ms=500", "broker.session.timeout.ms=9000",
            ])
        try field.scene.pass(milliseconds: 2000)
        for node in field.scene.nodes { node.losePower(.everything) }
        for id: Int32 in [3, 4] {
            field.node(id).change { $0.replace(Self.log + "00000000000000000000.log", with: []) }
        }
        for id: Int32 in [1, 2, 5] { field.node(id).start() }
        try field.until("5 is up") { field.node(5).isUp }
        try field.start([3, 4])
        try field.requireRecords(0..<3)
        #expect(try field.insist(field.records(3..<4)) == 3)
    }

    @Test("the notes of a new leader epoch need no more space")
    func roomForNotes() throws {
        let field = try field(minimum: 2)
        try field.scene.pass(milliseconds: 1000)
        let old = try field.leader()
        let others = field.replicas.filter { $0 != old }
        let sizes = { (id: Int32) in
            [Self.notes, Self.notes + ".2"].map { field.node(id).content.content($0)?.count }
        }
        let before = others.map(sizes)
        try stop([old], field)
        try field.insist(field.records(3..<4))
        #expect(others.map(sizes) == before && !before.joined().contains(nil))
    }

    @Test("every replica notes a new leader epoch, and loses the note with its log")
    func notes() throws {
        let field = try field(minimum: 2)
        func noted(by id: Int32) -> Bool {
            let disk = field.node(id).content.after(.nothing)
            let text = [Self.notes, Self.notes + ".2"].flatMap { disk.content($0) ?? [] }
            return String(decoding: text, as: UTF8.self).contains("\(ClusterField.topicName) 0 ")
        }
        #expect(!field.replicas.contains(where: noted))
        try stop([3], field)
        try field.insist(field.records(3..<4))
        #expect(noted(by: 4) && noted(by: 5))
        try field.start([3])
        try field.requireEqualReplicas()
        #expect(noted(by: 3))
        for id in field.replicas { field.node(id).losePower(.nothing) }
        field.node(3).change { disk in
            for path in disk.paths.sorted() where path.hasPrefix(Self.log) { disk.remove(path) }
        }
        try field.start([3])
        #expect(!noted(by: 3))
        try field.start([4, 5])
        try field.requireRecords(0..<4)
        #expect(try field.insist(field.records(4..<5)) == 4)
    }
}
