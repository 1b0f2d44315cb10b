internal import ApusPrimitives

/// Settings of logs. Most are the defaults of topic settings; which, `topicKeys` says.
extension ConfigurationKey {
    static let logSegmentKeys: [ConfigurationKey] = [
        .init(
            "log.segment.bytes", .int, default: "1073741824", limit: .atLeast(1_048_576), .high,
            update: .clusterWide, "The size at which a log rolls to a new segment."),
        .init(
            "log.roll.ms", .long, default: nil, limit: .atLeast(1), .high, update: .clusterWide,
            "The age in milliseconds at which a log rolls to a new segment, even if the current one is not full."
        ),
        .init(
            "log.roll.hours", .int, default: "168", limit: .atLeast(1), .high,
            "log.roll.ms in hours; used if that is not set."),
        .init(
            "log.roll.jitter.ms", .long, default: nil, limit: .atLeast(0), .high,
            update: .clusterWide,
            "The maximum random jitter subtracted from log.roll.ms, so that logs do not all roll at once."
        ),
        .init(
            "log.roll.jitter.hours", .int, default: "0", limit: .atLeast(0), .high,
            "log.roll.jitter.ms in hours; used if that is not set."),
        .init(
            "log.index.size.max.bytes", .int, default: "10485760", limit: .atLeast(4), .medium,
            update: .clusterWide,
            "The maximum size of an index. A full index rolls the segment."),
        .init(
            "log.index.interval.bytes", .int, default: "4096", limit: .atLeast(0), .medium,
            update: .clusterWide,
            "The approximate number of record bytes between index entries."),
        .init(
            "log.preallocate", .boolean, default: "false", .medium, update: .clusterWide,
            effect: .none("files grow as they are written"),
            "Whether a new segment file is preallocated."),
        .init(
            "message.max.bytes", .int, default: "1048588", limit: .atLeast(0), .high,
            update: .clusterWide,
            "The largest record batch accepted from a producer, after compression."),
    ]

    static let logRetentionKeys: [ConfigurationKey] = [
        .init(
            "log.retention.bytes", .long, default: "-1", .high, update: .clusterWide,
            "The partition size above which the oldest segments are deleted; negative for no limit."
        ),
        .init(
            "log.retention.ms", .long, default: nil, limit: .atLeast(-1), .high,
            update: .clusterWide,
            "The age in milliseconds after which segments are deleted; -1 for no limit."),
        .init(
            "log.retention.minutes", .int, default: nil, .high,
            "log.retention.ms in minutes; used if that is not set."),
        .init(
            "log.retention.hours", .int, default: "168", .high,
            "log.retention.ms in hours; used if neither that nor log.retention.minutes is set."),
        .init(
            "log.retention.check.interval.ms", .long, default: "300000", limit: .atLeast(1),
            .medium,
            """
            Milliseconds between checks for segments to delete. Retention, time-based flushes and \
            checkpoints share one round, which runs at the shortest of their intervals, but at \
            most once a second.
            """),
        .init(
            "log.cleanup.policy", .list, default: "delete",
            limit: .elements(["compact", "delete"]),
            .medium, update: .clusterWide,
            """
            What happens to old records: delete removes whole segments, compact keeps the latest \
            record of each key. Both may be set.
            """),
        .init(
            "log.segment.delete.delay.ms", .long, default: "60000", limit: .atLeast(0), .high,
            update: .clusterWide,
            "Milliseconds between removing a segment from the log and deleting its files."),
    ]

