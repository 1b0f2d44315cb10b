import ApusLogEngine
import ApusLogInspection
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import LogCore
import Testing

@testable import ApusSimulation

/// Logs whose last three records are in the journal alone.
struct JournalScene {
    static let journal = JournalFile.path(in: "/logs")
    static let segment = "/logs/t-0/" + LogFileName.name(.zero, .log)

    let disk: SimulatedDisk
    let background = HoldableBackgroundWork()
    let directory: LogDirectory
    let logs: [Log]

    init(
        logs count: Int = 2, hasVolume: Bool = false, openFiles: Int? = nil,
        journalBytes: Int = JournalFile.sizeLimit
    ) throws {
        disk = SimulatedDisk(hasVolume: hasVolume)
        directory = try Self.open(
            disk, openFiles: openFiles, journalBytes: journalBytes, background: background)
        logs = try directory.createLogs(
            (0..<Int32(count)).map {
                .init(
                    partition: TopicPartition(topic: "t", partition: PartitionIndex($0)),
                    topicID: TopicID(high: 1, low: 2), configuration: LogConfiguration())
            })
        for _ in 0..<4 { try commit() }
    }

    static func open(
        _ disk: SimulatedDisk, _ path: String = "/logs", openFiles: Int? = nil,
        journalBytes: Int = JournalFile.sizeLimit,
        background: any BackgroundWork = InlineBackgroundWork()
    ) throws -> LogDirectory {
        let world = SimulatedWorld(disk: disk, background: background).world
        return try LogDirectory.open(
            path, world: world, openFiles: openFiles, journalBytes: journalBytes)
    }

    static func append(_ value: String, to log: Log, epoch: LeaderEpoch = .zero) throws {
        var builder = RecordBatchBuilder()
        builder.append(timestamp: Timestamp(1), key: nil, value: Bytes(value))
        try log.append(try builder.build(), leaderEpoch: epoch, now: Timestamp(1))
    }

    static func ends(_ state: DiskState) throws -> [Int64] {
        try open(SimulatedDisk(state)).logs.map { try $0.logEndOffset.rawValue }
    }

    func commit(epoch: LeaderEpoch = .zero) throws {
        for log in logs { try Self.append("value", to: log, epoch: epoch) }
        for case let error? in Log.commit(try logs.map { ($0, try $0.logEndOffset) }) {
            throw error
        }
    }

    var afterPowerCut: DiskState { disk.state.after(.nothing) }
}

