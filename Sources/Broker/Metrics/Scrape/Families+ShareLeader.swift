internal import ApusGroupsAndTransactions
internal import ApusPrimitives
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
                "\(prefix)_stalled_partitions", .gauge,
                "Share partitions whose dead letters or state cannot be written, or that keep too many records.",
                .count(survey.stalledCount)),
            droppedFamily(totals.dropped),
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
                "Failed attempts to store a share partition's state.",
                .count(totals.failedStateWrites)),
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

    private func droppedFamily(_ dropped: [ExactString: DroppedRecords]) -> MetricFamily {
        var rows: [(group: String, reason: String, count: Int)] = []
        for (group, records) in dropped.sorted(by: { $0.key < $1.key }) {
            rows.append((group.text, "rejected", records.rejected))
            rows.append((group.text, "delivery_limit", records.exhausted))
            rows.append((group.text, "deleted", records.deleted))
        }
        return MetricFamily(
            "kafka_server_share_dropped_records_total", .counter,
            "Records that a share group has neither accepted nor written a dead letter for.", rows
        ) { row, writer in
            writer.label("sharegroup", row.group)
            writer.label("reason", row.reason)
        } value: { row in
            .count(row.count)
        }
    }
}
