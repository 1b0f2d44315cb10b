import ApusPrimitives
import Testing

@testable import ApusLogEngine

@Suite("How long a round waits for more writers") struct CommitPaceTests {
    /// The nanoseconds that a round with so many waiters may wait, after earlier rounds and a pause.
    private func wait(
        after rounds: [(milliseconds: Int64, waiters: Int)], with waiters: Int, pause: Int64 = 0
    ) -> Int? {
        var (pace, now) = (CommitPace(), MonotonicTime(nanoseconds: 0))
        for round in rounds {
            let start = now
            now = now.adding(milliseconds: round.milliseconds)
            pace.noteRound(from: start, to: now, waiters: round.waiters)
        }
        return pace.wait(with: waiters, at: now.adding(milliseconds: pause)).map {
            $0.step * CommitPace.steps
        }
    }

    @Test("on a slow disk it waits for the writers of the last rounds, for a part of a sync")
    func slowDisk() {
        #expect(wait(after: [(6, 5), (6, 5)], with: 3) == 2_000_000)
        #expect(wait(after: [(100, 5), (100, 5)], with: 3) == 2_500_000)
        #expect(wait(after: [(6, 5), (6, 5)], with: 5) == nil)
    }

    @Test(
        "it does not wait for a lone writer, on a fast disk, after one odd round or after a pause")
    func noWait() {
        #expect(wait(after: [], with: 1) == nil)
        #expect(wait(after: [(6, 1), (6, 1)], with: 1) == nil)
        #expect(wait(after: [(1, 5), (1, 5)], with: 1) == nil)
        #expect(wait(after: [(1, 5), (50, 5)], with: 1) == nil)
        #expect(wait(after: [(6, 1), (6, 50)], with: 1) == nil)
        #expect(wait(after: [(6, 5), (6, 5)], with: 1, pause: 12) == nil)
    }
}
