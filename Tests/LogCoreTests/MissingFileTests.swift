import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

/// A broker's directory with one log: three closed segments and an active one, of four offsets each.
/// The second record of each segment is aborted.
private final class BrokerLog {
    let scene: Scene
    let files = PosixFileSystem()
    private(set) var directory: LogDirectory
    private(set) var log: Log

    static let committed = (0..<4).flatMap { ["a\($0)", "c\($0)"] }

    init() throws {
        scene = try Scene { $0.indexIntervalBytes = 1 }
        scene.directory.expectDamage()
        directory = try Self.open(scene)
        _ = try files.open(scene.path + "/meta.properties", .create)
        log = try directory.createLog(
            scene.partition, topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        for number in 0..<4 {
            try log.roll(now: scene.now)
            try log.append("a\(number)")
            try log.append(["b\(number)"], inTransactionOf: Int64(number), sequence: 0)
            try log.end(.abort, transactionOf: Int64(number))
            try log.append("c\(number)")
        }
        try log.flush()
        try directory.writeCheckpoints()
    }

    private static func open(_ scene: Scene) throws -> LogDirectory {
        try LogDirectory.open(scene.path, world: scene.world, keepsInventory: true) { _ in
            scene.configuration
        }
    }

    func restart(_ change: () throws -> Void = {}) throws {
        try directory.close()
        try change()
        directory = try Self.open(scene)
        log = try #require(directory.log(scene.partition))
    }

    func path(_ base: Int64, _ kind: LogFileName.Kind) -> String {
        scene.partitionPath + "/" + LogFileName.name(Offset(base), kind)
    }

    func truncate(_ path: String, to size: Int) throws {
        try files.open(path, .readWrite).truncate(to: size)
    }

    func removeDirectory() throws { try TemporaryDirectory.remove(scene.partitionPath) }

    /// As a broker does every few seconds.
    func compare() {
        directory.compareWithFiles(fileCount: 1000)
        directory.adoptFileChanges()
    }

    var gaps: [Range<Int64>] { log.gaps.map { $0.lowerBound.rawValue..<$0.upperBound.rawValue } }
}

@Suite("A broker's log whose files are changed by hand") struct MissingFileTests {
    @Test("a log whose directory is gone can be deleted, also in an embedded store")
    func deletion() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        try log.append("a")
        try TemporaryDirectory.remove(scene.partitionPath)
        try directory.deleteLog(scene.partition)
        #expect(!directory.isOffline && directory.log(scene.partition) == nil)
        try directory.close()
    }

    enum Operation: CaseIterable { case roll, flush, retention, truncation, emptying }

    @Test("a missing directory fails only its log", arguments: Operation.allCases)
    func onlyItsLog(operation: Operation) throws {
        let rig = try BrokerLog()
        let other = try rig.directory.createLog(
            TopicPartition(topic: "u", partition: PartitionIndex(0)),
            topicID: TopicID(high: 3, low: 4), configuration: rig.scene.configuration)
        try rig.log.append("new", epoch: 1)
        try rig.log.advanceLogStart(to: Offset(8))
        try rig.removeDirectory()
        _ = logError {
            switch operation {
            case .roll: try rig.log.roll(now: rig.scene.now)
            case .flush: try rig.log.flush()
            case .retention: try rig.log.applyRetention(now: Timestamp(1000))
            case .truncation: try rig.log.truncate(to: Offset(9))
            case .emptying: try rig.log.truncateFully(startingAt: Offset(20))
            }
        }
        #expect(logError { try rig.log.append("refused") } != nil)
        #expect(rig.log.loss?.isInterrupted == true)
        try other.append("kept")
        try rig.directory.close()
        #expect(try rig.scene.open().log(other.topicPartition)?.values() == ["kept"])
    }

    @Test("a copy whose directory is gone fails its move, and nothing else")
    func copy() throws {
        let rig = try BrokerLog()
        let copy = try rig.directory.createCopy(
            .init(
                partition: rig.scene.partition, topicID: rig.log.topicID,
                configuration: rig.scene.configuration))
        try copy.append("a")
        try TemporaryDirectory.remove(copy.directoryPath)
        _ = logError { _ = try rig.directory.adopt(copy, of: rig.log) }
        rig.directory.discard(copy, of: rig.log)
        try rig.log.append("new")
        #expect(rig.log.loss == nil)
    }