    static let logFlushKeys: [ConfigurationKey] = [
        .init(
            "log.flush.interval.messages", .long, default: "9223372036854775807",
            limit: .atLeast(1),
            .high, update: .clusterWide,
            """
            The number of records after which a log is flushed to disk, before they are \
            acknowledged. 1 makes every acknowledged record durable on this node.
            """),
        .init(
            "log.flush.interval.ms", .long, default: nil, limit: .atLeast(0), .high,
            update: .clusterWide,
            "Milliseconds after which appended records are flushed to disk."),
        .init(
            "log.flush.scheduler.interval.ms", .long, default: "9223372036854775807",
            limit: .atLeast(1), .high,
            """
            Milliseconds between checks for logs to flush; also the default for \
            log.flush.interval.ms. At least a second; see log.retention.check.interval.ms.
            """),
        .init(
            "log.acknowledge.after.flush", .boolean, default: "true", .high, update: .clusterWide,
            """
            Whether produce requests are acknowledged only once the records are on disk: the \
            leader's with acks=1, and that of every in-sync replica with acks=all. Requests that \
            arrive during a sync share the next one, across partitions. With false, a power cut \
            can lose acknowledged records, as in Kafka. Apus only.
            """),
        .init(
            "log.page.cache.management.enable", .boolean, default: "true", .low,
            """
            Whether the broker writes segments back steadily, frees the cached pages that followers \
            and readers of old data no longer need, and pauses between the removals of large files. \
            With false, all of it is left to the kernel. It has no effect on what is durable. Apus only.
            """),
        .init(
            "internal.log.page.cache.step.bytes", .int, default: "8388608", limit: .atLeast(8),
            .low,
            isInternal: true, "For tests: the bytes that are written back at a time."),
        .init(
            "log.flush.offset.checkpoint.interval.ms", .int, default: "60000", limit: .atLeast(0),
            .high,
            "Milliseconds between checkpoints of the recovery points."),
        .init(
            "log.flush.start.offset.checkpoint.interval.ms", .int, default: "60000",
            limit: .atLeast(0),
            .high, "Milliseconds between checkpoints of the log start offsets."),
        .init(
            "replica.high.watermark.checkpoint.interval.ms", .long, default: "5000",
            limit: .atLeast(1), .high,
            """
            Milliseconds between checkpoints of the high watermarks, in a cluster. After a crash, \
            consumers see records past the last checkpoint only once enough replicas are in sync \
            again.
            """),
        .init(
            "log.initial.task.delay.ms", .long, default: "30000", limit: .atLeast(0), .low,
            effect: .none("the first round runs one interval after startup"),
            "Milliseconds from startup to the first round of retention and other housekeeping."),
    ]

    static let logRecordKeys: [ConfigurationKey] = [
        .init(
            "log.message.timestamp.type", .string, default: "CreateTime",
            limit: .oneOf(["CreateTime", "LogAppendTime"]), .medium, update: .clusterWide,
            "Whether records keep the producer's timestamp or get the log append time."),
        .init(
            "log.message.timestamp.before.max.ms", .long, default: "9223372036854775807",
            limit: .atLeast(0), .medium, update: .clusterWide,
            "Records with a timestamp more than this many milliseconds in the past are rejected."),
        .init(
            "log.message.timestamp.after.max.ms", .long, default: "3600000", limit: .atLeast(0),
            .medium,
            update: .clusterWide,
            "Records with a timestamp more than this many milliseconds in the future are rejected."),
        .init(
            "log.validate.records", .boolean, default: "true", .medium, update: .clusterWide,
            """
            Whether every produced record is validated, also in compressed batches. Unreadable \
            records are rejected; wrong offsets and a wrong maximum timestamp in the batch header \
            are corrected. false saves processor time and trusts the header, so use it only with \
            trusted producers. Apus only; Kafka always validates.
            """),
        .init(
            "compression.type", .string, default: "producer",
            limit: .oneOf(["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), .high,
            update: .clusterWide,
            """
            The codec of stored batches. producer keeps the producer's codec; any other value \
            recompresses batches that differ.
            """),
        .init(
            "compression.gzip.level", .int, default: "-1", limit: .betweenOr(1, 9, -1), .medium,
            update: .clusterWide,
            "The compression level if compression.type is gzip; -1 is gzip's default."),
        .init(
            "compression.lz4.level", .int, default: "9", limit: .between(1, 17), .medium,
            update: .clusterWide,
            "The compression level if compression.type is lz4."),
        .init(
            "compression.zstd.level", .int, default: "3", limit: .between(-131_072, 22), .medium,
            update: .clusterWide, "The compression level if compression.type is zstd."),
        .init(
            "min.insync.replicas", .int, default: "1", limit: .atLeast(1), .high,
            update: .clusterWide,
            """
            The number of in-sync replicas that a produce request with acks=all requires, or all \
            replicas if a topic has fewer. If it is set nowhere, a topic gets 2 once it has three \
            replicas in sync. If the controllers first start with a value above 1, \
            the cluster stores it and ignores the file from then on; change it with apus config \
            set --all-brokers.
            """),
        .init(
            "unclean.leader.election.enable", .boolean, default: "false", .high,
            update: .clusterWide,
            """
            Whether an out-of-sync replica may become leader when no other has been available for \
            `broker.session.timeout.ms`. This can lose records.
            """),
    ]
}
