internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// Settings of share groups (KIP-932) and of the topic that holds their state.
extension ConfigurationKey {
    static let shareGroupKeys: [ConfigurationKey] = [
        .init(
            "group.share.session.timeout.ms", .int, default: "45000", limit: .atLeast(1), .medium,
            "Milliseconds without a heartbeat after which a member of a share group is removed."),
        .init(
            "group.share.min.session.timeout.ms", .int, default: "45000", limit: .atLeast(1),
            .medium, "The minimum for a group's share.session.timeout.ms."),
        .init(
            "group.share.max.session.timeout.ms", .int, default: "60000", limit: .atLeast(1),
            .medium, "The maximum for a group's share.session.timeout.ms."),
        .init(
            "group.share.heartbeat.interval.ms", .int, default: "5000", limit: .atLeast(1), .medium,
            "The heartbeat interval in milliseconds that members of share groups are given."),
        .init(
            "group.share.min.heartbeat.interval.ms", .int, default: "5000", limit: .atLeast(1),
            .medium, "The minimum for a group's share.heartbeat.interval.ms."),
        .init(
            "group.share.max.heartbeat.interval.ms", .int, default: "15000", limit: .atLeast(1),
            .medium, "The maximum for a group's share.heartbeat.interval.ms."),
        .init(
            "group.share.assignment.interval.ms", .int, default: "1000", limit: .atLeast(0),
            .medium, update: .clusterWide, effect: .onlyFromFile,
            "The minimum time in milliseconds between assignments of a share group."),
        .init(
            "group.share.min.assignment.interval.ms", .int, default: "0", limit: .atLeast(0),
            .medium, "The minimum for a group's share.assignment.interval.ms."),
        .init(
            "group.share.max.assignment.interval.ms", .int, default: "15000", limit: .atLeast(0),
            .medium, "The maximum for a group's share.assignment.interval.ms."),
        .init(
            "group.share.record.lock.duration.ms", .int, default: "30000",
            limit: .between(1000, 3_600_000), .medium,
            "Milliseconds that a member may hold a record before it is delivered again."),
        .init(
            "group.share.min.record.lock.duration.ms", .int, default: "15000",
            limit: .between(1000, 30_000), .medium,
            "The minimum for a group's share.record.lock.duration.ms."),
        .init(
            "group.share.max.record.lock.duration.ms", .int, default: "60000",
            limit: .between(30_000, 3_600_000), .medium,
            "The maximum for a group's share.record.lock.duration.ms."),
        .init(
            "group.share.delivery.count.limit", .int, default: "5", limit: .between(2, 10), .medium,
            "The number of deliveries after which a record that nobody accepts has failed."),
        .init(
            "group.share.min.delivery.count.limit", .int, default: "2", limit: .between(2, 5),
            .medium, "The minimum for a group's share.delivery.count.limit."),
        .init(
            "group.share.max.delivery.count.limit", .int, default: "10", limit: .between(5, 25),
            .medium, "The maximum for a group's share.delivery.count.limit."),
        .init(
            "group.share.partition.max.record.locks", .int, default: "2000",
            limit: .between(100, 10_000), .medium,
            """
            The number of records that a share group may have in flight in one partition, counted \
            from the oldest unfinished one.
            """),
        .init(
            "group.share.min.partition.max.record.locks", .int, default: "100",
            limit: .between(100, 2000), .medium,
            "The minimum for a group's share.partition.max.record.locks."),
        .init(
            "group.share.max.partition.max.record.locks", .int, default: "4000",
            limit: .between(2000, 10_000), .medium,
            "The maximum for a group's share.partition.max.record.locks."),
        .init(
            "group.share.retry.backoff.ms", .int, default: "500", limit: .between(0, 86_400_000),
            .medium,
            """
            Milliseconds that a record waits after its first release or expired lock; 0 for no \
            waits. Apus only.
            """),
        .init(
            "group.share.retry.backoff.multiplier", .int, default: "3", limit: .between(1, 100),
            .medium, "The factor by which a record's wait grows with each delivery. Apus only."),
        .init(
            "group.share.retry.backoff.max.ms", .int, default: "60000",
            limit: .between(0, 86_400_000), .medium,
            "The longest wait in milliseconds between two deliveries of a record. Apus only."),
        .init(
            "group.share.keep.failed.records", .boolean, default: "true", .medium,
            """
            Whether a group without a dead-letter topic keeps a record that reaches the delivery \
            limit. Apus only; Kafka drops it.
            """),
        .init(
            "group.share.max.size", .int, default: "200", limit: .between(1, 1000), .medium,
            "The maximum number of members in a share group."),
        .init(
            "group.share.max.share.sessions", .int, default: "2000", limit: .atLeast(1), .medium,
            "The maximum number of share sessions on one broker."),
        .init(
            "group.share.assignors", .list, default: "simple",
            limit: .elements([
                "simple", "org.apache.kafka.coordinator.group.assignor.SimpleAssignor",
            ]), .medium, "The assignor of share groups. There is only one."),
        .init(
            "errors.deadletterqueue.topic.name.prefix", .string, default: "dlq.", .medium,
            "What the name of every dead-letter topic must begin with; may be empty."),
        .init(
            "errors.deadletterqueue.auto.create.topics.enable", .boolean, default: "false", .medium,
            "Whether a share group's dead-letter topic is created on first use."),
    ]

