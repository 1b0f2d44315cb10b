internal import ApusRequests

extension ScrapeSource {
    /// Share sessions, and the share partitions that this broker leads.
    func shareLeaderFamilies() -> [MetricFamily] {
        let (totals, survey) = (shares.totals, shares.survey())
        let prefix = "kafka_server_share"
        return [
            MetricFamily(
                "\(prefix)_sessions", .gauge, "Open share sessions.", .count(shares.sessionCount)),
            MetricFamily(
                "\(prefix)_partitions", .gauge, "Share partitions that this broker has loaded.",
                .count(survey.partitionCount)),
            MetricFamily(
                "\(prefix)_acknowledgements_total", .counter, "Acknowledged records, by type.",
                by: "type",
                [
                    ("accept", .count(totals.accepted)), ("release", .count(totals.released)),
                    ("reject", .count(totals.rejected)), ("renew", .count(totals.renewed)),
                ]),
            MetricFamily(
                "\(prefix)_expired_locks_total", .counter, "Acquired records whose lock expired.",
                .count(totals.expiredLocks)),
            MetricFamily(
                "\(prefix)_state_write_failures_total", .counter,
                "Writes to a share coordinator that failed.", .count(totals.failedStateWrites)),
            MetricFamily(
                "\(prefix)_dead_letters_total", .counter,
                "Records that were written as dead letters.",
                .count(totals.deadLetters)),
            MetricFamily(
                "\(prefix)_dead_letters_pending", .gauge,
                "Records that wait for their dead letters.",
                .count(survey.archivingCount)),
            MetricFamily(
                "\(prefix)_dead_letter_failures_total", .counter,
                "Attempts to write dead letters that failed.", .count(totals.failedDeadLetterWrites)
            ),
        ]
    }
}
