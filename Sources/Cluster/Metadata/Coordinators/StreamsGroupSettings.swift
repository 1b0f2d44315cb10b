/// The settings of streams groups (KIP-1071). Times are in milliseconds.
package struct StreamsGroupSettings: Equatable, Sendable {
    /// `group.streams.session.timeout.ms`
    package var sessionTimeout: Int32 = 45_000
    /// `group.streams.heartbeat.interval.ms`
    package var heartbeatInterval: Int32 = 5_000
    /// `group.streams.assignment.interval.ms`: the least time between two assignments of a group.
    package var assignmentInterval: Int32 = 1_000
    /// `group.streams.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    package var initialDelay: Int32 = 3_000
    /// `group.streams.num.standby.replicas`
    package var standbys: Int32 = 0
    /// `group.streams.max.size`
    package var maximumSize: Int32 = .max

    package init() {}

    /// Kafka's names of what can be set for a single group.
    package enum OwnSetting: String, CaseIterable, Sendable {
        case assignmentInterval = "streams.assignment.interval.ms"
        case heartbeatInterval = "streams.heartbeat.interval.ms"
        case initialDelay = "streams.initial.rebalance.delay.ms"
        case standbys = "streams.num.standby.replicas"
        case sessionTimeout = "streams.session.timeout.ms"
    }

    /// The settings of a group that has `own` settings. Another release may have written them, so
    /// values that are out of range are ignored.
    package func with(_ own: ResourceConfiguration) -> Self {
        var result = self
        for given in own.settings {
            guard let setting = OwnSetting(rawValue: given.name),
                let value = Int32(given.value.trimmedSetting), value >= 0
            else { continue }
            switch setting {
            case .assignmentInterval: result.assignmentInterval = value
            case .heartbeatInterval: if value > 0 { result.heartbeatInterval = value }
            case .initialDelay: result.initialDelay = value
            case .standbys: result.standbys = value
            case .sessionTimeout: if value > 0 { result.sessionTimeout = value }
            }
        }
        return result
    }
}
