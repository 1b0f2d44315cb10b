internal import ApusPrimitives

extension ClusterFacts {
    /// Clocks that differ by no more than this many milliseconds agree.
    private static let tolerance: Int64 = 60_000

    /// One for each broker whose clock differs from the median of the brokers' clocks. The asker's
    /// own clock does not matter.
    var clockFindings: [Finding] {
        if clocks.isEmpty { return [] }
        let ordered = clocks.sorted { $0.ahead.lowerBound < $1.ahead.lowerBound }
        let median = ordered[(clocks.count - 1) / 2]
        return ordered.compactMap { clock in
            let ahead = clock.ahead.lowerBound - median.ahead.upperBound
            let behind = median.ahead.lowerBound - clock.ahead.upperBound
            let difference = max(ahead, behind)
            if difference <= Self.tolerance { return nil }
            return Finding(
                label: "wrong clock", subject: "Broker \(clock.broker)",
                sentence: "the clock of broker \(clock.broker) is \(difference / 1000) s "
                    + "\(ahead > 0 ? "ahead of" : "behind") that of broker \(median.broker); "
                    + "synchronize the clocks, because retention depends on them")
        }
    }
}
