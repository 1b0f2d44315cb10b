internal import ApusPrimitives

/// The earliest of the future times at which a machine has something to do.
struct WakeUpTime {
    let now: MonotonicTime
    private(set) var earliest: MonotonicTime?

    init(after now: MonotonicTime) { self.now = now }

    /// Returns true if `time` has come, or is nil. Otherwise remembers to wake up then.
    @discardableResult mutating func isDue(_ time: MonotonicTime?) -> Bool {
        guard let time, time > now else { return true }
        earliest = min(earliest ?? time, time)
        return false
    }
}
