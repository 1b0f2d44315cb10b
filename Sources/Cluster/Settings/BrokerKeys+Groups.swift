internal import ApusPrimitives

/// Settings of consumer groups and of the topic that holds their offsets.
extension ConfigurationKey {
    static let groupKeys: [ConfigurationKey] = [
        .init(
            "group.initial.rebalance.delay.ms", .int, default: "3000", limit: .atLeast(0), .medium,
            """
            Milliseconds that an empty group waits for more members before its first rebalance; \
            extended while members keep joining. With 0 a single consumer starts at once. brokerd \
            uses 0 when started without a properties file.
            """),
        .init(
            "group.min.session.timeout.ms", .int, default: "6000", limit: .atLeast(1), .medium,
            "The shortest session timeout, in milliseconds, that a member may ask for."),
        .init(
            "group.max.session.timeout.ms", .int, default: "1800000", limit: .atLeast(1), .medium,
            "The longest session timeout, in milliseconds, that a member may ask for."),
        .init(
            "group.max.size", .int, default: "2147483647", limit: .atLeast(1), .medium,
            "The maximum number of members in a group."),
    ]

    static let offsetsKeys: [ConfigurationKey] = [
        .init(
            "offset.metadata.max.bytes", .int, default: "4096", limit: .atLeast(0), .high,
            "The maximum size in bytes of the metadata committed with an offset."),
        .init(
            "offsets.retention.minutes", .int, default: nil, limit: .atLeast(1), .high,
            """
            Minutes that committed offsets are kept after a group becomes empty. For standalone \
            consumers, and for topics that the group no longer subscribes to, the time counts from \
            the last commit. If it is not set, offsets stay until their group or topic is deleted, \
            or until the groups' memory runs short. Kafka's default is 10080.
            """),
        .init(
            "offsets.retention.check.interval.ms", .long, default: "600000", limit: .atLeast(1),
            .high, "Milliseconds between checks for expired offsets."),
        .init(
            "offsets.topic.num.partitions", .int, default: "50", limit: .between(1, 10_000), .high,
            """
            The number of partitions of the offsets topic, which is created on first use. Must not \
            change afterwards, because it maps groups to partitions.
            """),
        .init(
            "offsets.topic.replication.factor", .short, default: "3", limit: .between(1, 32767),
            .high,
            """
            The replication factor of the offsets topic. With fewer brokers it starts lower, and \
            grows as brokers are added.
            """),
        .init(
            "offsets.topic.segment.bytes", .int, default: "104857600", limit: .atLeast(1_048_576),
            .high,
            "The segment size of the offsets topic."),
        .init(
            "offsets.topic.compression.codec", .int, default: "0", limit: .between(0, 4), .high,
            "The compression of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."
        ),
        .init(
            "offsets.load.buffer.size", .int, default: "5242880", limit: .atLeast(1), .high,
            "The read size in bytes when loading groups and offsets."),
    ]
}
