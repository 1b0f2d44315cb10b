import ApusNetworking
import ApusPrimitives
import Testing

@Suite("The pace of a frame")
struct FramePaceTests {
    @Test("only bytes of a frame that has taken a quarter of a second are slow progress")
    func slowProgress() {
        let start = MonotonicTime(nanoseconds: 1 << 40)
        var pace = FramePace()
        pace.begin(at: start)
        let first = [249, 250, 900].map {
            pace.advance(by: 1500, at: start.adding(milliseconds: $0))
        }
        pace.begin(at: start.adding(milliseconds: 1000))
        let second = pace.advance(by: 1500, at: start.adding(milliseconds: 1100))
        #expect(first == [false, true, true] && !second)
        #expect(pace.lastSlowProgress == start.adding(milliseconds: 900))
    }

    @Test(
        "a trickle is no progress, however much came before it",
        arguments: [(1, false), (1000, false), (2000, true)])
    func leastRate(bytesPerSecond: Int, isArriving: Bool) throws {
        var now = MonotonicTime(nanoseconds: 1 << 40)
        var pace = FramePace()
        pace.begin(at: now)
        _ = pace.advance(by: 1 << 20, at: now)
        for _ in 0..<11 {
            now = now.adding(milliseconds: 1000)
            _ = pace.advance(by: bytesPerSecond, at: now)
        }
        let pause = now.milliseconds(since: try #require(pace.lastSlowProgress))
        #expect((pause < FramePace.pauseMilliseconds) == isArriving)
    }
}
