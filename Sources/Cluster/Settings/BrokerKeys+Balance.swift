internal import ApusPrimitives

/// Settings of the active controller's balancer.
extension ConfigurationKey {
    static let balanceKeys: [ConfigurationKey] = [
        .init(
            "cluster.balance.enable", .boolean, default: "false", .high, update: .clusterWide,
            """
            Whether the active controller moves replicas and leaders by itself: onto new brokers, \
            off disks that are nearly full, and off brokers that are gone. Set it for all nodes. \
            Apus only.
            """),
        .init(
            "cluster.balance.interval.ms", .long, default: "30000",
            limit: .between(100, 86_400_000), .low, update: .clusterWide,
            "Milliseconds between two checks of the balance while nothing moves. Apus only."),
        .init(
            "cluster.balance.max.moves", .int, default: "5", limit: .between(1, 1000), .medium,
            update: .clusterWide,
            """
            The balancer starts no move by choice while this many partitions are being reassigned. \
            As many more may move to replace a broker. Apus only.
            """
        ),
        .init(
            "cluster.balance.max.bytes.per.second", .long, default: "52428800", limit: .atLeast(1),
            .medium, update: .clusterWide,
            """
            While the balancer is on, the limit on bytes per second that a broker fetches for \
            replicas that a reassignment adds to it. It must exceed the rate at which those \
            partitions are written. Apus only.
            """),
        .init(
            "cluster.balance.broker.timeout.ms", .long, default: "1800000", limit: .atLeast(1000),
            .medium, update: .clusterWide,
            """
            Milliseconds after which the balancer replaces the replicas of a broker that is down. \
            Apus only.
            """),
        .init(
            "cluster.balance.disk.max.percent", .int, default: "85", limit: .between(20, 100),
            .medium, update: .clusterWide,
            """
            The balancer moves replicas off a disk that is fuller than this, until it is 5 points \
            below. It fills no disk beyond 10 points below, except to replace a broker. Apus only.
            """),
        .init(
            "cluster.balance.hold.ms", .long, default: "86400000", limit: .atLeast(0), .low,
            update: .clusterWide,
            """
            Milliseconds for which the balancer does not move a replica back to a broker that it \
            moved it from, except to replace a broker. Apus only.
            """),
    ]
}
