internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication

/// A share partition in which its group has started.
private struct ShareProgress: Sendable {
    let group: ExactString
    let partition: TopicPartition
    let start: Int64
    /// nil if it is not known.
    let finished: Int64?
    let lag: Int64?
    let held: HeldRecords?
}

extension ScrapeSource {
    /// How far the share groups have come, in the share partitions whose state this broker stores.
    func shareGroupFamilies(
        _ overviews: [ShareShard.Overview], _ partitions: PartitionSurvey, _ image: MetadataImage
    ) -> [MetricFamily] {
        var rows: [ShareProgress] = []
        let now = storage.world.clock.wall()
        for (key, stored) in overviews.flatMap(\.states) where stored.startOffset >= .zero {
            let state = stored.summary(at: now)
            guard let topic = image.topic(key.topic) else { continue }
            let partition = TopicPartition(topic: topic.name, partition: key.partition)
            rows.append(
                ShareProgress(
                    group: key.group, partition: partition, start: state.startOffset.rawValue,
                    finished: state.deliveryCompleteCount < 0
                        ? nil : state.held?.settledCount ?? Int64(state.deliveryCompleteCount),
                    lag: partitions.highWatermark(partition).flatMap {
                        state.lag(behind: $0, skipping: partitions.gaps(of: partition).ranges)
                    }, held: state.held))
        }
        rows.sort { ($0.group, $0.partition) < ($1.group, $1.partition) }
        func family(
            _ name: String, _ help: String, _ value: @escaping @Sendable (ShareProgress) -> Int64?
        ) -> MetricFamily {
            MetricFamily("kafka_sharegroup_\(name)", .gauge, help, rows) { row, writer in
                writer.label("sharegroup", row.group.text)
                writer.label("topic", row.partition.topic)
                writer.label("partition", String(row.partition.partition.rawValue))
            } value: { row in
                value(row).map { .count($0) }
            }
        }
        return [
            family(
                "lag",
                "Records below the high watermark that are not finished, kept or waiting for a due time."
            ) {
                $0.lag
            },
            family("start_offset", "The offset of the group's first unfinished record.") {
                $0.start
            },
            family(
                "finished_records",
                "Records from the start offset on that are finished, kept or not due."
            ) { $0.finished },
            family("waiting_records", "Records that wait for a due time or a retry.") {
                $0.held?.waitingCount ?? 0
            },
            family("kept_records", "Records that have reached the delivery limit and are kept.") {
                $0.held?.keptCount ?? 0
            },
        ]
    }
}
