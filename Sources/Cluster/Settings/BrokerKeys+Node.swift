internal import ApusPrimitives

/// Settings of the node, its directories, the quorum, and what applies to topics as a whole.
extension ConfigurationKey {
    static let nodeKeys: [ConfigurationKey] = [
        .init(
            "node.id", .int, default: "1", limit: .atLeast(0), .high,
            "This node's id, which must be unique in the cluster."),
        .init(
            "broker.id", .int, default: nil, limit: .atLeast(0), .high,
            "Kafka's older name for node.id. If both are set, it must be equal or -1."),
        .init(
            "process.roles", .list, default: "broker,controller",
            limit: .elements(["broker", "controller"]), .high,
            """
            The roles of this process: a broker serves clients, and a controller votes in the \
            metadata quorum. With both roles and no other voters, the process is a whole cluster.
            """),
        .init(
            "broker.rack", .string, default: nil, .medium,
            "The node's rack, as any text. Clients use it to fetch from a nearby replica."),
        .init(
            "log.dirs", .list, default: nil, .high,
            """
            The directories that hold partitions, separated by commas. Empty ones are formatted \
            automatically. If not set, log.dir is used.
            """),
        .init(
            "log.dir", .list, default: "./apus-data", .high,
            "The directories that hold partitions, if log.dirs is not set."),
        .init(
            "cordoned.log.dirs", .list, default: "", .medium, update: .clusterWide,
            """
            Entries of log.dirs that get no new partitions; * for all. Their existing partitions \
            are still served. A broker whose directories are all cordoned gets no new replicas. \
            If this is set in the broker's file, the controller learns of it only from \
            metadata.version 4.3-IV0 on, and never on a single node.
            """),
        .init(
            "metadata.log.dir", .string, default: nil, .high,
            """
            The directory of the metadata log: by default the first of log.dirs. It gets \
            partitions only if it is one of log.dirs. The node does not start if the log is in a \
            different one.
            """
        ),
        .init(
            "num.recovery.threads.per.data.dir", .int, default: "2", limit: .atLeast(1), .high,
            update: .clusterWide,
            effect: .none("recovery uses all processors"),
            "The number of logs per directory that are recovered in parallel after a crash."),
        .init(
            "background.threads", .int, default: "10", limit: .between(1, 1024), .high,
            update: .clusterWide,
            effect: .none("each kind of work has its own threads"),
            "How many blocking jobs (flushing, deleting, recovering) may run at once."),
    ]

    static let topicManagementKeys: [ConfigurationKey] = [
        .init(
            "num.partitions", .int, default: "1", limit: .atLeast(1), .medium,
            "The default number of partitions of a new topic."),
        .init(
            "default.replication.factor", .int, default: "3", limit: .between(1, 32767), .medium,
            """
            The replicas of a topic that is created without a count. If this is not set, a smaller \
            cluster gives it one on each broker, and more as brokers join.
            """),
        .init(
            "auto.create.topics.enable", .boolean, default: "true", .high,
            "Whether a topic is created when a client first asks for it."),
        .init(
            "delete.topic.enable", .boolean, default: "true", .high,
            "Whether topics can be deleted."),
        .init(
            "max.request.partition.size.limit", .int, default: "2000", limit: .atLeast(1), .medium,
            "The maximum number of partitions in one DescribeTopicPartitions response."),
        .init(
            "fetch.max.bytes", .int, default: "57671680", limit: .atLeast(1024), .medium,
            """
            The maximum bytes of records in one Fetch response, whatever the client asks for. The \
            first batch is sent even if it is larger.
            """),
        .init(
            "max.incremental.fetch.session.cache.slots", .int, default: "1000", limit: .atLeast(0),
            .medium, "The maximum number of fetch sessions (KIP-227); 0 turns them off."),
        .init(
            "producer.id.expiration.ms", .int, default: "86400000", limit: .atLeast(1), .low,
            update: .clusterWide,
            """
            Milliseconds after an idempotent producer's last batch until its producer id expires.
            """),
        .init(
            "producer.id.expiration.check.interval.ms", .int, default: "600000", limit: .atLeast(1),
            .low, effect: .none("producer ids expire during retention checks"),
            "Milliseconds between checks for expired producer ids."),
    ]
}