    static let shareCoordinatorKeys: [ConfigurationKey] = [
        .init(
            "share.coordinator.state.topic.num.partitions", .int, default: "50",
            limit: .between(1, 10_000), .high,
            """
            The number of partitions of the share state topic, which is created on first use. Must \
            not change afterwards, because it maps share partitions to coordinators.
            """),
        .init(
            "share.coordinator.state.topic.replication.factor", .short, default: "3",
            limit: .between(1, 32767), .high,
            """
            The replication factor of the share state topic. With fewer brokers it starts lower, \
            and grows once there are enough.
            """),
        .init(
            "share.coordinator.state.topic.min.isr", .short, default: "2", limit: .atLeast(1),
            .high,
            """
            `min.insync.replicas` of the share state topic when it is created; capped at a \
            partition's number of replicas.
            """),
        .init(
            "share.coordinator.state.topic.segment.bytes", .int, default: "104857600",
            limit: .atLeast(1), .high,
            "The segment size of the share state topic. Values below 1 MiB count as 1 MiB."),
        .init(
            "share.coordinator.state.topic.compression.codec", .int, default: "0",
            limit: .between(0, 4), .high,
            "The compression of the share state topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."),
        .init(
            "share.coordinator.load.buffer.size", .int, default: "5242880", limit: .atLeast(1),
            .high, "The read size in bytes when loading the state of share partitions."),
        .init(
            "share.coordinator.write.timeout.ms", .int, default: "5000", limit: .atLeast(1), .high,
            "Milliseconds that the share coordinator waits for the replicas to have a write."),
        .init(
            "share.coordinator.snapshot.update.records.per.snapshot", .int, default: "500",
            limit: .between(0, 500), .medium,
            "The number of updates after which a share partition's whole state is written again."),
        .init(
            "share.coordinator.state.topic.prune.interval.ms", .int, default: "300000",
            limit: .atLeast(1), .low,
            "Milliseconds between deletions of superseded records from the share state topic."),
        .init(
            "share.coordinator.cold.partition.snapshot.interval.ms", .int, default: "300000",
            limit: .atLeast(1), .low,
            """
            The age in milliseconds at which a share partition's snapshot is written again, so \
            that the records after it can be deleted.
            """),
    ]
}

extension ShareGroupSettings {
    init(_ values: ConfigurationValues) {
        self.init()
        sessionTimeout = values.int32("group.share.session.timeout.ms")
        heartbeatInterval = values.int32("group.share.heartbeat.interval.ms")
        assignmentInterval = values.int32("group.share.assignment.interval.ms")
        maximumSize = values.int32("group.share.max.size")
        maximumSessions = values.int32("group.share.max.share.sessions")
        lockDuration = values.int32("group.share.record.lock.duration.ms")
        deliveryLimit = Int16(clamping: values.int("group.share.delivery.count.limit"))
        maximumLocks = values.int32("group.share.partition.max.record.locks")
        firstBackoff = values.int32("group.share.retry.backoff.ms")
        backoffMultiplier = values.int32("group.share.retry.backoff.multiplier")
        longestBackoff = values.int32("group.share.retry.backoff.max.ms")
        keepsFailedRecords = values.bool("group.share.keep.failed.records")
        deadLetterPrefix = values.string("errors.deadletterqueue.topic.name.prefix")
        createsDeadLetterTopics = values.bool("errors.deadletterqueue.auto.create.topics.enable")
    }
}

extension ShareCoordinatorSettings {
    init(_ values: ConfigurationValues) {
        self.init()
        updatesPerSnapshot = values.int("share.coordinator.snapshot.update.records.per.snapshot")
        pruneInterval = values.int64("share.coordinator.state.topic.prune.interval.ms")
        coldSnapshotAge = values.int64("share.coordinator.cold.partition.snapshot.interval.ms")
    }
}

extension CoordinatorTopic {
    static func ofShareStates(_ values: ConfigurationValues) -> CoordinatorTopic {
        let codec = values.int("share.coordinator.state.topic.compression.codec")
        var topic = CoordinatorTopic(
            name: shareStates,
            partitions: values.int32("share.coordinator.state.topic.num.partitions"),
            replicationFactor: Int16(
                clamping: values.int("share.coordinator.state.topic.replication.factor")),
            segmentBytes: max(values.int("share.coordinator.state.topic.segment.bytes"), 1 << 20),
            compression: Compression(rawValue: Int8(clamping: codec)) ?? .none,
            loadBytes: values.int("share.coordinator.load.buffer.size"),
            minInSyncReplicas: values.int("share.coordinator.state.topic.min.isr"))
        topic.commitMilliseconds = values.int64("share.coordinator.write.timeout.ms")
        return topic
    }
}

extension ConfigurationLoader {
    /// Warns of defaults outside their bounds, and of a session shorter than a heartbeat.
    mutating func checkGroupDefaults(of kind: String) {
        guard setNames.contains(where: { $0.hasPrefix("group.\(kind).") }) else { return }
        for setting in GroupConfiguration.boundedSettings where setting.hasPrefix(kind) {
            let name = "group.\(setting)"
            if let problem = GroupConfiguration.problem(
                with: values.int64(name), of: setting, bounds: values)
            {
                warn(name, "group.\(problem)")
            }
        }
        let (session, heartbeat) = (
            "group.\(kind).session.timeout.ms", "group.\(kind).heartbeat.interval.ms"
        )
        if let problem = GroupConfiguration.problem(with: heartbeat, in: session, values) {
            warn(heartbeat, problem)
        }
    }
}
