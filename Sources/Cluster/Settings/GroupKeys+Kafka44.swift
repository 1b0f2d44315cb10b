internal import ApusPrimitives

/// The settings of single groups that Kafka 4.4 adds, apart from those of dead letters.
extension ConfigurationKey {
    static let groupKeysOfKafka44: [ConfigurationKey] =
        [
            .init(
                "streams.assignor.name", .string, default: "sticky", limit: .oneOf(["sticky"]),
                .medium, update: .clusterWide,
                "The assignor of a streams group. Custom assignors are Java classes, which cannot be run."
            ),
            .init(
                "streams.rack.aware.assignment.tags", .list, default: "", .low,
                update: .clusterWide, effect: .none("the sticky assignor does not read tags"),
                "The client tags over which standby tasks are spread."),
            warmUp(
                "streams.acceptable.recovery.lag", .long, default: "10000", atLeast: 0,
                "The lag in records up to which a warm-up task may become active."),
            warmUp(
                "streams.num.warmup.replicas", .int, default: "2", atLeast: 0,
                "The maximum number of warm-up tasks in the group."),
            warmUp(
                "streams.task.offset.interval.ms", .int, default: "60000", atLeast: 1,
                "Milliseconds between a member's reports of how far its warm-up tasks have come."),
        ]
        + ["consumer", "share", "streams"].map { kind in
            .init(
                "\(kind).assignor.offload.enable", .boolean, default: "true", .low,
                update: .clusterWide, effect: .none("the coordinator chooses where to assign"),
                "Whether the assignment of a \(kind) group is computed in the background.")
        }

    private static func warmUp(
        _ name: String, _ kind: Kind, default text: String, atLeast least: Int64,
        _ documentation: String
    ) -> ConfigurationKey {
        ConfigurationKey(
            name, kind, default: text, limit: .atLeast(least), .low, update: .clusterWide,
            effect: .none("there are no warm-up tasks"), documentation)
    }
}
