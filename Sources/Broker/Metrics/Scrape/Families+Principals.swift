internal import ApusPrimitives
internal import ApusRequests

/// The load by principal. `PrincipalTotals` bounds the number of series.
extension ScrapeSource {
    func principalFamilies() -> [MetricFamily] {
        let entries = meters.clients.totals.entries
        func family(
            _ name: String, _ help: String, _ value: (PrincipalTotals.Entry) -> MetricValue
        ) -> MetricFamily {
            MetricFamily(
                "apus_principal_\(name)_total", .counter, help, by: "principal",
                entries.map { ($0.principal.text, value($0.entry)) })
        }
        return [
            family("requests", "Requests received.") { .count($0.counts.requests) },
            family("received_bytes", "Bytes of requests.") { .count($0.counts.bytesIn) },
            family("sent_bytes", "Bytes of responses, except to Produce.") {
                .count($0.counts.bytesOut)
            },
            family("errors", "Responses with an error code in them.") { .count($0.counts.errors) },
            family("throttled_seconds", "Time in which quotas held up its clients.") {
                .decimal(UInt64(clamping: $0.counts.throttledNanoseconds / 1_000_000), places: 3)
            },
            family("connections", "Connections opened.") { .count($0.counts.connections) },
            family("batches", "Record batches received.") { .count($0.counts.batches) },
            family("empty_fetches", "Fetches that found no records, and would hardly wait.") {
                .count($0.counts.emptyFetches)
            },
            family("rebalances", "Times that its clients joined or rejoined a group.") {
                .count($0.counts.rebalances)
            },
            family("failed_logins", "Logins that were refused.") { .count($0.failedLogins) },
        ]
    }
}
