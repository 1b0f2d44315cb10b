/// Whether a disk's syncs are slow in absolute terms. It only informs the health check, so it needs no peers.
///
/// Input: what the directory's probe took, each second. A slow probe adds a point, and a quick one takes one away.
package struct SyncPace: Sendable {
    private var points = 0
    private var isSlow = false
    /// Of the slow probes.
    private var mean = 0.0

    package init() {}

    /// The mean milliseconds of a sync; nil unless the disk is slow.
    package var slowMean: Int64? { isSlow ? Int64(mean) : nil }

    /// Only more probes can confirm or clear the disk.
    package var isSuspect: Bool { points > 0 }

    package mutating func note(_ probe: ProbeWait) {
        let (raising, most) = HealingLimits.slowSyncPoints
        if probe.milliseconds < HealingLimits.noticeableMilliseconds {
            points = max(points - 1, 0)
        } else {
            points = min(points + 1, most)
            mean += (Double(probe.milliseconds) - mean) / Double(points)
        }
        isSlow = points >= (isSlow ? 1 : raising)
    }
}
