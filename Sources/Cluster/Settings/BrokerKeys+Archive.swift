internal import ApusPrimitives

/// Settings of tiered storage.
extension ConfigurationKey {
    static let archiveKeys = bucketKeys + tieringKeys + archiveTestKeys

    private static let bucketKeys: [ConfigurationKey] = [
        .init(
            "remote.storage.url", .string, default: nil, .high,
            """
            The bucket of tiered storage: `s3://bucket/prefix`, `http[s]://host/bucket/prefix` \
            (both take `?region=`) or `file:///path`. Once every broker has it, new topics are \
            tiered unless they are internal or compacted. Apus only.
            """),
        .init(
            "remote.storage.access.key.id", .password, default: nil, .medium,
            """
            The access key for the bucket. Without it, AWS's environment variables and credentials \
            file are used. Apus only.
            """),
        .init(
            "remote.storage.secret.access.key", .password, default: nil, .medium,
            "The secret of remote.storage.access.key.id. Apus only."),
        .init(
            "remote.storage.session.token", .password, default: nil, .low,
            "The session token of a temporary access key. Apus only."),
        .init(
            "remote.storage.credentials.endpoints", .list, default: "",
            limit: .elements(["container", "instance"]), .low,
            """
            The services that are asked for credentials if there are no others: that of the \
            container, and the instance metadata service. Apus only.
            """),
        .init(
            "remote.storage.ssl.truststore.location", .string, default: nil, .low,
            """
            A PEM file with the authorities to trust for the bucket, instead of the system's. \
            Reloaded when it changes. Apus only.
            """),
    ]

    private static let tieringKeys: [ConfigurationKey] = [
        .init(
            "remote.storage.interval.ms", .long, default: "900000", limit: .between(1, year),
            .medium, update: .clusterWide,
            "Milliseconds that committed records may wait for their upload. Apus only."),
        .init(
            "remote.storage.delete.delay.ms", .long, default: "86400000", limit: .between(0, year),
            .low, update: .clusterWide,
            "Milliseconds that objects stay in the bucket once they are not needed. Apus only."),
        .init(
            "log.local.retention.ms", .long, default: "-2", limit: .atLeast(-2), .high,
            update: .clusterWide,
            """
            The age in milliseconds after which archived segments leave the broker's disk; -1 for \
            no limit, -2 for the total retention.
            """),
        .init(
            "log.local.retention.bytes", .long, default: "-2", limit: .atLeast(-2), .high,
            update: .clusterWide,
            """
            The partition size above which archived segments leave the broker's disk; -1 for no \
            limit, -2 for the total retention.
            """),
        .init(
            "remote.log.manager.copy.max.bytes.per.second", .long, default: "\(Int64.max)",
            limit: .atLeast(1), .medium, update: .clusterWide,
            "The limit on bytes per second that a broker uploads to the bucket."),
        .init(
            "remote.log.manager.fetch.max.bytes.per.second", .long, default: "\(Int64.max)",
            limit: .atLeast(1), .medium, update: .clusterWide,
            "The limit on bytes per second that a broker downloads for consumers."),
    ]

    private static let year: Int64 = 365 * 86_400_000

    private static let archiveTestKeys: [ConfigurationKey] = [
        ("piece.bytes", 64 << 20), ("small.piece.bytes", 1 << 20), ("page.entries", 512),
        ("range.bytes", 4 << 20), ("append.interval.ms", 5000),
        ("catalog.interval.ms", 300_000), ("sweep.interval.ms", 3_600_000), ("disk.percent", 80),
    ].map { (name: String, value: Int) in
        .init(
            "internal.remote.storage.\(name)", .int, default: "\(value)",
            limit: .between(name == "disk.percent" ? 0 : 2, 1 << 30), .low,
            isInternal: true, "For tests of tiered storage.")
    }
}