    @Test("compaction waits for a transaction index, and goes on once that is rebuilt")
    func compaction() throws {
        let rig = try BrokerLog()
        try rig.restart { try rig.files.remove(rig.path(4, .txnindex)) }
        rig.log.configuration.cleanup = .compact
        let cleaner = LogCleaner(rig.log)
        _ = logError { try cleaner.clean(CleaningResources(), now: rig.scene.now) }
        rig.compare()
        #expect(try cleaner.clean(CleaningResources(), now: rig.scene.now) != nil)
        rig.compare()
        #expect(rig.log.loss == nil)
    }

    @Test("a stop goes on after a log whose directory is gone, and the next start misses it")
    func stop() throws {
        let rig = try BrokerLog()
        try rig.log.append("new")
        try rig.removeDirectory()
        try rig.directory.close()
        let next = try LogDirectory.open(rig.scene.path, world: rig.scene.world)
        #expect(!next.report.wasCleanStop && next.missesRecords(of: rig.scene.partition))
    }

    @Test(
        "a log directory that has vanished as a whole goes offline, at a comparison or a failed call",
        arguments: [true, false])
    func vanished(isCompared: Bool) throws {
        let rig = try BrokerLog()
        try TemporaryDirectory.remove(rig.scene.path)
        try rig.files.createDirectory(rig.scene.path)
        if isCompared {
            rig.compare()
        } else {
            _ = logError { try rig.log.roll(now: rig.scene.now) }
        }
        #expect(rig.directory.isOffline && rig.log.loss == nil)
        #expect(throws: LogError.self) { try rig.log.append("lost") }
    }

    @Test("a log directory that has lost only its meta.properties stays online")
    func withoutProperties() throws {
        let rig = try BrokerLog()
        try rig.files.remove(rig.scene.path + "/meta.properties")
        rig.compare()
        #expect(!rig.directory.isOffline)
    }

    @Test("removed and truncated segments become gaps, though their files are open")
    func gaps() throws {
        let rig = try BrokerLog()
        try rig.files.remove(rig.path(0, .log))
        let size = try #require(try rig.files.attributes(rig.path(8, .log))).size
        try rig.truncate(rig.path(8, .log), to: size - 1)
        rig.compare()
        #expect(rig.gaps == [0..<4, 11..<12])
        #expect(try rig.log.committedValues() == ["a1", "c1", "a2", "a3", "c3"])
        try rig.files.remove(rig.path(4, .log))
        rig.compare()
        #expect(rig.gaps == [0..<8, 11..<12])
        try rig.restart()
        _ = try rig.log.logEndOffset
        #expect(rig.gaps == [0..<8, 11..<12])
    }

    @Test(
        "a segment that is put back is served again", arguments: [0, 4] as [Int64], [false, true])
    func putBack(base: Int64, restarts: Bool) throws {
        let rig = try BrokerLog()
        let (path, away) = (rig.path(base, .log), rig.scene.directory.path + "/away")
        try rig.files.rename(path, to: away)
        rig.compare()
        if restarts { try rig.restart() }
        _ = try rig.log.logEndOffset
        rig.log.forgetGaps()
        #expect(rig.log.loss?.isCertain == true)
        try rig.files.rename(away, to: path)
        rig.compare()
        #expect(rig.log.loss == nil)
        #expect(try rig.log.committedValues() == BrokerLog.committed)
        #expect(try rig.log.leaderEpoch(of: .zero) == .zero)
    }

    @Test("a marker that is put back ends its transaction")
    func markerPutBack() throws {
        let rig = try BrokerLog()
        try rig.log.append(["d"], inTransactionOf: 9, sequence: 0)
        try rig.log.roll(now: rig.scene.now)
        try rig.log.end(.abort, transactionOf: 9)
        try rig.log.roll(now: rig.scene.now)
        try rig.log.append("new")
        let (path, away) = (rig.path(17, .log), rig.scene.directory.path + "/away")
        try rig.restart {
            try rig.files.rename(path, to: away)
            try rig.files.removeIfPresent([18, 19].map { rig.path($0, .snapshot) })
        }
        try #require(try rig.log.lastStableOffset == Offset(16))
        try rig.files.rename(away, to: path)
        rig.compare()
        #expect(rig.log.loss == nil)
        #expect(try rig.log.committedValues() == BrokerLog.committed + ["new"])
    }

