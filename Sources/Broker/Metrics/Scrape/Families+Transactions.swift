internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import Synchronization

extension ScrapeSource {
    /// Producers and their transactions in this broker's partitions.
    func producerFamilies(_ survey: PartitionSurvey, _ settings: TransactionSettings)
        -> [MetricFamily]
    {
        let led = survey.rows.filter { $0.image.leader == node }
        // By then its coordinator should have aborted it.
        let limit =
            storage.world.clock.wall().rawValue - Int64(settings.maximumTimeout) - 2
            * settings.timeoutInterval
        return [
            MetricFamily(
                "kafka_cluster_partition_laststableoffsetlag",
                "Offsets between the last stable offset and the high watermark.",
                partitions: led
            ) { row in
                let stable = row.producers?.lastStableOffset ?? row.highWatermark
                return .count(max(Int(row.highWatermark.distance(from: stable)), 0))
            },
            MetricFamily(
                "kafka_server_replicamanager_partitionswithlatetransactionscount", .gauge,
                "Partitions with a transaction that has been open longer than the maximum timeout.",
                .count(led.count { ($0.producers?.silentSince?.rawValue ?? .max) < limit })),
            MetricFamily(
                "kafka_server_replicamanager_produceridcount", .gauge,
                "Producers that the replicas of this broker remember.",
                .count(survey.rows.compactMap(\.producers?.count).reduce(0, +))),
        ]
    }

    /// Transactions that this broker coordinates.
    func transactionFamilies(_ overviews: [TransactionOverview]) -> [MetricFamily] {
        var counts: [ExactString: Int] = [:]
        for overview in overviews { counts.merge(overview.counts) { $0 + $1 } }

        let manager = "kafka_coordinator_transaction_transactionmarkerchannelmanager"
        return [
            MetricFamily(
                "kafka_coordinator_transaction_transactional_ids", .gauge,
                "Transactional ids, by the state of their transaction.", by: "state",
                TransactionalProducer.statusNames.map { ($0, .count(counts[$0] ?? 0)) }),
            MetricFamily(
                "\(manager)_unknowndestinationqueuesize", .gauge,
                "Transactions with markers that cannot currently be delivered.",
                .count(coordinators.markers.restingCount.load(ordering: .relaxed))),
        ]
    }
}
