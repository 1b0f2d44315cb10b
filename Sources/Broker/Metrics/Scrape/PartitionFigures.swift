internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
package import ApusReplication

/// A broker's partitions as plain values, for the program that embeds it. Blocks.
package struct PartitionFigures: Sendable {
    package struct Replica: Sendable {
        package let topic: String
        package let partition: Int
        package let start: Int64
        /// The high watermark.
        package let end: Int64
        package let bytes: Int
        package let inSync: Int
    }

    package let replicas: [Replica]
    package let counts: [(name: String, count: Int)]

    package init(_ view: ClusterView, node: BrokerID) {
        let survey = PartitionSurvey(view, node: node)
        replicas = survey.rows.map { row in
            Replica(
                topic: row.topic, partition: Int(row.index), start: row.extent.startOffset.rawValue,
                end: row.highWatermark.rawValue, bytes: row.extent.sizeInBytes,
                inSync: row.image.isr.count)
        }
        counts = [
            ("led-partitions", survey.leaderCount),
            ("under-replicated-partitions", survey.underReplicated),
            ("under-min-isr-partitions", survey.underMinimum),
            ("offline-partitions", survey.leaderless), ("offline-replicas", survey.offlineReplicas),
        ]
    }
}
