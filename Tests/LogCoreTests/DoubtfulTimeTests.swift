import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

@Suite("A log when its own clock is not the cluster's")
struct DoubtfulTimeTests {
    private static let day: Int64 = 86_400_000

    @Test("a delete horizon is set by the later time, and passed by the earlier one")
    func horizons() throws {
        let scene = try Scene.compacted()
        let (_, log) = try scene.create()
        func horizon(afterCleaningAt now: ClusterTime) throws -> Timestamp? {
            try log.rollByFilling(at: scene.now)
            try LogCleaner(log).clean(CleaningResources(), now: now)
            return try log.batches().compactMap(\.header.deleteHorizon).first
        }
        func days(_ count: Int64) -> Timestamp { Timestamp(scene.now.rawValue + count * Self.day) }
        try log.put(("a", nil), at: scene.now)
        #expect(try horizon(afterCleaningAt: .unconfirmed(days(-1))) == nil)
        let set = try horizon(afterCleaningAt: ClusterTime(earliest: days(-1), stamp: days(0)))
        #expect(set == Timestamp(scene.now.rawValue + 10_000))
        _ = try horizon(afterCleaningAt: ClusterTime(earliest: days(0), stamp: days(1)))
        #expect(try log.entries().contains("0 a=-"))
        _ = try horizon(afterCleaningAt: ClusterTime(soleClock: days(1)))
        #expect(try !log.entries().contains("0 a=-"))
    }

    @Test("a producer's silence counts by the cluster's time", arguments: [day, -day])
    func producers(lead: Int64) throws {
        let scene = try Scene {
            $0.producerExpirationMilliseconds = 1000
            $0.retentionMilliseconds = -1
        }
        let (directory, log) = try scene.create()
        func producers(after milliseconds: Int64) throws -> Int {
            scene.clock.advance(by: milliseconds)
            directory.housekeeping(
                now: ClusterTime(soleClock: Timestamp(scene.now.rawValue + lead)))
            return try log.producerStates.count
        }
        try log.append(1, from: 0)
        #expect(try [0, 999].map(producers) == [1, 1])
        try log.append(1, from: 1)
        #expect(try [1, 999, 1].map(producers) == [1, 1, 0])
    }
}
