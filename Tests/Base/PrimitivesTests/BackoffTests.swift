internal import ApusPrimitives
import Testing

@Suite("A backoff") struct BackoffTests {
    @Test("doubles up to its limit, and starts over when it is reset")
    func growth() {
        var backoff = Backoff(10...75)
        #expect(!backoff.isAtLimit)
        let delays = (0..<5).map { _ in backoff.next() }
        #expect(delays == [10, 20, 40, 75, 75])
        #expect(backoff.isAtLimit)
        backoff.reset()
        #expect(backoff.delay == 10)
    }

    @Test("does not overflow")
    func largest() {
        var backoff = Backoff(3...Int64.max)
        for _ in 0..<100 { _ = backoff.next() }
        #expect(backoff.delay == .max)
    }
}
