import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusLogEngine

@Suite("The gaps that leaders have written") struct StoredGapTests {
    private let size = OffsetGap.size

    /// Appends a record for each letter, and a gap for each underscore. Returns the gaps.
    @discardableResult
    private func write(_ text: String, to log: Log, at now: Timestamp, size: Int64 = OffsetGap.size)
        throws -> [Range<Offset>]
    {
        var gaps: [Range<Offset>] = []
        for character in text {
            guard character == "_" else {
                try log.put((key: "\(character)", value: "\(character)"), at: now)
                continue
            }
            let start = try log.logEndOffset
            let gap = RecordBatchBuilder(baseOffset: start, leaderEpoch: .zero)
            try log.appendAsFollower(gap.build(lastOffset: start.advanced(by: size - 1)))
            gaps.append(start..<start.advanced(by: size))
        }
        return gaps
    }

    @Test(
        "each is found, wherever segments end",
        arguments: ["abc", "_", "_a", "a_", "ab_c__d_", "___a"], [80, 150, 1 << 20])
    func found(text: String, segmentBytes: Int) throws {
        let scene = try Scene { $0.segmentBytes = segmentBytes }
        let (directory, log) = try scene.create()
        let gaps = try write(text, to: log, at: scene.now)
        #expect(try log.offsetGaps().ranges == gaps)
        try directory.close()
        let (_, again) = try scene.reopen()
        let count = try again.offsetGaps().count(from: .zero, to: again.logEndOffset)
        #expect(count == Int64(text.count(where: \.isLetter)))
    }

    @Test(
        "a small one is found below the end that the metadata names, and retention keeps it",
        arguments: [80, 1 << 20])
    func small(segmentBytes: Int) throws {
        let scene = try Scene {
            $0.segmentBytes = segmentBytes
            $0.retentionMilliseconds = 1000
        }
        let (_, log) = try scene.create()
        let gaps = try write("a_b_", to: log, at: scene.now, size: 3 * OffsetGap.unit)
        #expect(try log.offsetGaps(gapEnd: gaps[1].upperBound).ranges == gaps)
        scene.clock.advance(by: 1 << 40)
        try log.applyRetention(now: scene.now)
        #expect(try log.logStartOffset == gaps[1].lowerBound)
    }

    @Test("counts leave them out, also from within one")
    func counts() {
        let gaps = OffsetGaps([
            Offset(5)..<Offset(5 + size), Offset(7 + size)..<Offset(7 + 2 * size),
        ])
        let end = Offset(10 + 2 * size)
        #expect(gaps.count(from: .zero, to: end) == 10)
        #expect(gaps.count(from: Offset(1000), to: end) == 5)
        #expect(gaps.count(from: Offset(.min), to: Offset(1000)) == 5)
        #expect(gaps.count(from: Offset(.max), to: end) == 0)
        for count in Int64(0)...10 {
            let first = gaps.offset(count, before: end)
            #expect(gaps.count(from: first, to: end) == count && !gaps.contains(first))
        }
    }

    @Test("retention keeps one until the record after it goes", arguments: [80, 1 << 20])
    func retention(segmentBytes: Int) throws {
        let scene = try Scene {
            $0.segmentBytes = segmentBytes
            $0.retentionMilliseconds = 1000
        }
        let (_, log) = try scene.create()
        try write("ab__", to: log, at: scene.now)
        for _ in 0..<2 {
            scene.clock.advance(by: 1 << 40)
            try log.applyRetention(now: scene.now)
            #expect(try log.logStartOffset == Offset(2))
        }
        try write("c", to: log, at: scene.now)
        try log.applyRetention(now: scene.now)
        #expect(try log.values(from: Offset(2)) == ["c"])
        scene.clock.advance(by: 1 << 40)
        try log.applyRetention(now: scene.now)
        #expect(try log.logStartOffset == Offset(3 + 2 * size))
    }

    @Test("compaction keeps them")
    func compaction() throws {
        let scene = try Scene.compacted()
        let (_, log) = try scene.create()
        let gaps = try write("aa_aa", to: log, at: scene.now)
        try log.rollByFilling(at: scene.now)
        try #require(try log.clean(at: scene.now) != nil)
        #expect(try log.offsetGaps().ranges == gaps)
    }
}
