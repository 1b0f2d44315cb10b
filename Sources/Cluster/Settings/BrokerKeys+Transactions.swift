internal import ApusPrimitives

/// Settings of transactions and of the topic that holds their state.
extension ConfigurationKey {
    static let transactionKeys: [ConfigurationKey] = [
        .init(
            "transaction.max.timeout.ms", .int, default: "900000", limit: .atLeast(1), .high,
            """
            The maximum transaction timeout in milliseconds that a producer may request. An open \
            transaction blocks read_committed consumers.
            """),
        .init(
            "transaction.abort.timed.out.transaction.cleanup.interval.ms", .int, default: "10000",
            limit: .atLeast(1), .low,
            "Milliseconds between checks for timed-out transactions, which are aborted."
        ),
        .init(
            "transactional.id.expiration.ms", .int, default: "604800000", limit: .atLeast(1), .high,
            """
            Milliseconds after which an unused transactional id expires. A producer that returns \
            later must initialise again.
            """),
        .init(
            "transaction.remove.expired.transaction.cleanup.interval.ms", .int,
            default: "3600000", limit: .atLeast(1), .low,
            "Milliseconds between checks for expired transactional ids."),
        .init(
            "transaction.partition.verification.enable", .boolean, default: "true", .low,
            update: .clusterWide,
            """
            Whether a partition's leader verifies with the coordinator that a transaction is open \
            before accepting its first records. Without this, records that arrive after their \
            transaction has ended can block consumers forever.
            """),
        .init(
            "transaction.state.log.num.partitions", .int, default: "50",
            limit: .between(1, 10_000), .high,
            """
            The number of partitions of the transaction topic, which is created on first use. Must \
            not change afterwards, because it maps transactional ids to partitions.
            """),
        .init(
            "transaction.state.log.replication.factor", .short, default: "3",
            limit: .between(1, 32767), .high,
            """
            The replication factor of the transaction topic. With fewer brokers it starts lower, \
            and grows once there are enough.
            """),
        .init(
            "transaction.state.log.min.isr", .int, default: "2", limit: .atLeast(1), .high,
            """
            `min.insync.replicas` of the transaction topic when it is created; capped at a \
            partition's number of replicas.
            """),
        .init(
            "transaction.state.log.segment.bytes", .int, default: "104857600",
            limit: .atLeast(1_048_576), .high,
            "The segment size of the transaction topic."),
        .init(
            "transaction.state.log.load.buffer.size", .int, default: "5242880", limit: .atLeast(1),
            .high, "The read size in bytes when loading transaction state."),
    ]
}
