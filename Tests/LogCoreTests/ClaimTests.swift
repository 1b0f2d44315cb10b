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
