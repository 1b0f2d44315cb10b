import ApusLogEngine
import ApusPrimitives
import LogCore
import Testing

/// Logs that a directory holds, and that no topic has asked for yet.
@Suite struct ClaimTests {
    @Test("a log that nobody has claimed is neither expired, cleaned nor rolled, however old it is")
    func unclaimed() throws {
        let scene = try Scene.compacted(segmentBytes: 300) {
            $0.cleanup = [.compact, .delete]
            $0.retentionMilliseconds = 1000
            $0.segmentMilliseconds = 1000
        }
        do {
            let (directory, log) = try scene.create()
            for number in 0..<12 { try log.put(("key", "\(number)"), at: scene.now) }
            try directory.close()
        }
        let directory = try LogDirectory.open(
            scene.path, world: scene.world, defaults: scene.configuration)
        let log = try #require(directory.log(scene.partition))
        let (names, records) = (try scene.names(), try log.entries())
        scene.clock.advance(by: 1_000_000)
        directory.housekeeping(now: scene.now)
        #expect(directory.cleanFilthiest(now: scene.now, CleaningResources()) == nil)
        #expect(try log.applyRetention(now: scene.now) == 0)
        #expect(!log.isClaimed)
        #expect(try scene.names() == names && log.entries() == records)

        log.configuration = scene.configuration
        directory.housekeeping(now: scene.now)
        #expect(log.isClaimed)
        #expect(try log.entries().isEmpty)
    }

    @Test(
        "the checkpoint does not call more replicated of a log that nobody has claimed than it did")
    func highWatermarkStays() throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            try log.append("a", "b", "c")
            log.highWatermark = Offset(1)
            try directory.close()
        }
        do {
            let directory = try LogDirectory.open(scene.path, world: scene.world)
            #expect(try directory.log(scene.partition)?.logEndOffset == Offset(3))
            try directory.close()
        }
        let (directory, log) = try scene.reopen()
        #expect(log.restoredHighWatermark == Offset(1))
        try directory.close()
    }

    @Test(
        "the checkpoint does not call replicated what takes the place of records that a crash took")
    func highWatermarkAfterLoss() throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            try log.append("a")
            try log.append("b")
            log.highWatermark = Offset(2)
            try directory.writeCheckpoints()
        }
        let segment = "00000000000000000000.log"
        let whole = try scene.content(segment)
        try scene.write(whole.slice(0..<whole.count / 2), to: segment)
        do {
            let (directory, log) = try scene.reopen()
            try withExtendedLifetime(directory) { _ = try log.append("c") }
            #expect(log.restoredHighWatermark == Offset(1))
        }
        let (directory, log) = try scene.reopen()
        #expect(try log.values() == ["a", "c"] && log.restoredHighWatermark == Offset(1))
        try directory.close()
    }

    @Test("the high watermark is not above the end of a log that is found short after a clean stop")
    func highWatermarkAfterDamage() throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            for value in ["a", "b"] { try log.append(value) }
            try directory.close()
        }
        let segment = "00000000000000000000.log"
        let whole = try scene.content(segment)
        try scene.write(whole.slice(0..<whole.count / 2), to: segment)
        let (directory, log) = try scene.reopen()
        log.highWatermark = log.restoredHighWatermark
        try log.append("c")
        #expect(log.highWatermark == Offset(1))
        try directory.close()
    }

    @Test("a log that moves keeps an epoch without records, and its high watermark over a crash")
    func highWatermarkAfterMove() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        let target = scene.path + "-other"
        do {
            let other = try scene.open(copy: target)
            let copy = try other.createCopy(
                .init(
                    partition: scene.partition, topicID: log.topicID,
                    configuration: scene.configuration))
            for one in [log, copy] { try one.append("a", "b") }
            log.highWatermark = Offset(1)
            try log.beginEpoch(LeaderEpoch(9))
            let moved = try other.adopt(copy, of: log)
            #expect(try moved.endOffset(forEpoch: LeaderEpoch(9))?.endOffset == Offset(2))
        }
        let other = try scene.open(copy: target)
        #expect(other.log(scene.partition)?.restoredHighWatermark == Offset(1))
        for one in [directory, other] { try one.close() }
    }

    @Test("a log whose partition.metadata is gone keeps its records for the topic that adopts it")
    func adopted() throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            for value in ["a", "b", "c"] { try log.append(value) }
            try directory.close()
        }
        try PosixFileSystem().remove(scene.partitionPath + "/partition.metadata")
        let topicID = TopicID(high: 5, low: 6)
        do {
            let (directory, log) = try scene.reopen()
            #expect(log.topicID == .zero)
            try directory.adoptLog(
                scene.partition, topicID: topicID, configuration: scene.configuration)
            #expect(try log.topicID == topicID && log.values() == ["a", "b", "c"])
            let error = logError {
                try directory.adoptLog(
                    scene.partition, topicID: TopicID(high: 7, low: 8),
                    configuration: scene.configuration)
            }
            guard case .logExists = error else {
                Issue.record("adopted by a second topic: \(String(describing: error))")
                return
            }
        }
        let (directory, log) = try scene.reopen()
        #expect(try log.topicID == topicID && log.values() == ["a", "b", "c"])
        try directory.close()
    }
}
