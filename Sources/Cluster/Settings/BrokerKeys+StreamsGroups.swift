internal import ApusMetadata
internal import ApusPrimitives

/// Settings of streams groups (KIP-1071).
extension ConfigurationKey {
    static let streamsGroupKeys: [ConfigurationKey] =
        bounded(
            "session.timeout.ms", default: 45_000, in: 45_000...60_000, atLeast: 1,
            "Milliseconds without a heartbeat after which a member of a streams group is removed.")
        + bounded(
            "heartbeat.interval.ms", default: 5_000, in: 5_000...15_000, atLeast: 1,
            "The heartbeat interval in milliseconds that members of streams groups are given.")
        + [
            .init(
                "group.streams.assignment.interval.ms", .int, default: "1000", limit: .atLeast(0),
                .medium, update: .clusterWide, effect: .onlyFromFile,
                "The minimum time in milliseconds between assignments of a streams group.")
        ] + bounds(of: "assignment.interval.ms", 0...15_000, atLeast: 0) + [
            .init(
                "group.streams.initial.rebalance.delay.ms", .int, default: "3000",
                limit: .atLeast(0), .medium,
                "Milliseconds that an empty streams group waits for more members before it assigns."
            ),
            .init(
                "group.streams.num.standby.replicas", .int, default: "0", limit: .atLeast(0),
                .medium, "The number of standby copies of each task that has state."),
            .init(
                GroupConfiguration.maximumStandbys, .int, default: "2", limit: .atLeast(0), .medium,
                "The maximum for a group's streams.num.standby.replicas."),
            .init(
                "group.streams.max.size", .int, default: "2147483647", limit: .atLeast(1), .medium,
                "The maximum number of members in a streams group."),
        ]

    /// The settings of a single streams group.
    static let ownStreamsKeys = StreamsGroupSettings.OwnSetting.allCases.map { setting in
        let name = setting.rawValue.dropFirst("streams.".count)
        let range = "Must be between group.streams.min.\(name) and group.streams.max.\(name)."
        let documentation =
            switch setting {
            case .assignmentInterval:
                "The minimum time in milliseconds between assignments. \(range)"
            case .heartbeatInterval: "Milliseconds between a member's heartbeats. \(range)"
            case .initialDelay: "Milliseconds that the empty group waits for more members."
            case .standbys:
                "The number of standby copies of each task that has state. Must be at most "
                    + "\(GroupConfiguration.maximumStandbys)."
            case .sessionTimeout:
                "Milliseconds without a heartbeat after which a member is removed. \(range)"
            }
        return inheriting(setting.rawValue, from: "group.\(setting.rawValue)", documentation)
    }

    private static func bounded(
        _ name: String, default value: Int, in range: ClosedRange<Int>, atLeast least: Int64,
        _ documentation: String
    ) -> [ConfigurationKey] {
        let key = ConfigurationKey(
            "group.streams.\(name)", .int, default: "\(value)", limit: .atLeast(least), .medium,
            documentation)
        return [key] + bounds(of: name, range, atLeast: least)
    }

    private static func bounds(of name: String, _ range: ClosedRange<Int>, atLeast least: Int64)
        -> [ConfigurationKey]
    {
        [("min", range.lowerBound), ("max", range.upperBound)].map { end, value in
            ConfigurationKey(
                "group.streams.\(end).\(name)", .int, default: "\(value)", limit: .atLeast(least),
                .medium, "The \(end)imum for a group's streams.\(name).")
        }
    }
}

extension StreamsGroupSettings {
    init(_ values: ConfigurationValues) {
        self.init()
        sessionTimeout = values.int32("group.streams.session.timeout.ms")
        heartbeatInterval = values.int32("group.streams.heartbeat.interval.ms")
        assignmentInterval = values.int32("group.streams.assignment.interval.ms")
        initialDelay = values.int32("group.streams.initial.rebalance.delay.ms")
        standbys = values.int32("group.streams.num.standby.replicas")
        maximumSize = values.int32("group.streams.max.size")
    }
}
