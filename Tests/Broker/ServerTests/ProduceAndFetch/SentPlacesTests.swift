import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("Where records were sent from") struct SentPlacesTests {
    private struct FixedClock: Clock {
        let milliseconds: Int64
        func monotonic() -> MonotonicTime { MonotonicTime(nanoseconds: milliseconds * 1_000_000) }
        func wall() -> Timestamp { Timestamp(milliseconds) }
    }

    private final class Readers {
        let places = SentPlaces()

        /// Sends from an offset; nil is out of range. Returns the offset of what is to be checked.
        func fetch(
            _ offset: Int64?, by connection: UInt64, at time: Int64 = 0, isFollower: Bool = false
        ) -> Int64? {
            let suspect = places.takeSuspect(
                of: SentPlaces.Reader(connection: connection, isFollower: isFollower),
                asking: offset.map { Offset($0) }, FixedClock(milliseconds: time))
            if let offset {
                places.note(SentPlaces.Sent(offset: Offset(offset), byteCount: 1), to: connection)
            }
            return suspect?.offset.rawValue
        }
    }

    @Test("a reader that repeats, goes back or goes out of range is noticed, beside a few others")
    func repeats() {
        let readers = Readers()
        for reader in 1..<9 as Range<UInt64> { #expect(readers.fetch(5, by: reader) == nil) }
        #expect(readers.fetch(5, by: 1) == 5)
        #expect(readers.fetch(6, by: 2) == nil)
        #expect(readers.fetch(5, by: 2) == 6)
        #expect(readers.fetch(nil, by: 3) == 5)
        #expect(readers.fetch(nil, by: 3, at: 5000) == nil)
        // A ninth reader takes the place of one of them.
        #expect(readers.fetch(7, by: 9) == nil)
        #expect(readers.fetch(7, by: 9) == 7)
    }

    @Test("a consumer causes one check a second, a follower one for each repetition")
    func rate() {
        let readers = Readers()
        let times = stride(from: 0 as Int64, to: 3000, by: 10)
        #expect(times.count { readers.fetch(5, by: 1, at: $0) != nil } == 3)
        #expect(times.count { readers.fetch(5, by: 2, at: $0, isFollower: true) != nil } == 299)
    }
}
