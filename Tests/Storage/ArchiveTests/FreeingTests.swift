import ApusArchive
import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("Retention frees the disk")
struct FreeingTests {
    @Test("a timestamp in the future keeps no archived segment on the disk")
    func futureTimestamp() throws {
        let leader = try Leader()
        let (log, clock) = (leader.log, leader.scene.clock)
        try leader.append(time: Timestamp(clock.wall().rawValue + 3_600_000))
        try leader.append(30)
        try leader.upload()
        log.noteArchive(leader.head.archive, head: leader.head)
        func evict() throws {
            try log.evict(
                under: leader.head, keepingBytes: -1, milliseconds: 1000,
                now: ClusterTime(soleClock: clock.wall()))
        }
        clock.advance(1000)
        try evict()
        #expect(try log.logStartOffset == .zero)
        clock.advance(1)
        try evict()
        #expect(try log.logStartOffset == Offset(31))
    }

    @Test("under the default retention no piece is older than its upload")
    func arrival() throws {
        let leader = try Leader()
        for number in 0..<30 as Range<Int64> { try leader.append(time: Timestamp(number)) }
        leader.scene.clock.advance(1000)
        let uploaded = leader.scene.clock.wall()
        try leader.upload()
        func start(keeping oldest: Timestamp, agesFromArrival: Bool) throws -> Offset? {
            try finished {
                leader.reader.trim(
                    of: leader.archive, oldestKept: oldest, agesFromArrival: agesFromArrival,
                    sizeLimit: nil, then: $0)
            }?.start
        }
        let later = Timestamp(leader.scene.clock.wall().rawValue + 1)
        #expect(try start(keeping: uploaded, agesFromArrival: true) ?? .zero == .zero)
        #expect(try start(keeping: uploaded, agesFromArrival: false) == Offset(30))
        #expect(try start(keeping: later, agesFromArrival: true) == Offset(30))
    }

    @Test("without the store, an archive is dropped only once its youngest piece has expired")
    func withoutStore() throws {
        let leader = try Leader(cacheBytes: 0)
        for number in 0..<30 as Range<Int64> {
            try leader.append(time: Timestamp(number == 4 ? 99 : number))
            // Each uploader loads the manifest, whose early entries have moved to pages.
            if number % 10 == 9 {
                leader.elect()
                try leader.upload()
            }
        }
        leader.scene.objects.fail { _ in true }
        func start(age: Int64? = nil, size: Int64? = nil) -> Offset? {
            let trim = try? finished {
                leader.reader.trim(
                    of: leader.archive, oldestKept: age.map { Timestamp($0) }, sizeLimit: size,
                    then: $0)
            }
            return trim?.start
        }
        #expect(start(age: 99) == nil && start(size: 1) == nil)
        #expect(start(age: 100) == Offset(30) && start(size: 0) == Offset(30))
    }
}
