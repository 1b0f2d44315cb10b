internal import ApusPrimitives

/// The bytes of a shard's groups without members, by when they were last used.
///
/// Bound: times are rounded by up to a sixteenth of their age, so there are at most a thousand periods.
struct IdleCensus: Sendable {
    /// When the counting began. A group that has been used since is in no period.
    let time: Timestamp
    /// By the end of a period. No entry is zero.
    var bytes: [Timestamp: Int] = [:]

    mutating func add(_ count: Int, lastUsed: Timestamp) {
        if let period = period(of: lastUsed) { bytes[period, default: 0] += count }
    }

    /// Takes a group's bytes out of its period. Returns false if that has none left.
    mutating func remove(_ count: Int, lastUsed: Timestamp) -> Bool {
        guard let period = period(of: lastUsed), let left = bytes[period] else { return false }
        bytes[period] = left > count ? left - count : nil
        return true
    }

    private func period(of lastUsed: Timestamp) -> Timestamp? {
        let used = max(lastUsed.rawValue, 0)
        guard used <= time.rawValue else { return nil }
        let age = time.rawValue - used
        let shift = max(0, age.bitWidth - age.leadingZeroBitCount - 5)
        return Timestamp(time.rawValue - (age >> shift) << shift)
    }
}
