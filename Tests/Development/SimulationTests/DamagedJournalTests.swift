import ApusLogEngine
import ApusLogInspection
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

/// In a `JournalScene`, frames 0 to 2 have offsets 1 to 3 of both logs, and fill one sector each.
@Suite("A damaged journal", .needsOptimiser)
struct DamagedJournalTests {
    /// Positions in a frame.
    private static let (length, firstPartition, firstBatch) = (13, 22, 80)

    private func damaged(frame: Int, at position: Int) throws -> DiskState {
        var state = try JournalScene().afterPowerCut
        state.flip(
            JournalScene.journal, bit: 0, at: JournalFile.firstFrame + 512 * frame + position)
        return state
    }

    private func zeroed(_ range: Range<Int>) throws -> DiskState {
        var state = try JournalScene().afterPowerCut
        var content = try #require(state.content(JournalScene.journal))
        for position in range { content[position] = 0 }
        state.replace(JournalScene.journal, with: content)
        return state
    }

    private func damage(on disk: SimulatedDisk, _ path: String = "/logs") throws -> [Finding] {
        let files = JournaledFiles(disk)
        var found: [Finding] = []
        var verifier = LogVerifier(files: files) { findings, _ in found += findings }
        try verifier.verify(try InspectionTarget(path, files: files))
        return found.filter { $0.severity == .damaged }
    }

    /// Starts on the disk, and checks that the journal is reported before and after, and is kept as it was.
    @discardableResult
    private func requireKept(_ state: DiskState, ends: [Int64]) throws -> (SimulatedDisk, String) {
        let disk = SimulatedDisk(state)
        #expect(try damage(on: disk).contains { $0.file == JournalScene.journal })
        #expect(try damage(on: disk, "/logs/t-1").contains { $0.file == JournalScene.journal })
        let directory = try JournalScene.open(disk)
        #expect(try directory.logs.map { try $0.logEndOffset.rawValue } == ends)
        let kept = try #require(directory.report.keptJournal)
        #expect(kept.reason == .damaged && directory.keptJournals == [kept])
        try directory.close()
        let after = disk.state.after(.nothing)
        #expect(after.content(kept.path + "/entries") == state.content(JournalScene.journal))
        #expect(try damage(on: SimulatedDisk(after)).map(\.file) == [kept.path])
        return (SimulatedDisk(after), kept.path)
    }

    @Test("a damaged batch costs only its own log, whose later records stay readable")
    func batch() throws {
        let (disk, kept) = try requireKept(damaged(frame: 1, at: Self.firstBatch), ends: [2, 4])
        guard case .root(_, let partitions) = try InspectionTarget(kept, files: disk) else {
            throw Violation("\(kept) cannot be read as a log directory")
        }
        #expect(partitions.map(\.directory) == [kept + "/t-0"])
        let bytes = try disk.readAll(
            kept + "/t-0/" + LogFileName.name(Offset(3), .log), limit: 4096)
        #expect(JournalFile.areSoundBatches(bytes) && !bytes.isEmpty)
    }

    @Test(
        "no entry of a frame is replayed if the damage may have changed where it belongs",
        arguments: [0, length, firstPartition])
    func framing(position: Int) throws {
        try requireKept(damaged(frame: 1, at: position), ends: [2, 2])
    }

    @Test("later entries are replayed if the segments have what the damaged frame had")
    func bridged() throws {
        var state = try damaged(frame: 1, at: Self.firstPartition)
        let whole = try #require(try JournalScene().disk.state.content(JournalScene.segment))
        state.replace(JournalScene.segment, with: Array(whole.prefix(whole.count / 4 * 3)))
        try requireKept(state, ends: [4, 2])
    }

    @Test("zeros in the place of the lost batch do not pass for it")
    func hole() throws {
        var state = try damaged(frame: 1, at: Self.firstBatch)
        let synced = try #require(state.content(JournalScene.segment))
        state.replace(
            JournalScene.segment, with: synced + Array(repeating: 0, count: 3 * synced.count))
        let (disk, kept) = try requireKept(state, ends: [2, 4])
        #expect(try disk.list(kept) == ["entries", "entries.2", "t-0"])
    }

    @Test("an invalid last frame is a torn write, unless another has begun after it")
    func torn() throws {
        var state = try damaged(frame: 2, at: Self.firstBatch)
        let disk = SimulatedDisk(state)
        #expect(try damage(on: disk).isEmpty)
        #expect(try JournalScene.open(disk).keptJournals.isEmpty)
        #expect(try JournalScene.ends(state) == [3, 3])
        state.flip(JournalScene.journal, bit: 0, at: JournalFile.firstFrame + 512 + Self.firstBatch)
        try requireKept(state, ends: [2, 3])
    }

    @Test("the loss of either block of headers loses nothing", arguments: [0..<4096, 4096..<8192])
    func header(block: Range<Int>) throws {
        let directory = try JournalScene.open(SimulatedDisk(try zeroed(block)))
        #expect(try directory.logs.map { try $0.logEndOffset.rawValue } == [4, 4])
        #expect(directory.keptJournals.isEmpty)
    }

    @Test("without any header it is kept")
    func noHeader() throws {
        let (disk, kept) = try requireKept(zeroed(0..<8192), ends: [1, 1])
        guard case .root(_, let partitions) = try InspectionTarget(kept + "/", files: disk) else {
            throw Violation("\(kept) cannot be read as a log directory")
        }
        #expect(partitions.isEmpty)
    }

    @Test("a journal of version 2, which has one file, is replayed")
    func version2() throws {
        var state = try JournalScene().afterPowerCut
        var content = try #require(state.content(JournalScene.journal))
        #expect(content[3] == 3, "a release that reads only one file has to refuse this one")
        for start in [0, 512, 4096] {
            content[start + 3] = 2
            var checksum = ByteWriter()
            checksum.write(CRC32C.checksum(Bytes(Array(content[start..<start + 12]))))
            content.replaceSubrange(start + 12..<start + 16, with: checksum.finish().array)
        }
        state.replace(JournalScene.journal, with: content)
        state.remove(JournalScene.journal + ".2")
        #expect(try JournalScene.ends(state) == [4, 4])
    }

    @Test("a journal of version 1 is replayed")
    func version1() throws {
        var state = try JournalScene().afterPowerCut
        let content = try #require(state.content(JournalScene.journal))
        var fields = ByteWriter()
        fields.write(1 as Int32)
        fields.write(raw: Bytes(Array(content[4..<12])))
        let checked = fields.finish()
        var header = ByteWriter()
        header.write(raw: checked)
        header.write(CRC32C.checksum(checked))
        header.writeZeros(512 - 16)
        let sector = header.finish().array
        state.replace(
            JournalScene.journal, with: sector + sector + content[JournalFile.firstFrame...])
        state.remove("/logs/.kafka_cleanshutdown")
        #expect(try JournalScene.ends(state) == [4, 4])
    }

    @Test("a power cut at any step of the start leaves the journal kept once")
    func interrupted() throws {
        let state = try damaged(frame: 1, at: Self.firstBatch)
        for change in 1...25 {
            for survival in [Survival.nothing, .names, .everything] {
                let disk = SimulatedDisk(state)
                disk.faults.powerLoss = state.changeCount + change
                _ = try? JournalScene.open(disk)
                let directory = try JournalScene.open(SimulatedDisk(disk.state.after(survival)))
                #expect(try directory.logs.map { try $0.logEndOffset.rawValue } == [2, 4])
                #expect(directory.keptJournals.count == 1, "change \(change), \(survival)")
            }
        }
    }
}
