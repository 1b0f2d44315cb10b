import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

/// Logs of the time when a batch's header was believed: their greatest timestamps may be missing or
/// too early.
@Suite struct RecordTimeTests {
    private static let day: Int64 = 86_400_000

    /// A batch with one record for each time, whose header says `maximum`, with a right checksum.
    private func mistimed(_ times: [Int64], maximum: Int64, key: String? = nil) throws -> Bytes {
        var builder = RecordBatchBuilder()
        for time in times {
            builder.append(
                timestamp: Timestamp(time), key: key.map { Bytes($0) }, value: Bytes("\(time)"))
        }
        let bytes = try builder.build()
        let (maximumPosition, checksumPosition, checkedPosition) = (35, 17, 21)
        bytes.overwrite(maximum, at: maximumPosition)
        let sum = CRC32C.checksum(bytes.slice(checkedPosition..<bytes.count))
        bytes.overwrite(sum, at: checksumPosition)
        return bytes
    }

    /// A log with an old record and then young ones whose batch says something else, after a clean
    /// stop.
    private func stopped(_ scene: Scene, maximum: Int64, key: String? = nil) throws {
        let (directory, log) = try scene.create()
        let old = scene.now.rawValue - 10 * Self.day
        try log.append(
            mistimed([old], maximum: old, key: key), leaderEpoch: .zero, now: scene.now)
        // Of a producer that sends an old record and a new one together.
        let young = scene.now.rawValue - 1000
        let first = maximum < 0 ? young : maximum
        try log.append(
            mistimed([first, young], maximum: maximum, key: key), leaderEpoch: .zero,
            now: scene.now)
        if key != nil { try log.rollByFilling(at: Timestamp(old)) }
        try directory.close()
    }

    @Test(
        "retention keeps young records, whatever their batch's header says",
        arguments: [-1, 1_699_200_000_000])
    func retention(maximum: Int64) throws {
        let scene = try Scene { $0.retentionMilliseconds = Self.day }
        scene.directory.expectDamage()
        try stopped(scene, maximum: maximum)
        let (directory, log) = try scene.reopen()
        #expect(try log.applyRetention(now: scene.now) == 0)
        #expect(try log.values().count == 3)
        scene.clock.advance(by: 2 * Self.day)
        #expect(try log.applyRetention(now: scene.now) == 1)
        try directory.close()
    }

    @Test("old records that were written lately go")
    func oldRecords() throws {
        let scene = try Scene { $0.retentionMilliseconds = Self.day }
        do {
            let (directory, log) = try scene.create()
            try log.append("old", timestamp: scene.now.rawValue - 10 * Self.day)
            try directory.close()
        }
        let (directory, log) = try scene.reopen()
        #expect(try log.applyRetention(now: scene.now) == 1)
        try directory.close()
    }

    @Test(
        "min.compaction.lag.ms holds for young records, whatever their batch's header says",
        arguments: [-1, 1_699_200_000_000])
    func compactionLag(maximum: Int64) throws {
        let scene = try Scene.compacted { $0.minCompactionLagMilliseconds = Self.day }
        scene.directory.expectDamage()
        try stopped(scene, maximum: maximum, key: "same")
        let (directory, log) = try scene.reopen()
        #expect(try log.clean(at: scene.now) == nil)
        scene.clock.advance(by: 2 * Self.day)
        #expect(try log.clean(at: scene.now) != nil)
        try directory.close()
    }

    @Test("max.compaction.lag.ms counts for batches that leave their greatest timestamp out")
    func overdue() throws {
        let scene = try Scene.compacted { $0.maxCompactionLagMilliseconds = 1000 }
        scene.directory.expectDamage()
        let (directory, log) = try scene.create()
        try log.append(
            mistimed([scene.now.rawValue], maximum: -1, key: "a"), leaderEpoch: .zero,
            now: scene.now)
        try log.rollByFilling(at: scene.now)
        scene.clock.advance(by: 5000)
        #expect(try log.cleaningRange(now: scene.now).overdue == 4000)
        try directory.close()
    }

    @Test("a search by time finds records of batches that leave their greatest timestamp out")
    func search() throws {
        let scene = try Scene()
        scene.directory.expectDamage()
        let start = scene.now.rawValue - 100_000
        do {
            let (directory, log) = try scene.create()
            try log.append("right", timestamp: start - 1000)
            for number in 0..<20 as Range<Int64> {
                let first = start + number * 100
                try log.append(
                    mistimed([first, first + 40], maximum: -1), leaderEpoch: .zero, now: scene.now)
            }
            try directory.close()
        }
        let (directory, log) = try scene.reopen()
        for (time, offset) in [
            (0, 1), (1, 2), (41, 3), (700, 15), (720, 16), (741, 17), (1940, 40),
        ] {
            let found = try log.offset(forTimestamp: Timestamp(start + Int64(time)))
            #expect(found?.offset == Offset(Int64(offset)), "time \(time)")
        }
        #expect(try log.offset(forTimestamp: Timestamp(start + 1941)) == nil)
        try directory.close()
    }

    @Test("a record from the future that holds retention back is told, once a day")
    func future() throws {
        let scene = try Scene { $0.retentionMilliseconds = Self.day }
        let (directory, log) = try scene.create()
        try log.append("from the future", timestamp: scene.now.rawValue + 100 * Self.day)
        let told = "log t-0: retention is held back by segment 0"
        func keepHouse() throws {
            // The file's own time is the machine's, not the scene's.
            try PosixFileSystem().setModified(
                scene.partitionPath + "/00000000000000000000.log", to: Timestamp(1_700_000_000_000))
            directory.housekeeping(now: scene.now)
        }
        try keepHouse()
        #expect(!scene.lines.contains(told))
        scene.clock.advance(by: Self.day + 1)
        for _ in 0..<3 { try keepHouse() }
        #expect(scene.lines.count(told) == 1)
        let time = 1_700_000_000_000 + 100 * Self.day
        #expect(scene.lines.contains("time \(time), 98 days from now"))
        scene.clock.advance(by: Self.day)
        try keepHouse()
        #expect(scene.lines.count(told) == 2)
        try directory.close()
    }
}
