/// Average and maximum of what was measured in the last 30 to 60 seconds, as Kafka's sensors give them.
package struct RecentTimes: Sendable {
    package struct Summary: Sendable, Equatable {
        package var count: UInt64 = 0
        /// In nanoseconds, as the next.
        package var sum: UInt64 = 0
        package var maximum: UInt64 = 0

        package var average: UInt64 { count == 0 ? 0 : sum / count }

        static func + (left: Summary, right: Summary) -> Summary {
            Summary(
                count: left.count + right.count, sum: left.sum &+ right.sum,
                maximum: max(left.maximum, right.maximum))
        }
    }

    private static let spanMilliseconds: Int64 = 30_000

    /// When the newer of the two spans began.
    private var start = MonotonicTime(nanoseconds: 0)
    private var newer = Summary()
    private var older = Summary()

    package mutating func add(from begin: MonotonicTime, to now: MonotonicTime) {
        turn(at: now)
        let time = UInt64(max(now.nanoseconds - begin.nanoseconds, 0))
        newer = newer + Summary(count: 1, sum: time, maximum: time)
    }

    /// nil where nothing was measured.
    package func summary(at now: MonotonicTime) -> Summary? {
        var current = self
        current.turn(at: now)
        let all = current.newer + current.older
        return all.count == 0 ? nil : all
    }

    private mutating func turn(at now: MonotonicTime) {
        let passed = now.milliseconds(since: start)
        if passed < Self.spanMilliseconds { return }
        older = passed < 2 * Self.spanMilliseconds ? newer : Summary()
        newer = Summary()
        start = now
    }

    package init() {
    }
}
