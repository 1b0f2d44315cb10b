internal import ApusMetadata
internal import ApusPrimitives

/// Settings of groups of the new consumer protocol (KIP-848).
extension ConfigurationKey {
    static let consumerGroupKeys: [ConfigurationKey] = [
        .init(
            "group.consumer.session.timeout.ms", .int, default: "45000", limit: .atLeast(1),
            .medium,
            "Milliseconds without a heartbeat after which a member of a consumer protocol (KIP-848) group is removed."
        ),
        .init(
            "group.consumer.min.session.timeout.ms", .int, default: "45000", limit: .atLeast(1),
            .medium, "The minimum for group.consumer.session.timeout.ms."),
        .init(
            "group.consumer.max.session.timeout.ms", .int, default: "60000", limit: .atLeast(1),
            .medium, "The maximum for group.consumer.session.timeout.ms."),
        .init(
            "group.consumer.heartbeat.interval.ms", .int, default: "5000", limit: .atLeast(1),
            .medium,
            """
            The heartbeat interval in milliseconds that consumer protocol members are given. A \
            rebalance takes a few intervals.
            """),
        .init(
            "group.consumer.min.heartbeat.interval.ms", .int, default: "5000", limit: .atLeast(1),
            .medium, "The minimum for group.consumer.heartbeat.interval.ms."),
        .init(
            "group.consumer.max.heartbeat.interval.ms", .int, default: "15000",
            limit: .atLeast(1), .medium,
            "The maximum for group.consumer.heartbeat.interval.ms."),
        .init(
            "group.consumer.assignment.interval.ms", .int, default: "1000", limit: .atLeast(0),
            .medium, update: .clusterWide, effect: .onlyFromFile,
            """
            The minimum time in milliseconds between assignments of a consumer protocol group. \
            Members that join or leave meanwhile share the next one; 0 assigns on every change. A \
            member that is waiting for its assignment is told to heartbeat after this time, if \
            that is sooner.
            """),
        .init(
            "group.consumer.min.assignment.interval.ms", .int, default: "0", limit: .atLeast(0),
            .medium, "The minimum for group.consumer.assignment.interval.ms."),
        .init(
            "group.consumer.max.assignment.interval.ms", .int, default: "15000",
            limit: .atLeast(0), .medium,
            "The maximum for group.consumer.assignment.interval.ms."),
        .init(
            "group.consumer.max.size", .int, default: "2147483647", limit: .atLeast(1), .medium,
            "The maximum number of members in a consumer protocol group."),
        .init(
            "group.consumer.assignors", .list,
            default: ServerAssignor.allCases.map(\.rawValue).joined(separator: ","),
            limit: .elements(ServerAssignor.allCases.flatMap(\.names)), .medium,
            """
            The assignors that consumer protocol groups may choose from. The first is the default.
            """),
        .init(
            "group.consumer.migration.policy", .string, default: "bidirectional",
            limit: .oneOfAnyCase(ConsumerGroupSettings.MigrationPolicy.allCases.map(\.rawValue)),
            .medium,
            """
            Whether a non-empty group may convert from the classic to the consumer protocol \
            (upgrade), back (downgrade), both ways, or not at all.
            """),
    ]
}

extension ConsumerGroupSettings {
    init(_ values: ConfigurationValues) {
        self.init()
        sessionTimeout = values.int32("group.consumer.session.timeout.ms")
        heartbeatInterval = values.int32("group.consumer.heartbeat.interval.ms")
        assignmentInterval = values.int32("group.consumer.assignment.interval.ms")
        maximumSize = values.int32("group.consumer.max.size")
        let named = values.list("group.consumer.assignors").compactMap { name in
            ServerAssignor.allCases.first { $0.names.contains(name) }
        }
        if !named.isEmpty { assignors = named }
        let policy = values.string("group.consumer.migration.policy").lowercased()
        migration = MigrationPolicy(rawValue: policy) ?? migration
    }
}

extension ServerAssignor {
    /// What a setting may call it: its name, or that of Kafka's Java class.
    fileprivate var names: [String] {
        let name = rawValue.prefix(1).uppercased() + rawValue.dropFirst()
        return [rawValue, "org.apache.kafka.coordinator.group.assignor.\(name)Assignor"]
    }
}

extension ConfigurationLoader {
    /// Session, heartbeat and assignment lie between their bounds, and a session holds a heartbeat.
    mutating func checkConsumerGroups() {
        let (session, heartbeat) = (
            "group.consumer.session.timeout.ms", "group.consumer.heartbeat.interval.ms"
        )
        let assignment = "group.consumer.assignment.interval.ms"
        let ordered = [
            ("group.consumer.min.session.timeout.ms", session),
            (session, "group.consumer.max.session.timeout.ms"),
            ("group.consumer.min.heartbeat.interval.ms", heartbeat),
            (heartbeat, "group.consumer.max.heartbeat.interval.ms"),
            ("group.consumer.min.assignment.interval.ms", assignment),
            (assignment, "group.consumer.max.assignment.interval.ms"),
        ]
        for (small, large) in ordered where values.int64(small) > values.int64(large) {
            refuse(
                small, large,
                because: "\(small)=\(values.int64(small)) is more than"
                    + " \(large)=\(values.int64(large))")
        }
        if values.int64(heartbeat) >= values.int64(session) {
            refuse(
                heartbeat, session,
                because: "\(heartbeat)=\(values.int64(heartbeat)) is not less than"
                    + " \(session)=\(values.int64(session))")
        }
        if values.list("group.consumer.assignors").isEmpty {
            refuse("group.consumer.assignors", because: "group.consumer.assignors is empty")
        }
    }
}
