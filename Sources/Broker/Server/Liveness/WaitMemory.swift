/// Remembers how long one part of a broker has lately made it wait. Performs no I/O.
///
/// States: *well*; *suspect*, while slow seconds are more than a fifth of the time; *slow*, once the peers are known to
/// be much quicker. Inputs: each second's wait, and the peers' mean waits.
///
/// A slow second adds four points, and any other takes one away. Only the first seconds of a wait add points, so it
/// takes three waits to become suspect. A slow part starts with the points of its back-off, and is well at none.
struct WaitMemory {
    /// A second with a shorter wait is not slow.
    static let slowMilliseconds: Int64 = 500
    /// The later seconds of a longer wait neither add nor take points.
    private static let countedMilliseconds: Int64 = 4000
    private static let (slowPoints, suspectPoints, mostPoints) = (4, 36, 48)
    /// In seconds. The back-off doubles with each relapse, unless the part was well for the longest one.
    private static let (firstBackOff, longestBackOff) = (20, 640)
    /// The seconds that the mean mostly depends on.
    private static let meanSeconds = 16.0

    private var mean = 0.0
    private var points = 0
    private var backOff = 0
    private var wellSeconds = 0
    /// The highest mean wait since the part was found slow; nil unless it is.
    private(set) var slowMean: Int64?

    var meanMilliseconds: Int64 { Int64(mean) }
    var isSlow: Bool { slowMean != nil }
    var needsComparison: Bool { isSlow || points >= Self.suspectPoints }

    mutating func addSecond(waiting milliseconds: Int64) {
        mean += (Double(milliseconds) - mean) / Self.meanSeconds
        if milliseconds < Self.slowMilliseconds {
            points = max(points - 1, 0)
        } else if milliseconds < Self.countedMilliseconds {
            points = min(points + Self.slowPoints, isSlow ? backOff : Self.mostPoints)
        }
        slowMean = points > 0 ? slowMean.map { max($0, meanMilliseconds) } : nil
        wellSeconds = isSlow ? 0 : wellSeconds + 1
        if wellSeconds > Self.longestBackOff { backOff = 0 }
    }

    /// The part is slow if most peers wait less than a quarter as long. It is cleared if most wait over half as long.
    ///
    /// - Parameter peers: their mean waits; nil for one that does not report it.
    mutating func compare(with peers: [Int64?]) {
        func most(_ holds: (Int64) -> Bool) -> Bool {
            2 * peers.count { $0.map(holds) ?? false } > peers.count
        }
        if let worst = slowMean {
            if most({ $0 > worst / 2 }) { (slowMean, points) = (nil, 0) }
        } else if needsComparison, most({ $0 < meanMilliseconds / 4 }) {
            backOff = min(max(2 * backOff, Self.firstBackOff), Self.longestBackOff)
            (slowMean, points) = (meanMilliseconds, backOff)
        }
    }
}
