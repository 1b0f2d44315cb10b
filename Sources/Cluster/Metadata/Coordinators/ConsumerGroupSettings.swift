/// The node's settings for consumer groups. Times are in milliseconds.
package struct ConsumerGroupSettings: Equatable, Sendable {
    /// `group.consumer.session.timeout.ms`
    package var sessionTimeout: Int32 = 45_000
    /// `group.consumer.heartbeat.interval.ms`
    package var heartbeatInterval: Int32 = 5_000
    /// `group.consumer.assignment.interval.ms`: the least time from one target of a group to the
    /// next. 0: a target for every change.
    package var assignmentInterval: Int32 = 1_000
    /// `group.consumer.max.size`
    package var maximumSize: Int32 = .max
    /// `group.consumer.assignors`: never empty; the first is for groups that name none.
    package var assignors: [ServerAssignor] = [.uniform, .range]
    /// `group.consumer.migration.policy`
    package var migration = MigrationPolicy.bidirectional

    /// Between which protocols a group may move while it has members.
    package enum MigrationPolicy: String, CaseIterable, Sendable {
        case disabled
        /// From the consumer protocol to the classic one.
        case downgrade
        /// From the classic protocol to the consumer one.
        case upgrade
        case bidirectional

        package var allowsUpgrade: Bool { self == .upgrade || self == .bidirectional }
        package var allowsDowngrade: Bool { self == .downgrade || self == .bidirectional }
    }

    package init() {}

    /// After how long a member is to be heard of again. Where something is still to come for it, that
    /// is sooner than usual: clients go by what each answer says.
    package func nextHeartbeat(isSettled: Bool) -> Int32 {
        if isSettled || assignmentInterval == 0 { return heartbeatInterval }
        return min(heartbeatInterval, assignmentInterval)
    }
}

/// The assignors that the coordinator has. The same problem always gets the same answer, on every
/// machine.
///
/// Both assign every partition of each topic to exactly one of those that subscribe to it. Neither
/// looks at racks, as none of Kafka 4.0's does.
package enum ServerAssignor: String, CaseIterable, Sendable {
    /// As many partitions for one as for another, and as few moves as that allows.
    case uniform
    /// Each topic cut into as many runs as it has subscribers, so that topics with the same number
    /// of partitions are cut at the same places. Not sticky.
    case range
}
