internal import ApusPrimitives

/// Decides how long a round on a slow disk waits for more writers.
///
/// A producer with five requests in flight sends one for each response. Without a wait its requests form two groups, which take
/// turns: each arrives just after the other's sync has begun. With a short one, they all share every sync.
///
/// Input: each round's duration, and the waiters that were there at its end. The lower of the last two counts for both, so
/// that one slow sync or one burst delays nobody, and a lone writer never waits.
struct CommitPace: Sendable {
    /// A wait looks this often for the writers that it expects.
    static let steps = 4
    /// A faster sync is over before a writer could come back.
    private static let shortestSync: Int64 = 1_500_000
    private static let longestWait: Int64 = 2_500_000

    private var last = (nanoseconds: Int64(0), waiters: 0)
    private var end = MonotonicTime(nanoseconds: .min)
    private var usual = (nanoseconds: Int64(0), waiters: 0)

    /// - Parameter waiters: those of the round, and those that have arrived during it.
    mutating func noteRound(from start: MonotonicTime, to end: MonotonicTime, waiters: Int) {
        let nanoseconds = end.nanoseconds - start.nanoseconds
        usual = (min(last.nanoseconds, nanoseconds), min(last.waiters, waiters))
        last = (nanoseconds, waiters)
        self.end = end
    }

    /// How many waiters to expect, and the nanoseconds of each step of the wait. nil if the round starts at once.
    func wait(with waiters: Int, at now: MonotonicTime) -> (waiters: Int, step: Int)? {
        guard waiters < usual.waiters, usual.nanoseconds >= Self.shortestSync,
            now.nanoseconds - end.nanoseconds < 2 * usual.nanoseconds
        else { return nil }
        return (usual.waiters, Int(min(usual.nanoseconds / 3, Self.longestWait)) / Self.steps)
    }
}
