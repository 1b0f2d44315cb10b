internal import ApusMetadata

/// The settings of a single group of the new consumer protocol (KIP-848): its own, else the
/// broker's. What they become at work is Coordination's `ConsumerGroupSettings`.
package enum GroupConfiguration {
    package static let session = ConsumerGroupSettings.OwnSetting.sessionTimeout.rawValue
    package static let heartbeat = ConsumerGroupSettings.OwnSetting.heartbeatInterval.rawValue
    package static let assignment = ConsumerGroupSettings.OwnSetting.assignmentInterval.rawValue

    /// The broker settings between which a group's setting must lie.
    package static let bounds: KeyValuePairs<String, (least: String, most: String)> = [
        session: (
            "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"
        ),
        heartbeat: (
            "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"
        ),
        assignment: (
            "group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"
        ),
    ]
}

extension ConfigurationKey {
    /// Every setting of a single group, sorted by name.
    package static let ownGroupKeys: [ConfigurationKey] = [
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
}
