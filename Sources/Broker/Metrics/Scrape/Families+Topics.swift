internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives

/// Brokers, topics and partitions under the names of Kafka Exporter. A partition is shown by its leader alone, so that a
/// sum over all brokers counts it once.
extension ScrapeSource {
    func topicFamilies(_ survey: PartitionSurvey, _ image: MetadataImage) -> [MetricFamily] {
        let brokers = image.brokers.values.filter { !$0.isFenced }
        let led = survey.rows.filter { $0.image.leader == node }
        func number(
            _ name: String, _ help: String,
            _ value: @escaping @Sendable (PartitionSurvey.Row) -> Int
        ) -> MetricFamily {
            MetricFamily("kafka_topic_partition_\(name)", help, partitions: led) {
                .count(value($0))
            }
        }
        func flag(
            _ name: String, _ help: String,
            _ holds: @escaping @Sendable (PartitionSurvey.Row) -> Bool
        ) -> MetricFamily {
            MetricFamily(name, help, partitions: led) { .count(holds($0) ? 1 : 0) }
        }
        return [
            MetricFamily("kafka_brokers", .gauge, "Live brokers.", .count(brokers.count)),
            MetricFamily("kafka_broker_info", .gauge, "1 for each live broker.", brokers) {
                broker, writer in
                writer.label(
                    "address", broker.endpoints.first.map { "\($0.host):\($0.port)" } ?? "")
                writer.label("id", "\(broker.id)")
            } value: { _ in
                .count(1)
            },
            MetricFamily(
                "kafka_topic_partitions", .gauge, "Partitions of the topic.", by: "topic",
                survey.topics.map { ($0.name, .count($0.partitionCount)) }),
            number("current_offset", "The high watermark.") { Int($0.highWatermark.rawValue) },
            number("oldest_offset", "The log start offset.") {
                Int($0.extent.startOffset.rawValue)
            },
            number("leader", "The id of the leader.") { Int($0.image.leader.rawValue) },
            number("replicas", "Replicas.") { $0.image.replicas.count },
            number("in_sync_replica", "Replicas in sync.") { $0.image.isr.count },
            flag(
                "kafka_topic_partition_leader_is_preferred",
                "1 if the preferred replica is the leader."
            ) {
                $0.image.replicas.first == $0.image.leader
            },
            flag(
                "kafka_topic_partition_under_replicated_partition", "1 if a replica is out of sync."
            ) { $0.image.isr.count < $0.image.replicas.count },
            MetricFamily("kafka_cluster_partition_replicascount", "Replicas.", partitions: led) {
                .count($0.image.replicas.count)
            },
            flag(
                "kafka_cluster_partition_atminisr",
                "1 if the ISR is exactly at min.insync.replicas."
            ) {
                $0.spareInSync == 0
            },
            flag(
                "kafka_cluster_partition_underminisr", "1 if the ISR is below min.insync.replicas."
            ) {
                $0.spareInSync < 0
            },
        ]
    }
}
