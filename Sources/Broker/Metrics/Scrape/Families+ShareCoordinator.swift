internal import ApusGroupsAndTransactions
internal import ApusPrimitives

extension ScrapeSource {
    /// Share partitions whose state this broker stores.
    func shareCoordinatorFamilies(_ overviews: [ShareShard.Overview]) -> [MetricFamily] {
        [
            MetricFamily(
                "kafka_coordinator_share_partitions", .gauge,
                "Share partitions whose state this coordinator stores.",
                .count(overviews.reduce(0) { $0 + $1.partitions })),
            MetricFamily(
                "kafka_coordinator_share_state_batches", .gauge,
                "Ranges of offsets in the stored state of those share partitions.",
                .count(overviews.reduce(0) { $0 + $1.ranges })),
        ]
    }
}
