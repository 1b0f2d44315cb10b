internal import ApusPrimitives

/// How many records a loop takes at once: as many as it finishes in a second. Only between takes does
/// a feed commit, give up partitions, or show its group that it is alive.
struct Pace {
    /// From here on the feed's own limit applies.
    private static let unlimited = 4096

    private var began = MonotonicTime(nanoseconds: 0)
    private var count = 1

    var limit: Int? { count < Self.unlimited ? count : nil }

    mutating func begin(at now: MonotonicTime) { began = now }

    mutating func didFinish(_ finished: Int, at now: MonotonicTime) {
        if finished == 0 { return }
        let seconds = max(Double(now.nanoseconds - began.nanoseconds) / 1e9, 1e-6)
        count = max(Int(min(Double(finished) / seconds, Double(min(8 * count, Self.unlimited)))), 1)
    }
}
