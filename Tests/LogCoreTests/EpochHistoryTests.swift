import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

@Suite("Where leader epochs began stays known") struct EpochHistoryTests {
    @Test("an epoch without records outlasts the closing of an idle log")
    func closedByHousekeeping() throws {
        let scene = try Scene()
        let (first, written) = try scene.create()
        try written.append("a", timestamp: scene.now.rawValue, epoch: 2)
        try first.close()
        let (directory, log) = try scene.reopen()
        try log.beginEpoch(LeaderEpoch(5))
        try log.closeAfterCheck()
        // Housekeeping opens it and closes it again. New settings end the time in which it is left alone.
        log.configuration = scene.configuration
        directory.housekeeping(now: scene.now)
        try #require(!log.isOpen)
        let end = try log.endOffset(forEpoch: LeaderEpoch(4))
        #expect(end?.epoch == LeaderEpoch(2) && end?.endOffset == Offset(1))
        #expect(try log.leaderEpoch(of: Offset(1)) == LeaderEpoch(5))
        try directory.close()
    }

    @Test("after any rounds of compaction each epoch still has its first batch", arguments: 1...8)
    func compacted(seed: UInt64) throws {
        var rolls = Rolls(seed: seed)
        let scene = try Scene.compacted(segmentBytes: [400, 700, 1500][rolls.below(3)])
        var (directory, log) = try scene.create()
        var (epoch, starts) = (LeaderEpoch(1), [LeaderEpoch: Offset]())
        for _ in 0..<200 {
            if rolls.oneIn(8) { epoch = LeaderEpoch(epoch.rawValue + 1 + Int32(rolls.below(2))) }
            try log.beginEpoch(epoch)
            let value = rolls.oneIn(5) ? nil : "v"
            let offset = try log.put(("k\(rolls.below(6))", value), at: scene.now)
            starts[epoch] = starts[epoch] ?? offset
            scene.clock.advance(by: Int64(rolls.below(1000)))
            if rolls.oneIn(50) {
                try directory.close()
                (directory, log) = try scene.reopen()
            }
            guard rolls.oneIn(15) else { continue }
            try log.clean(keys: rolls.oneIn(2) ? 8 : 1000, at: scene.now)
            let kept = try log.batches().map {
                ($0.header.partitionLeaderEpoch, $0.header.baseOffset)
            }
            try #require(Dictionary(kept) { first, _ in first } == starts)
        }
        #expect(try log.batches().count < 150)
        try directory.close()
    }
}
