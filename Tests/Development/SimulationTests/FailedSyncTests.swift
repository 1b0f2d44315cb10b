import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A failed sync is never missed", .needsOptimiser) struct FailedSyncTests {
    private static let last = "/logs/t-6/" + LogFileName.name(.zero, .log)

    @Test(
        "a restart without a reboot leaves no record in the cache alone",
        arguments: [false, true], [false, true])
    func restart(hasVolume: Bool, isEvicted: Bool) throws {
        let scene = try JournalScene(hasVolume: hasVolume)
        try JournalScene.append("never written", to: scene.logs[0])
        try scene.disk.failWriteBack(of: JournalScene.segment, isEvicted: isEvicted)
        #expect(throws: LogError.self) { try scene.logs[0].flush() }
        let disk = SimulatedDisk(scene.disk.state.after(.processDeath), hasVolume: hasVolume)
        // The next sync of the file system reports the failure again.
        try disk.failWriteBack(of: JournalScene.segment)
        let directory = try JournalScene.open(disk)
        let end: Int64 = isEvicted ? 4 : 5
        #expect(try directory.logs[0].logEndOffset == Offset(end))
        try JournalScene.append("later", to: directory.logs[0])
        try directory.logs[0].flush()
        try directory.writeCheckpoints()
        #expect(try JournalScene.ends(disk.state.after(.nothing)) == [end + 1, 4])
        #expect(
            disk.state.after(.nothing).content(JournalScene.segment)
                == disk.state.content(JournalScene.segment))
    }

    @Test("every caller hears of the failure that a descriptor reports once")
    func sharedDescriptor() throws {
        let scene = try JournalScene()
        let file = try scene.directory.context.files.open(JournalScene.segment, .readWrite)
        let bare = try scene.disk.open(JournalScene.segment, .readWrite)
        try scene.disk.failWriteBack(of: JournalScene.segment)
        #expect(throws: FileError.self) { try bare.synchronize() }
        try bare.synchronize()
        for _ in 0..<2 { #expect(throws: FileError.self) { try file.synchronize() } }
    }

    @Test(
        "the journal loses no entry of a segment that has no descriptor", arguments: [false, true])
    func journaled(isEvicted: Bool) throws {
        let scene = try JournalScene(logs: 7, openFiles: 8)
        try scene.disk.failWriteBack(of: Self.last, isEvicted: isEvicted)
        // The pool closes the descriptor that would hear of it.
        for _ in 0..<4 {
            for log in scene.logs.prefix(6) {
                try JournalScene.append("value", to: log)
                try log.flush()
            }
        }
        scene.directory.housekeeping(now: ClusterTime(soleClock: Timestamp(1)))
        #expect(scene.directory.isOffline == isEvicted)
        #expect(try JournalScene.ends(scene.afterPowerCut).last == 4)
    }

    @Test("records are not acknowledged if the kernel has forgotten their failed write-back")
    func forgotten() throws {
        let scene = try JournalScene(logs: 7, openFiles: 4)
        try JournalScene.append("lost", to: scene.logs[6])
        for _ in 0..<3 {
            for log in scene.logs.prefix(6) { try JournalScene.append("value", to: log) }
        }
        try scene.disk.failWriteBack(of: Self.last, isEvicted: true)
        #expect(throws: LogError.self) { try scene.logs[6].commit(upTo: Offset(5)) }
        #expect(scene.directory.isOffline)
    }
}
