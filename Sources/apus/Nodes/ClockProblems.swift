internal import ApusClient
internal import ApusPrimitives

extension [ClockOffset] {
    /// Clocks that differ by no more than this many milliseconds agree.
    private static var tolerance: Int64 { 60_000 }

    /// A sentence for each broker whose clock differs from the median of the brokers' clocks. This
    /// machine's own clock does not matter.
    var problems: [String] {
        if isEmpty { return [] }
        let median = sorted { $0.milliseconds.lowerBound < $1.milliseconds.lowerBound }[
            (count - 1) / 2]
        return compactMap { clock in
            let ahead = clock.milliseconds.lowerBound - median.milliseconds.upperBound
            let behind = median.milliseconds.lowerBound - clock.milliseconds.upperBound
            let difference = Swift.max(ahead, behind)
            if difference <= Self.tolerance { return nil }
            return "the clock of broker \(clock.broker) is \(difference / 1000) s "
                + "\(ahead > 0 ? "ahead of" : "behind") that of broker \(median.broker); "
                + "synchronize the clocks, because retention depends on them"
        }
    }
}