@Suite("The journal", .needsOptimiser)
struct JournalTests {
    @Test("one write and one sync commit many logs")
    func oneSync() throws {
        let scene = try JournalScene(logs: 3)
        try scene.commit()
        let before = scene.disk.state.changeCount
        try scene.commit()
        #expect(scene.disk.state.changeCount - before == 3 + 2)
        let state = scene.afterPowerCut
        #expect(
            state.size(JournalScene.segment).map { 6 * $0 }
                == scene.disk.state.size(JournalScene.segment))
        #expect(try JournalScene.ends(state) == [6, 6, 6])
    }

    @Test(
        "a single log that is synced often gets a journal, so that its segment's size is not synced"
    )
    func loneLog() throws {
        let scene = try JournalScene(logs: 1)
        for _ in 0..<70 { try scene.commit() }
        let synced = scene.afterPowerCut.size(JournalScene.segment)
        try scene.commit()
        #expect(scene.afterPowerCut.size(JournalScene.segment) == synced)
        #expect(try JournalScene.ends(scene.afterPowerCut) == [75])
    }

    @Test("a single log has no journal at first, and a clean stop leaves none")
    func absent() throws {
        #expect(try JournalScene(logs: 1).disk.attributes("/logs/apus-journal") == nil)
        let scene = try JournalScene()
        #expect(try scene.disk.attributes("/logs/apus-journal")?.kind == .directory)
        try scene.directory.close()
        #expect(try SimulatedDisk(scene.afterPowerCut).attributes("/logs/apus-journal") == nil)
        #expect(try JournalScene.ends(scene.afterPowerCut) == [4, 4])
    }

    @Test("no commit syncs a segment while a full half waits to be retired")
    func halves() throws {
        let scene = try JournalScene(journalBytes: JournalFile.firstFrame + 16_384)
        let synced = scene.afterPowerCut.size(JournalScene.segment)
        scene.background.hold()
        for _ in 0..<14 { try scene.commit() }
        #expect(scene.background.count == 1)
        #expect(scene.afterPowerCut.size(JournalScene.segment) == synced)
        #expect(try JournalScene.ends(scene.afterPowerCut) == [18, 18])
        scene.background.release()
        #expect(scene.afterPowerCut.size(JournalScene.segment) == synced.map { 18 * $0 })
    }

    @Test("commits go on while a deletion waits for the segments of other logs")
    func deletion() throws {
        let scene = try JournalScene(logs: 3)
        let (disk, kept) = (scene.disk, Array(scene.logs.prefix(2)))
        disk.faults.willSync = { path in
            guard path == JournalScene.segment else { return }
            disk.faults.willSync = nil
            HeldLocks.asAnotherThread {
                for log in kept { try? JournalScene.append("meanwhile", to: log) }
                #expect(Log.commit(kept.map { ($0, Offset(5)) }).allSatisfy { $0 == nil })
            }
        }
        try scene.directory.deleteLog(scene.logs[2].topicPartition)
        #expect(try JournalScene.ends(scene.afterPowerCut) == [5, 5])
    }

    @Test("one sync commits many logs that have a new leader epoch, and a power cut keeps it")
    func newEpochs() throws {
        let scene = try JournalScene(logs: 16)
        let before = scene.disk.state.changeCount
        try scene.commit(epoch: LeaderEpoch(5))
        #expect(scene.disk.state.changeCount - before == 16 + 2)
        try scene.directory.writeCheckpoints()
        for log in try JournalScene.open(SimulatedDisk(scene.afterPowerCut)).logs {
            #expect(try log.latestEpoch == LeaderEpoch(5))
        }
        scene.directory.housekeeping(now: ClusterTime(soleClock: Timestamp(1)))
        let epochs = scene.afterPowerCut.content("/logs/t-9/leader-epoch-checkpoint")
        #expect(epochs == Array("0\n2\n0 0\n5 4\n".utf8))
    }

    @Test(
        "segments beyond the descriptors are synced before the journal starts over",
        arguments: [false, true])
    func fewDescriptors(hasVolume: Bool) throws {
        let scene = try JournalScene(logs: 7, hasVolume: hasVolume, openFiles: 8)
        #expect(try JournalScene.ends(scene.afterPowerCut) == Array(repeating: 4, count: 7))
        let journal = try JournalFile.read(in: "/logs", scene.disk)
        #expect(journal?.segments.count == 7)
        try scene.logs[0].truncate(to: Offset(3))
        #expect(try JournalScene.ends(scene.afterPowerCut) == [3, 4, 4, 4, 4, 4, 4])
    }

    @Test(
        "a failure at any change loses nothing that was acknowledged",
        arguments: [DiskFaults.Failure.io, .short(20), .full(20)])
    func failures(failure: DiskFaults.Failure) throws {
        for change in 1...20 {
            let scene = try JournalScene()
            scene.disk.faults.failures[scene.disk.state.changeCount + change] = failure
            var acknowledged: Int64 = 4
            do {
                for _ in 0..<2 {
                    try scene.commit()
                    acknowledged += 1
                    scene.directory.housekeeping(now: ClusterTime(soleClock: Timestamp(1)))
                }
                try scene.directory.close()
            } catch {
                #expect(scene.directory.isOffline || failure == .full(20), "change \(change)")
            }
            #expect(
                try JournalScene.ends(scene.afterPowerCut).min() ?? 0 >= acknowledged,
                "change \(change)")
        }
    }

    @Test("a start on a disk that another program has filled replays the journal")
    func fullDisk() throws {
        let state = try JournalScene().afterPowerCut
        for change in 1...30 {
            let disk = SimulatedDisk(state)
            disk.faults.capacity = disk.usedBytes
            disk.faults.powerLoss = state.changeCount + change
            _ = try? JournalScene.open(disk)
            let next = SimulatedDisk(disk.state.after(.random(seed: UInt64(change))))
            next.faults.capacity = state.usedBytes
            let directory = try JournalScene.open(next)
            #expect(try directory.logs.map { try $0.logEndOffset.rawValue } == [4, 4])
        }
    }

    @Test("a start that finds no room even in the journal fails, and the next one has the records")
    func overfullDisk() throws {
        let disk = SimulatedDisk(try JournalScene().afterPowerCut)
        disk.faults.capacity = 10
        #expect(throws: LogError.self) { try JournalScene.open(disk) }
        #expect(try JournalScene.ends(disk.state.after(.everything)) == [4, 4])
    }

    @Test("a log that moves away and back gets none of its old entries")
    func move() throws {
        let scene = try JournalScene()
        let (source, id) = (scene.logs[0], scene.logs[0].topicPartition)
        let new = LogDirectory.NewLog(
            partition: id, topicID: source.topicID, configuration: LogConfiguration())
        let other = try JournalScene.open(scene.disk, "/other")
        var log = source
        for (from, to) in [(scene.directory, other), (other, scene.directory)] {
            let copy = try to.createCopy(new)
            try JournalScene.append("value", to: copy)
            log = try to.adopt(copy, of: log)
            try from.deleteLog(id)
        }
        #expect(try JournalScene.ends(scene.afterPowerCut) == [1, 4])
    }

    @Test(
        "batches that an earlier release has written since are not overwritten",
        arguments: [false, true])
    func earlierRelease(stopsCleanly: Bool) throws {
        var state = try JournalScene().afterPowerCut
        let journal = try #require(state.content(JournalScene.journal))
        state.remove(JournalScene.journal)
        let disk = SimulatedDisk(state)
        let directory = try JournalScene.open(disk)
        try JournalScene.append("another value", to: directory.logs[0])
        if stopsCleanly { try directory.close() }
        try disk.createDirectory("/logs/apus-journal")
        try disk.open(JournalScene.journal, .replace).write(Bytes(journal), at: 0)
        #expect(try JournalScene.ends(disk.state.after(.everything)) == [2, stopsCleanly ? 1 : 4])
        let next = try JournalScene.open(SimulatedDisk(disk.state.after(.everything)))
        #expect(next.keptJournals.map(\.reason) == [.dropped])
    }

    @Test("a release that does not know the journal stops at it, and not after a clean stop")
    func barrier() throws {
        // What those releases do before they open a log.
        func start(_ state: DiskState) throws {
            let (disk, marker) = (SimulatedDisk(state), "/logs/.kafka_cleanshutdown")
            if try disk.attributes(marker) != nil { try disk.remove(marker) }
        }
        let scene = try JournalScene()
        #expect(throws: FileError.self) { try start(scene.afterPowerCut) }
        let disk = SimulatedDisk(scene.afterPowerCut)
        #expect(try !JournalScene.open(disk).report.wasCleanStop)
        try start(disk.state.after(.nothing))
        try scene.directory.close()
        try start(scene.afterPowerCut)
    }

    @Test("readers see the journal's records before the next owner has replayed them")
    func readers() throws {
        let scene = try JournalScene()
        try scene.directory.writeCheckpoints()
        let disk = SimulatedDisk(scene.afterPowerCut)
        let files = JournaledFiles(disk)
        let whole = scene.disk.state.content(JournalScene.segment)
        #expect(try files.readAll(JournalScene.segment, limit: 4096).array == whole)
        #expect(try files.attributes(JournalScene.segment)?.size == whole?.count)
        var verifier = LogVerifier(files: files) { findings, _ in
            #expect(!findings.contains { $0.severity == .damaged }, "\(findings)")
        }
        try verifier.verify(try InspectionTarget("/logs", files: files))
        try JournalScene.open(disk).logs[0].truncate(to: Offset(2))
        #expect(
            try files.readAll(JournalScene.segment, limit: 4096).array
                == disk.state.content(JournalScene.segment))
    }

    @Test(
        "a journal that is handled wrongly breaks a promise",
        arguments: [
            (.journalReadsEmpty, "journal"), (.journalResetIsNotSynced, "journal-truncate"),
            (.journaledSegmentsAreNotSynced, "journal"),
        ] as [(DiskDefects, String)])
    func sabotage(defect: DiskDefects, name: String) throws {
        func isFound(in name: String) throws -> Bool {
            let schedule = try #require(LogSchedule.all.first { $0.name == name })
            return try schedule.cuts(defects: defect).contains { cut in
                (try? schedule.trial(cut, .nothing, defects: defect)) == nil
            }
        }
        #expect(try isFound(in: name))
        #expect(try !isFound(in: "append"), "the defect does harm without a journal")
    }
}
