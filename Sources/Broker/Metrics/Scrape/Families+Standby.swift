internal import ApusPrimitives
internal import ApusRequests
internal import ApusWireProtocol

/// A standby. Only its keeper has these.
extension ScrapeSource {
    func standbyFamilies() -> [MetricFamily] {
        guard let status = standby.keeperStatus else { return [] }
        return [
            MetricFamily(
                "apus_standby_lag_seconds", .gauge,
                "The age of the newest moment of the source that the standby has in full; -1 before the first.",
                .signed(status.lagMs < 0 ? -1 : status.lagMs / 1000)),
            MetricFamily(
                "apus_standby_lag_records", .gauge,
                "Records of the source that have not been copied yet.",
                by: "topic",
                status.topics.map { ($0.name, $0.lagRecords < 0 ? nil : .signed($0.lagRecords)) }),
            MetricFamily(
                "apus_standby_problems", .gauge, "The problems that apus standby status lists.",
                .count(status.problems.count)),
        ]
    }
}
