internal import ApusPrimitives

/// How many records a loop takes at once: as many as it finishes in a second. Only between takes does
/// a feed commit, give up partitions, or show its group that it is alive.
struct Pace {
    /// From here on the feed's own limit applies.
    private static let unlimited = 4096

    private var began = MonotonicTime(nanoseconds: 0)
    private var count = 1
    private let allowsFixedCost: Bool
    /// The seconds of the quickest take since the last one of a single record.
    private var quickest = Double.infinity

    /// - Parameter allowsFixedCost: whether takes also grow while that hardly makes them slower. One
    ///   slow request for each take would otherwise keep them at one record.
    init(allowsFixedCost: Bool = false) { self.allowsFixedCost = allowsFixedCost }

    var limit: Int? { count < Self.unlimited ? count : nil }

    mutating func begin(at now: MonotonicTime) { began = now }

    mutating func didFinish(_ finished: Int, at now: MonotonicTime) {
        if finished == 0 { return }
        let seconds = max(Double(now.nanoseconds - began.nanoseconds) / 1e9, 1e-6)
        count = max(Int(min(Double(finished) / seconds, Double(min(8 * count, Self.unlimited)))), 1)
        quickest = finished == 1 ? seconds : min(quickest, seconds)
        if allowsFixedCost, seconds <= 1.5 * quickest { count = max(count, 2 * finished) }
    }
}
