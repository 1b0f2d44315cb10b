internal import ApusPrimitives

/// When something that failed may be tried again. The delay doubles with each failure in a row.
struct Backoff: Sendable {
    /// nil after a success.
    private(set) var retryAt: MonotonicTime?
    private var since: MonotonicTime?
    private var delay: Int64 = 0

    mutating func failed(at now: MonotonicTime, _ settings: ConsumerSettings) {
        delay = min(
            max(delay * 2, settings.retryDelays.lowerBound), settings.retryDelays.upperBound)
        // The clock's low digits serve as jitter, so that a run can be repeated from its times.
        let jitter = Int64(now.nanoseconds.magnitude / 1000 % UInt64(delay / 5 + 1))
        retryAt = now.adding(milliseconds: delay - jitter)
        since = since ?? now
    }

    /// Records a failure. Returns false if it is permanent, or if failures have gone on for longer
    /// than `outageTimeout`.
    mutating func tolerates(
        _ error: ClientError, at now: MonotonicTime, _ settings: ConsumerSettings
    ) -> Bool {
        failed(at: now, settings)
        return error.isRetriable && !hasLasted(settings.outageLimit, at: now)
    }

    func hasLasted(_ limit: Int64, at now: MonotonicTime) -> Bool {
        since.map { now >= $0.adding(milliseconds: limit) } ?? false
    }
}

/// The earliest of the future times at which a machine has something to do.
struct WakeUpTime {
    let now: MonotonicTime
    private(set) var earliest: MonotonicTime?

    init(after now: MonotonicTime) { self.now = now }

    /// Returns true if `time` has come, or is nil. Otherwise remembers to wake up then.
    mutating func isDue(_ time: MonotonicTime?) -> Bool {
        guard let time, time > now else { return true }
        earliest = min(earliest ?? time, time)
        return false
    }
}
