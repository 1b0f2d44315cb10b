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
        let first = [249, 250, 900].map { pace.advance(at: start.adding(milliseconds: $0)) }
        pace.begin(at: start.adding(milliseconds: 1000))
        let second = pace.advance(at: start.adding(milliseconds: 1100))
        #expect(first == [false, true, true] && !second)
        #expect(pace.lastSlowProgress == start.adding(milliseconds: 900))
    }
}
