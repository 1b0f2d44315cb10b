/// Distrust of a disk, a loop, a link or a follower, which lasts twice as long after each relapse.
///
/// States: *raised*, until as many good ticks have passed as its back-off says; *remembered*, for `memory` good ticks
/// more; *forgotten*.
struct Suspicion: Sendable {
    private let range: ClosedRange<Int>
    private let memory: Int
    private var backOff = 0
    private var remainingTicks = 0
    private var goodTicks = 0

    init(backOff range: ClosedRange<Int>, memory: Int) {
        self.range = range
        self.memory = memory
    }

    var isRaised: Bool { remainingTicks > 0 }
    var isForgotten: Bool { goodTicks >= memory }

    mutating func raise() {
        backOff = min(max(isForgotten ? 0 : 2 * backOff, range.lowerBound), range.upperBound)
        remainingTicks = backOff
        goodTicks = 0
    }

    /// The fault has shown again. A raised suspicion lasts so many ticks longer, but at most its whole back-off.
    mutating func prolong(by ticks: Int? = nil) {
        if isRaised { remainingTicks = min(remainingTicks + (ticks ?? backOff), backOff) }
        if isForgotten { backOff = 0 }
        goodTicks = 0
    }

    /// Counts a good tick.
    mutating func relax() { if isRaised { remainingTicks -= 1 } else { goodTicks += 1 } }

    mutating func clear() { remainingTicks = 0 }
}
