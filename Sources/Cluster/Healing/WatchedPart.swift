/// How long one part of a broker has lately made it wait.
///
/// States: *well*; *suspect*, while slow seconds are more than a fifth of the time; *slow*, once the peers are known to
/// be much quicker, and until its `Suspicion` ends. Inputs: each second's wait, and the peers' mean waits.
///
/// A slow second adds four points, and any other takes one away. The seconds of a hang do neither, so it takes three
/// waits to become suspect.
package struct WatchedPart: Sendable {
    private var mean = 0.0
    private var points = 0
    private var suspicion = HealingLimits.slowPart
    private var worstMean: Int64 = 0

    /// The highest mean wait since the part was found slow; nil unless it is.
    package var slowMean: Int64? { isSlow ? worstMean : nil }
    var meanMilliseconds: Int64 { Int64(mean) }
    var isSlow: Bool { suspicion.isRaised }
    var needsComparison: Bool { isSlow || points >= HealingLimits.suspectPoints }

    mutating func addSecond(waiting milliseconds: Int64) {
        mean += (Double(milliseconds) - mean) / HealingLimits.meanSeconds
        worstMean = max(worstMean, meanMilliseconds)
        if milliseconds < HealingLimits.slowMilliseconds {
            points = max(points - 1, 0)
            suspicion.relax()
        } else if milliseconds / 1000 < HealingLimits.hangTicks {
            if isSlow { return suspicion.prolong(by: HealingLimits.slowPoints) }
            points = min(points + HealingLimits.slowPoints, HealingLimits.mostPoints)
        }
    }

    /// The part is slow if most peers wait less than a quarter as long. It is cleared if most wait over half as long.
    ///
    /// - Parameter peers: their mean waits; nil for one that does not report it.
    mutating func compare(with peers: [Int64?]) {
        if isSlow {
            if peers.most({ $0 > worstMean / 2 }) { suspicion.clear() }
        } else if needsComparison, peers.most({ $0 < meanMilliseconds / 4 }) {
            suspicion.raise()
            worstMean = meanMilliseconds
            points = 0
        }
    }
}

extension [Int64?] {
    /// Whether it holds for most peers. One that has reported nothing counts against it.
    func most(_ holds: (Int64) -> Bool) -> Bool { 2 * count { $0.map(holds) ?? false } > count }
}
