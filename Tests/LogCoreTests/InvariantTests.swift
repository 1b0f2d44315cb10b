import ApusPrimitives
import ApusRecordFormat
import LogCore
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite("A log's invariants")
struct InvariantTests {
    private static let breaks: [String: @Sendable (inout LogContents) -> Void] = [
        "it has no segment": { $0.segments = [] },
        "the segments do not ascend": { $0.segments.swapAt(0, 1) },
        "the active segment starts after the end": { $0.endOffset = Offset(1) },
        "it starts after its end": { $0.startOffset = Offset(9) },
        "it starts before its first segment": { $0.segments.removeFirst() },
        "the recovery point is after the end": { $0.recoveryPoint = Offset(9) },
        "a leader epoch starts after the end": {
            $0.epochs.assign(LeaderEpoch(5), from: Offset(9))
        },
        "the producer snapshots do not ascend": { $0.snapshots.reverse() },
        "an unknown producer snapshot waits for its sync": { $0.unsyncedSnapshots = [Offset(9)] },
        "an index entry points past its segment's end": {
            $0.segments[0].offsetIndex.append(OffsetIndexEntry(relativeOffset: 0, position: 999))
        },
    ]

    @Test("each broken one is named", arguments: breaks.keys.sorted())
    func named(invariant: String) throws {
        let scene = try Scene { $0.segmentBytes = 100 }
        let (directory, log) = try scene.create()
        for _ in 0..<4 { try log.append("x") }
        var contents = try log.withContents { (contents, _) throws(LogError) in contents }
        #expect(contents.brokenInvariant == nil)
        Self.breaks[invariant]?(&contents)
        #expect(contents.brokenInvariant?.description == invariant)
        try directory.close()
    }

    /// A cleanly stopped log whose last segment has the offsets 4 to 7, one in each batch. One of those
    /// batches has another base offset.
    private func damaged(batch number: Int, baseOffset: Int64) throws -> Scene {
        let size = try batch(["x"]).count
        let scene = try Scene { $0.segmentBytes = 4 * size }
        scene.directory.expectDamage()
        let (directory, log) = try scene.create()
        for _ in 0..<8 { try log.append("x") }
        try directory.close()
        let name = LogFileName.name(Offset(4), .log)
        let bytes = try scene.content(name)
        bytes.overwrite(baseOffset, at: number * size)
        try scene.write(bytes, to: name)
        return scene
    }

    @Test(
        "no wrong base offset on disk breaks one, with or without a recovery point",
        arguments: 0..<4, [true, false])
    func wrongOffsets(number: Int, hasRecoveryPoint: Bool) throws {
        for wrong in Int64(0)...9 where wrong != 4 + number {
            for target: Int64 in [5, 6, 8] {
                let scene = try damaged(batch: number, baseOffset: wrong)
                if !hasRecoveryPoint {
                    try PosixFileSystem().remove(scene.path + "/recovery-point-offset-checkpoint")
                }
                let (directory, log) = try scene.reopen()
                do throws(LogError) {
                    try log.truncate(to: Offset(target))
                    #expect(try log.logEndOffset <= Offset(target))
                } catch {
                    guard case .corrupt = error else { throw error }
                }
                #expect(!directory.isOffline)
                if !log.isDamaged { #expect(try log.append("y").firstOffset >= Offset(4)) }
            }
        }
    }

    @Test("a truncation is refused where a batch overlaps the one before it")
    func overlapAtTruncation() throws {
        let size = try batch(["x", "y"]).count
        let scene = try Scene { $0.segmentBytes = 2 * size }
        scene.directory.expectDamage()
        let (first, written) = try scene.create()
        for _ in 0..<3 { try written.append("x", "y") }
        try first.close()
        let name = LogFileName.name(Offset(0), .log)
        let bytes = try scene.content(name)
        bytes.overwrite(Int64(1), at: size)
        try scene.write(bytes, to: name)
        let (directory, log) = try scene.reopen()
        let error = try #require(throws: LogError.self) { try log.truncate(to: Offset(2)) }
        guard case .corrupt = error else { throw error }
        #expect(!directory.isOffline)
    }

    @Test("a follower's segment after a gap stays the last one if its first append finds no room")
    func gapOnFullDisk() throws {
        let scene = try Scene { $0.cleanup = .compact }
        let (directory, log) = try scene.create()
        try log.append("x")
        try log.flush()
        let far = Offset(1 << 32)
        let copied = try batch([String(repeating: "x", count: 1000)])
        copied.overwrite(far.rawValue, at: 0)
        scene.faults.plan.withLock { $0.room = 500 }
        #expect(throws: LogError.self) { try log.appendAsFollower(copied) }
        scene.faults.plan.withLock { $0.room = nil }
        #expect(try log.append("y").firstOffset == far)
        #expect(try log.values() == ["x", "y"])
        try directory.close()
    }

    @Test("the order of locks does not keep a message handler from using another store")
    func handler() throws {
        let journal = try LogStore.inMemory().createTopic("journal")
        var options = LogStore.Options()
        options.onMessage = { _, line in _ = try? journal.append(RecordBytes(line)) }
        let store = try LogStore.inMemory(options: options)
        var settings = TopicSettings()
        settings.retention = .seconds(1)
        try store.createTopic("t", settings: settings).append("old", timestamp: 1)
        try store.runHousekeeping()
        #expect(try journal.partition(0).endOffset > 0)
    }
}
