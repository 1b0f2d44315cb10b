internal import ApusPrimitives

/// Settings of compaction: those of the work itself, and the defaults of topic settings.
extension ConfigurationKey {
    static let logCleanerKeys: [ConfigurationKey] = [
        .init(
            "log.cleaner.enable", .boolean, default: "true", .medium,
            "Whether compacted topics are cleaned. If false, they keep every record."),
        .init(
            "log.cleaner.threads", .int, default: "1", limit: .between(1, 64), .medium,
            update: .clusterWide,
            "The number of logs that can be cleaned at once."),
        .init(
            "log.cleaner.dedupe.buffer.size", .long, default: "134217728",
            limit: .atLeast(1_048_576), .medium, update: .clusterWide,
            """
            Bytes of memory for the cleaner's offset maps, across all threads: a little over 24 \
            bytes per key. Allocated only while a log is cleaned, and only as much as its dirty \
            records need.
            """),
        .init(
            "log.cleaner.io.buffer.load.factor", .double, default: "0.9", limit: .fraction, .low,
            update: .clusterWide,
            """
            How full the offset map may get. A higher value fits more keys per round, but slows \
            lookups. Keys that do not fit are cleaned in the next round.
            """),
        .init(
            "log.cleaner.io.buffer.size", .int, default: "524288", limit: .atLeast(4096), .medium,
            update: .clusterWide,
            "Bytes of the cleaner's read and write buffers, across all threads."),
        .init(
            "log.cleaner.io.max.bytes.per.second", .double, default: "1.7976931348623157E308",
            .medium, update: .clusterWide,
            "The limit on bytes per second that the cleaner reads and writes, across all threads."),
        .init(
            "log.cleaner.backoff.ms", .long, default: "15000", limit: .atLeast(0), .medium,
            update: .clusterWide,
            "Milliseconds between checks for logs to clean. Values below 500 count as 500."),
        .init(
            "log.cleaner.delete.retention.ms", .long, default: "86400000", limit: .atLeast(0),
            .medium, update: .clusterWide,
            """
            Milliseconds that a tombstone stays in a compacted log, from the first cleaning that \
            finds it.
            """),
        .init(
            "log.cleaner.min.compaction.lag.ms", .long, default: "0", limit: .atLeast(0), .medium,
            update: .clusterWide, "The age in milliseconds below which records are not compacted."),
        .init(
            "log.cleaner.max.compaction.lag.ms", .long, default: "9223372036854775807",
            limit: .atLeast(1), .medium, update: .clusterWide,
            """
            The age in milliseconds at which records must be compacted, however few they are. The \
            active segment is rolled at that age at the latest.
            """),
        .init(
            "log.cleaner.min.cleanable.ratio", .double, default: "0.5", limit: .fraction, .medium,
            update: .clusterWide,
            "The fraction of a log that must be dirty before it is compacted."),
    ]
}
