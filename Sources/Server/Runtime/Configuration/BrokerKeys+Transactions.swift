/// Settings of transactions and of the topic that holds their state.
extension ConfigurationKey {
    static let transactionKeys: [ConfigurationKey] = [
        .init(
            "transaction.max.timeout.ms", .int, default: "900000", limit: .atLeast(1), .high,
            """
            The longest time, in milliseconds, that a producer may ask for its transactions. An open \
            transaction holds up consumers of committed records.
            """),
        .init(
            "transaction.abort.timed.out.transaction.cleanup.interval.ms", .int, default: "10000",
            limit: .atLeast(1), .low,
            "Milliseconds between two searches for transactions that take too long; they are aborted."
        ),
        .init(
            "transactional.id.expiration.ms", .int, default: "604800000", limit: .atLeast(1), .high,
            """
            Milliseconds after which a transactional id that nobody uses is forgotten. A producer that \
            comes back later has to begin anew.
            """),
        .init(
            "transaction.remove.expired.transaction.cleanup.interval.ms", .int,
            default: "3600000", limit: .atLeast(1), .low,
            "Milliseconds between two searches for transactional ids to forget."),
        .init(
            "transaction.partition.verification.enable", .boolean, default: "true", .low,
            update: .clusterWide,
            """
            Whether the leader of a partition asks the coordinator, before it takes the first records of \
            a transaction, if that is open. Without it, records that were delayed until their transaction \
            had ended may hold up consumers for ever.
            """),
        .init(
            "transaction.state.log.num.partitions", .int, default: "50",
            limit: .between(1, 10_000), .high,
            """
            Partitions of the topic that holds the state of transactions, made on first use. Must not \
            change once it exists: a transactional id would be looked for elsewhere.
            """),
        .init(
            "transaction.state.log.replication.factor", .short, default: "3",
            limit: .between(1, 32767), .high,
            """
            Replicas of that topic's partitions; as many as there are brokers where those are fewer. It gets \
            more when there are enough.
            """),
        .init(
            "transaction.state.log.min.isr", .int, default: "2", limit: .atLeast(1), .high,
            """
            `min.insync.replicas` of that topic when it is made; no more count than a partition has \
            replicas.
            """),
        .init(
            "transaction.state.log.segment.bytes", .int, default: "104857600",
            limit: .atLeast(1_048_576), .high,
            "The size at which a partition of that topic goes on in a new file."),
        .init(
            "transaction.state.log.load.buffer.size", .int, default: "5242880", limit: .atLeast(1),
            .high, "Bytes read at once while the state of transactions is loaded."),
    ]
}
