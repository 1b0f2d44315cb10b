internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// A share partition in which its group has started.
private struct ShareProgress: Sendable {
    let group: ExactString
    let partition: TopicPartition
    let start: Int64
    /// nil if it is not known.
    let finished: Int64?
    let lag: Int64?
}

extension ScrapeSource {
    /// How far the share groups have come, in the share partitions whose state this broker stores.
    func shareGroupFamilies(
        _ overviews: [ShareShard.Overview], _ partitions: PartitionSurvey, _ image: MetadataImage
    ) -> [MetricFamily] {
        var rows: [ShareProgress] = []
        for (key, state) in overviews.flatMap(\.states) where state.startOffset >= .zero {
            guard let topic = image.topic(key.topic) else { continue }
            let partition = TopicPartition(topic: topic.name, partition: key.partition)
            rows.append(
                ShareProgress(
                    group: key.group, partition: partition, start: state.startOffset.rawValue,
                    finished: state.deliveryCompleteCount < 0
                        ? nil : Int64(state.deliveryCompleteCount),
                    lag: partitions.highWatermark(partition).flatMap {
                        state.lag(behind: $0, skipping: partitions.gaps(of: partition).ranges)
                    }))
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
            family("lag", "Records below the high watermark that the group has not finished.") {
                $0.lag
            },
            family("start_offset", "The offset of the group's first unfinished record.") {
                $0.start
            },
            family("finished_records", "Finished records after the start offset.") { $0.finished },
        ]
    }
}
