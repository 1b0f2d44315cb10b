internal import ApusPrimitives

/// Checks a time of day against the monotonic clock, for a broker that has no other clock to compare with.
/// Performs no I/O.
///
/// A jump is believed once it has lasted for as long as it is large, or for `longestDoubt`. It must be believed
/// in the end, because a correction looks the same, and so does a machine that has slept.
struct SteadyClock: Sendable {
    private struct Jump {
        let offset: Int64
        let believedAt: MonotonicTime
    }

    /// A step of at most this many milliseconds is believed at once.
    private static let tolerance: Int64 = 60_000
    /// In milliseconds.
    static let longestDoubt: Int64 = 86_400_000

    /// The time of day minus the monotonic time, in milliseconds; nil before the first reading.
    private var believed: Int64?
    private var jump: Jump?

    /// - Parameter offset: the time of day minus the monotonic time, in milliseconds.
    mutating func read(_ offset: Int64, at now: MonotonicTime) {
        if let jump, jump.believedAt <= now {
            // A later jump ahead has to last too.
            believed = min(jump.offset, offset)
            self.jump = nil
        }
        let size = abs(offset - (believed ?? offset))
        if size <= Self.tolerance {
            believed = offset
            jump = nil
        } else if jump == nil {
            let doubt = min(size, Self.longestDoubt)
            jump = Jump(offset: offset, believedAt: now.adding(milliseconds: doubt))
        }
    }

    /// By how many milliseconds a reading is ahead of the time that is believed.
    func lead(of offset: Int64) -> Int64 { jump == nil ? 0 : max(offset - (believed ?? offset), 0) }
}
