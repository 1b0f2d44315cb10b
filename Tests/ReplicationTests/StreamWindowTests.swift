import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("The window of a stream to a follower")
struct StreamWindowTests {
    private static let start = MonotonicTime(nanoseconds: 0)

    /// An endless backlog on a link with an endless queue. Times are in seconds.
    private struct Link {
        var rate: Double
        var roundTrip: Double
        var window = StreamWindow(limit: 32 << 20)
        var now = 0.0
        var busyUntil = 0.0
        var receipts: [(time: Double, bytes: Int)] = []
        var count: Int64 = 0

        /// Returns the share of the link that was used, and the longest wait in its queue.
        mutating func run(seconds: Double) -> (use: Double, queue: Double) {
            var (carried, queue, end) = (0, 0.0, now + seconds)
            while now < end {
                while window.roomForBacklog > 0 {
                    let bytes = window.roomForBacklog
                    window.noteSent(bytes: bytes, at: MonotonicTime(nanoseconds: Int64(now * 1e9)))
                    window.noteDrained()
                    busyUntil = max(busyUntil, now) + Double(bytes) / rate
                    receipts.append((busyUntil + roundTrip, bytes))
                    queue = max(queue, busyUntil - now)
                }
                let receipt = receipts.removeFirst()
                (now, carried, count) = (max(now, receipt.time), carried + receipt.bytes, count + 1)
                _ = window.noteReceived(
                    responses: count, at: MonotonicTime(nanoseconds: Int64(now * 1e9)))
            }
            end = now - end + seconds
            return (Double(carried) / end / rate, queue)
        }
    }

    @Test(
        "a backlog fills the link, and keeps its queue short", arguments: [2.5e6, 50e6, 250e6],
        [0.001, 0.01, 0.08])
    func fullLink(rate: Double, roundTrip: Double) {
        var link = Link(rate: rate, roundTrip: roundTrip)
        _ = link.run(seconds: 2)
        let (use, queue) = link.run(seconds: 10)
        #expect(use > 0.95 && queue < 0.2)
    }

    @Test("it follows a link that gets longer or slower", arguments: [(50e6, 0.1), (2.5e6, 0.001)])
    func changedLink(rate: Double, roundTrip: Double) {
        var link = Link(rate: 50e6, roundTrip: 0.001)
        _ = link.run(seconds: 2)
        (link.rate, link.roundTrip) = (rate, roundTrip)
        _ = link.run(seconds: 5)
        let (use, queue) = link.run(seconds: 10)
        #expect(use > 0.95 && queue < 0.2)
    }

    @Test("live partitions have room beside a backlog, up to the limit")
    func headroom() {
        var window = StreamWindow(limit: StreamWindow.smallest + 10)
        window.noteSent(bytes: StreamWindow.smallest, at: Self.start)
        #expect(window.roomForBacklog == 0 && window.roomForLive == 10)
        window.noteSent(bytes: 10, at: Self.start)
        #expect(window.roomForLive == 0)
    }

    @Test("a backlog waits until the socket has taken the last piece")
    func fullSocket() {
        var window = StreamWindow(limit: .max)
        window.noteSent(bytes: StreamWindow.piece, at: Self.start)
        _ = window.noteReceived(responses: 1, at: Self.start)
        #expect(window.roomForBacklog == 0 && window.roomForLive > 0)
        window.noteDrained()
        #expect(window.roomForBacklog == StreamWindow.piece)
    }

    @Test("a partition waits while too much of it is received but not confirmed")
    func slowFlush() {
        var cursor = StreamCursor(at: .zero, limit: 100)
        cursor.noteSent(bytes: 10, upTo: Offset(1))
        _ = cursor.confirm(upTo: Offset(1))
        cursor.noteSent(bytes: 100, upTo: Offset(11))
        #expect(!cursor.maySend)
        _ = cursor.confirm(upTo: Offset(6))
        #expect(cursor.maySend)
    }

    @Test("small responses are bounded by their number")
    func manyResponses() {
        var window = StreamWindow(limit: .max)
        for _ in 0..<StreamWindow.responseLimit { window.noteSent(bytes: 1, at: Self.start) }
        #expect(window.isClosed && window.roomForLive == 0)
    }

    @Test("a count that cannot be true is refused", arguments: [Int64.min, -1, 0, 3, .max])
    func wrongCount(count: Int64) {
        var window = StreamWindow(limit: 100)
        for _ in 0..<2 { window.noteSent(bytes: 10, at: Self.start) }
        let results = [1, count].map { window.noteReceived(responses: $0, at: Self.start) }
        #expect(results == [true, false] && window.roomForLive == 90)
    }
}
