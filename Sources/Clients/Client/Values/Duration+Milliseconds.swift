internal import ApusPrimitives

extension Duration {
    /// Rounded up, and limited to between 0 and a century so that sums do not overflow.
    var milliseconds: Int64 {
        let (seconds, attoseconds) = min(max(self, .zero), .seconds(3_155_760_000)).components
        return seconds * 1000 + (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000
    }
}

extension MonotonicTime {
    func adding(_ duration: Duration) -> MonotonicTime {
        adding(milliseconds: duration.milliseconds)
    }
}
