internal import ApusPrimitives

/// Settings of how this broker's replicas are read, compared and mended.
extension ConfigurationKey {
    static let replicaKeys: [ConfigurationKey] = [
        .init(
            "num.replica.fetchers", .int, default: nil, limit: .atLeast(1), .high,
            update: .clusterWide, effect: .onlyFromFile,
            """
            The number of connections over which this broker copies from each leader, up to 64. By \
            default it has one for every two event loops, and at most eight.
            """),
        .init(
            "replica.stream.window.bytes", .int, default: "33554432", limit: .atLeast(0), .medium,
            """
            The most bytes that a leader has on their way to one fetcher of a follower, and the \
            most of one partition that the follower has not confirmed yet. The smaller value of the two \
            brokers counts. With 0, this broker replicates by Kafka's fetches alone. Apus only.
            """),
        .init(
            "replica.selector.class", .string, default: nil,
            limit: .oneOf([ReplicaConfiguration.rackAware, ReplicaConfiguration.leader]), .medium,
            """
            Which replica a consumer with client.rack reads from. The rack-aware selector picks an \
            in-sync replica with the same broker.rack; otherwise it is the leader.
            """),
        .init(
            "leader.replication.throttled.rate", .long, default: "9223372036854775807",
            limit: .atLeast(0), .medium, update: .clusterWide,
            """
            The limit on bytes per second that this broker sends to followers, for replicas listed \
            in their topic's leader.replication.throttled.replicas. In-sync followers are never \
            throttled.
            """),
        .init(
            "follower.replication.throttled.rate", .long, default: "9223372036854775807",
            limit: .atLeast(0), .medium, update: .clusterWide,
            """
            The limit on bytes per second that this broker fetches from leaders, for out-of-sync \
            replicas listed in their topic's follower.replication.throttled.replicas.
            """),
        .init(
            "replica.alter.log.dirs.io.max.bytes.per.second", .long, default: "9223372036854775807",
            .medium, update: .clusterWide,
            """
            The limit on bytes per second that this broker copies when it moves replicas between \
            its own log directories. A negative value means no limit.
            """),
        .init(
            "log.check.interval.ms", .long, default: "604800000", limit: .atLeast(-1), .low,
            """
            Milliseconds between the starts of two scans of all closed segments, which find \
            damaged batches and repair them from another replica; -1 for never. The first scan \
            starts after ten minutes, or after the interval if that is shorter. Apus only.
            """),
        .init(
            "log.check.io.max.bytes.per.second", .long, default: "2097152", limit: .atLeast(1024),
            .low,
            """
            The limit on bytes per second that this scan reads. Apus only.
            """),
    ]
}

/// How this broker's replicas are read, compared and mended.
package struct ReplicaConfiguration: Equatable, Sendable {
    static let rackAware = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    package static let leader = "org.apache.kafka.common.replica.LeaderSelector"

    /// Whether consumers are sent to a replica in their rack.
    package let selectsByRack: Bool
    /// For each leader; nil follows the number of event loops.
    package let fetcherCount: Int?
    /// 0 turns streaming off.
    package let streamWindowBytes: Int
    /// nil: closed segments are not read again.
    package let checkInterval: Int64?
    package let checkBytesPerSecond: Int
    package let leaderBytesPerSecond: Int64
    package let followerBytesPerSecond: Int64
    /// For moves between this broker's log directories.
    package let moveBytesPerSecond: Int64
    /// For replicas that a reassignment adds to this broker; nil while the balancer is off.
    package let fillBytesPerSecond: Int64?

    init(_ values: ConfigurationValues) {
        selectsByRack = values.optionalText("replica.selector.class") == Self.rackAware
        fetcherCount = values.optionalInt64("num.replica.fetchers").map { Int(min($0, 64)) }
        streamWindowBytes = values.int("replica.stream.window.bytes")
        let interval = values.int64("log.check.interval.ms")
        checkInterval = interval < 0 ? nil : interval
        checkBytesPerSecond = values.int("log.check.io.max.bytes.per.second")
        leaderBytesPerSecond = values.int64("leader.replication.throttled.rate")
        followerBytesPerSecond = values.int64("follower.replication.throttled.rate")
        let moveRate = values.int64("replica.alter.log.dirs.io.max.bytes.per.second")
        moveBytesPerSecond = moveRate < 0 ? .max : moveRate
        fillBytesPerSecond =
            values.bool("cluster.balance.enable")
            ? values.int64("cluster.balance.max.bytes.per.second") : nil
    }
}