    @Test("a loss is not reported once the log has deleted what came after it")
    func passed() throws {
        let rig = try BrokerLog()
        try rig.files.remove(rig.path(4, .log))
        rig.compare()
        rig.log.forgetGaps()
        rig.compare()
        #expect(rig.log.loss?.isCertain == true)
        try rig.log.advanceLogStart(to: Offset(12))
        rig.compare()
        #expect(rig.log.loss == nil)
    }

    @Test("indexes, snapshots, deleted records and an empty segment are no loss")
    func noLoss() throws {
        let rig = try BrokerLog()
        let index = try rig.files.readAll(rig.path(4, .index), limit: 1000).array
        try rig.log.advanceLogStart(to: Offset(4))
        try rig.log.roll(now: rig.scene.now)
        let paths = [(0, .log), (4, .index), (8, .timeindex), (8, .snapshot), (16, .log)].map(
            rig.path)
        for path in paths { try rig.files.remove(path) }
        rig.compare()
        #expect(rig.log.loss == nil)
        #expect(try rig.files.readAll(rig.path(4, .index), limit: 1000).array == index)
        try rig.log.append("new")
        try rig.restart()
        #expect(try rig.log.committedValues() == BrokerLog.committed.dropFirst(2) + ["new"])
        #expect(rig.log.loss == nil)
    }

    @Test(
        "aborted records stay hidden until a transaction index is rebuilt",
        arguments: [4, 12] as [Int64], [(true, true), (true, false), (false, true), (false, false)])
    func transactionIndex(base: Int64, how: (isRemoved: Bool, isStopped: Bool)) throws {
        let rig = try BrokerLog()
        let path = rig.path(base, .txnindex)
        func harm() throws {
            try how.isRemoved ? rig.files.remove(path) : rig.truncate(path, to: 0)
        }
        if how.isStopped { try rig.restart(harm) } else { try harm() }
        // An open file that was removed can still be read.
        #expect((try? rig.log.committedValues()) ?? BrokerLog.committed == BrokerLog.committed)
        rig.compare()
        #expect(try rig.log.committedValues() == BrokerLog.committed)
        #expect(try rig.files.attributes(path)?.size == AbortedTransaction.size)
        #expect(rig.log.loss == nil)
    }

    @Test(
        "aborted records stay hidden after a crash between the rebuilding of the two kinds of index",
        arguments: [false, true]
    )
    func crashBeforeTransactionIndex(truncates: Bool) throws {
        let rig = try BrokerLog()
        try rig.restart {
            try rig.files.remove(rig.scene.path + "/apus-inventory")
            for kind in [LogFileName.Kind.index, .timeindex, .txnindex] {
                try rig.files.remove(rig.path(4, kind))
            }
        }
        #expect(try rig.log.logEndOffset == Offset(16))
        if truncates {
            try rig.log.truncate(to: Offset(7))
            #expect(try rig.files.attributes(rig.path(4, .txnindex))?.size == 1)
        }
        let crashed = rig.scene.directory.path + "/crashed"
        try TemporaryDirectory.copy(rig.scene.path, to: crashed)
        try rig.restart {
            try TemporaryDirectory.remove(rig.scene.path)
            try TemporaryDirectory.copy(crashed, to: rig.scene.path)
        }
        // Only the open log may rebuild it, because it waits for gaps and for room.
        if !truncates { #expect(logError { _ = try rig.log.committedValues() } != nil) }
        rig.compare()
        #expect(
            try rig.log.committedValues() == Array(BrokerLog.committed.prefix(truncates ? 3 : 8)))
    }

    @Test("a transaction index that is truncated between two writes hides aborted records too")
    func zeros() throws {
        let rig = try BrokerLog()
        try rig.truncate(rig.path(12, .txnindex), to: 0)
        try rig.log.append(["d"], inTransactionOf: 9, sequence: 0)
        try rig.log.end(.abort, transactionOf: 9)
        try rig.log.flush()
        #expect(logError { _ = try rig.log.committedValues() } != nil)
        rig.compare()
        #expect(try rig.log.committedValues() == BrokerLog.committed)
    }

