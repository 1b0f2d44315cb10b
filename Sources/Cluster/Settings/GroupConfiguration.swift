internal import ApusMetadata
internal import ApusPrimitives

/// The settings of a single group: its own, else the broker's. The coordinators work with them as
/// `ConsumerGroupSettings`, `ShareGroupSettings` and `StreamsGroupSettings`.
package enum GroupConfiguration {
    package static let session = ConsumerGroupSettings.OwnSetting.sessionTimeout.rawValue
    package static let heartbeat = ConsumerGroupSettings.OwnSetting.heartbeatInterval.rawValue
    package static let assignment = ConsumerGroupSettings.OwnSetting.assignmentInterval.rawValue

    static let maximumStandbys = "group.streams.max.standby.replicas"

    /// The settings of share groups and streams groups for which the broker has a default and bounds.
    static let boundedSettings =
        [
            ShareGroupSettings.OwnSetting.sessionTimeout, .heartbeatInterval, .assignmentInterval,
            .lockDuration, .deliveryLimit, .maximumLocks,
        ].map(\.rawValue)
        + [
            StreamsGroupSettings.OwnSetting.sessionTimeout, .heartbeatInterval, .assignmentInterval,
            .standbys,
        ].map(\.rawValue)

    /// Checks the setting `KIND.NAME` against the broker's `group.KIND.min.NAME` and
    /// `group.KIND.max.NAME`.
    static func problem(with value: Int64, of name: String, bounds: ConfigurationValues) -> String?
    {
        let kind = name.prefix { $0 != "." }
        let rest = name.dropFirst(kind.count)
        // Kafka gives the standbys no minimum, and their maximum a name out of line.
        let isStandbys = name == StreamsGroupSettings.OwnSetting.standbys.rawValue
        let least = "group.\(kind).min\(rest)"
        let most = isStandbys ? maximumStandbys : "group.\(kind).max\(rest)"
        if !isStandbys, value < bounds.int64(least) {
            return "\(name)=\(value) is less than \(least)=\(bounds.int64(least))"
        }
        if value > bounds.int64(most) {
            return "\(name)=\(value) is more than \(most)=\(bounds.int64(most))"
        }
        return nil
    }

    /// Checks that the heartbeat interval is shorter than the session timeout.
    static func problem(
        with heartbeat: String, in session: String, _ values: ConfigurationValues
    ) -> String? {
        if values.int64(heartbeat) < values.int64(session) { return nil }
        return "\(heartbeat)=\(values.int64(heartbeat)) is not less than"
            + " \(session)=\(values.int64(session))"
    }
}

extension ConfigurationKey {
    /// Every setting of a single group, sorted by name.
    package static let ownGroupKeys =
        (ownConsumerKeys + ownShareKeys + ownStreamsKeys + groupKeysOfKafka44)
        .sorted { $0.name < $1.name }

    private static let ownConsumerKeys: [ConfigurationKey] = [
        inheriting(
            GroupConfiguration.assignment, from: "group.consumer.assignment.interval.ms",
            """
            The minimum time in milliseconds between assignments. Must be between \
            group.consumer.min.assignment.interval.ms and group.consumer.max.assignment.interval.ms.
            """),
        inheriting(
            GroupConfiguration.heartbeat, from: "group.consumer.heartbeat.interval.ms",
            """
            Milliseconds between a member's heartbeats, from its next one on. Must be between \
            group.consumer.min.heartbeat.interval.ms and group.consumer.max.heartbeat.interval.ms.
            """),
        inheriting(
            GroupConfiguration.session, from: "group.consumer.session.timeout.ms",
            """
            Milliseconds without a heartbeat after which a member is removed, from its next \
            heartbeat on. Must be between group.consumer.min.session.timeout.ms and \
            group.consumer.max.session.timeout.ms, and greater than the heartbeat interval.
            """),
    ]

    private static let ownShareKeys: [ConfigurationKey] = [
        share(
            .copiesDeadLetters, .boolean, default: "false",
            "Whether a dead letter has the key, the value and the headers of its record."),
        share(
            .deadLetterTopic, .string, default: "",
            """
            The topic that gets a dead letter for each record that is rejected or reaches the \
            delivery limit; empty for none. Must begin with errors.deadletterqueue.topic.name.prefix.
            """),
        bounded(.assignmentInterval, "The minimum time in milliseconds between assignments."),
        share(
            .offsetReset, .string, default: "earliest", limit: .offsetReset,
            """
            Where the group starts in a partition that it has not read yet. by_duration:PT1H starts \
            with the records of the last hour. Kafka's default is latest.
            """),
        bounded(
            .deliveryLimit, limit: .between(2, 25),
            "The number of deliveries after which a record has failed."),
        bounded(.heartbeatInterval, "Milliseconds between a member's heartbeats."),
        share(
            .isolationLevel, .string, default: "read_committed",
            limit: .oneOf(["read_committed", "read_uncommitted"]),
            """
            With read_committed, records of open and aborted transactions are not delivered. \
            Kafka's default is read_uncommitted.
            """),
        bounded(.maximumLocks, "The number of records in flight in one partition."),
        bounded(.lockDuration, "Milliseconds that a member may hold a record."),
        share(
            .allowsRenewal, .boolean, default: "true",
            "Whether members may renew the lock of a record."),
        bounded(
            .sessionTimeout, "Milliseconds without a heartbeat after which a member is removed."),
        unbounded(
            .firstBackoff,
            "Milliseconds that a record waits after its first release or expired lock; 0 for no waits."
        ),
        unbounded(
            .backoffMultiplier, "The factor by which a record's wait grows with each delivery."),
        unbounded(
            .longestBackoff, "The longest wait in milliseconds between two deliveries of a record."),
        unbounded(
            .keepsFailedRecords,
            "Whether a record that reaches the delivery limit is kept if there is no dead-letter topic."
        ),
    ]

    private static func unbounded(
        _ setting: ShareGroupSettings.OwnSetting, _ documentation: String
    ) -> ConfigurationKey {
        inheriting(
            setting.rawValue, from: "group.\(setting.rawValue)", "\(documentation) \(apusMark).")
    }

    private static func share(
        _ setting: ShareGroupSettings.OwnSetting, _ kind: Kind, default text: String,
        limit: Limit = .any, _ documentation: String
    ) -> ConfigurationKey {
        ConfigurationKey(
            setting.rawValue, kind, default: text, limit: limit, .medium, update: .clusterWide,
            documentation)
    }

    private static func bounded(
        _ setting: ShareGroupSettings.OwnSetting, limit: Limit? = nil, _ documentation: String
    ) -> ConfigurationKey {
        let name = setting.rawValue.dropFirst("share.".count)
        return inheriting(
            setting.rawValue, from: "group.share.\(name)", limit: limit,
            "\(documentation) Must be between group.share.min.\(name) and group.share.max.\(name).")
    }
}
