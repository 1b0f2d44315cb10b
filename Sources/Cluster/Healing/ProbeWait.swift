package import ApusPrimitives

/// How long one probe after another takes.
///
/// An unfinished probe ages in ticks of a second, so that a paused process does not blame what it probes.
package struct ProbeWait: Sendable {
    private var start: MonotonicTime?
    /// The age of the unfinished probe; 0 if there is none.
    package private(set) var ticks = 0
    /// What the last finished probe took.
    private(set) var lastMilliseconds: Int64 = 0

    package init() {}

    package var isRunning: Bool { start != nil }

    /// The wait that the last tick has seen.
    package var milliseconds: Int64 { ticks > 0 ? Int64(ticks) * 1000 : lastMilliseconds }

    package mutating func begin(at now: MonotonicTime) { (start, ticks) = (now, 0) }

    package mutating func tick() { if isRunning { ticks += 1 } }

    /// The probe waits in a queue that moves, so its wait so far does not count.
    package mutating func excuse(at now: MonotonicTime) {
        if isRunning { (start, ticks, lastMilliseconds) = (now, 0, 0) }
    }

    package mutating func end(at now: MonotonicTime) {
        guard let start = start.take() else { return }
        lastMilliseconds = min(now.milliseconds(since: start), Int64(ticks + 1) * 1000)
        ticks = 0
    }
}