    @Test(
        "a log that has lost its end is used again only as its owner allows",
        arguments: [Log.LostEnd.refetched, .skipped], [false, true])
    func lostEnd(end: Log.LostEnd, losesAll: Bool) throws {
        let rig = try BrokerLog()
        if losesAll {
            try rig.removeDirectory()
        } else {
            try rig.truncate(rig.path(12, .log), to: 9)
        }
        rig.compare()
        try rig.log.reopen(lostEnd: .refused)
        #expect(logError { try rig.log.append("refused") } != nil)
        try rig.log.reopen(lostEnd: end)
        #expect(rig.log.loss?.needsRefill == false && rig.log.loss?.isCertain == true)
        let next = try rig.log.append("new").firstOffset.rawValue
        #expect(next == (end == .skipped ? 16 : losesAll ? 0 : 12))
        try rig.restart()
        #expect(
            try rig.log.committedValues() == BrokerLog.committed.prefix(losesAll ? 0 : 6) + ["new"])
        #expect(rig.log.loss == nil && rig.log.topicID == TopicID(high: 1, low: 2))
    }

    @Test("a lost segment with records that are not committed interrupts the log")
    func uncommitted() throws {
        let rig = try BrokerLog()
        rig.log.highWatermark = Offset(10)
        try rig.files.remove(rig.path(8, .log))
        rig.compare()
        #expect(rig.log.loss?.isInterrupted == true)
        try rig.log.reopen(lostEnd: .refetched)
        #expect(try rig.log.logEndOffset == Offset(8))
    }

    @Test("a directory that is put back ends the interruption", arguments: [false, true])
    func directoryPutBack(isMissedByWrite: Bool) throws {
        let rig = try BrokerLog()
        let away = rig.scene.directory.path + "/away"
        try rig.files.rename(rig.scene.partitionPath, to: away)
        if isMissedByWrite { _ = logError { try rig.log.roll(now: rig.scene.now) } }
        rig.compare()
        try rig.log.reopen(lostEnd: .refused)
        #expect(rig.log.loss?.isInterrupted == true)
        try #require(try rig.files.attributes(rig.scene.partitionPath) == nil)
        try rig.files.rename(away, to: rig.scene.partitionPath)
        try rig.log.reopen(lostEnd: .refused)
        #expect(try rig.log.committedValues() == BrokerLog.committed && rig.log.loss == nil)
    }

    @Test("a log that housekeeping has closed is compared too", arguments: [4, 12] as [Int64])
    func closed(base: Int64) throws {
        let rig = try BrokerLog()
        try rig.restart()
        rig.directory.housekeeping(now: Timestamp(2000))
        rig.compare()
        try #require(!rig.log.isOpen)
        try rig.files.remove(rig.path(base, .log))
        rig.compare()
        #expect(base == 4 ? rig.gaps == [4..<8] : rig.log.loss?.isInterrupted == true)
    }

    @Test("a round of compaction does not merge the segments around a gap that was just found")
    func gapBeforeCompaction() throws {
        let rig = try BrokerLog()
        rig.log.configuration.cleanup = .compact
        try rig.files.remove(rig.path(4, .log))
        rig.compare()
        _ = logError { try LogCleaner(rig.log).clean(CleaningResources(), now: rig.scene.now) }
        try rig.restart()
        _ = try rig.log.logEndOffset
        #expect(rig.gaps == [4..<8])
    }

    @Test("compaction that has met a truncated segment goes on once the gap is closed")
    func compactionAfterGap() throws {
        let rig = try BrokerLog()
        rig.log.configuration.cleanup = .compact
        try rig.truncate(rig.path(4, .log), to: 9)
        let cleaner = LogCleaner(rig.log)
        try #require(logError { try cleaner.clean(CleaningResources(), now: rig.scene.now) } != nil)
        rig.compare()
        rig.log.acceptGaps()
        #expect(try cleaner.clean(CleaningResources(), now: rig.scene.now) != nil)
    }

    @Test("retention passes a gap only with the segment after it")
    func retentionAtGap() throws {
        let rig = try BrokerLog()
        try rig.files.remove(rig.path(4, .log))
        rig.compare()
        rig.log.configuration.retentionMilliseconds = -1
        let size = Int64(try rig.log.sizeInBytes) / 3
        for (kept, start) in [(2, 0), (1, 12)] as [(Int64, Int64)] {
            rig.log.configuration.retentionBytes = kept * size
            try rig.log.applyRetention(now: rig.scene.now)
            #expect(try rig.log.logStartOffset == Offset(start))
        }
    }
}
