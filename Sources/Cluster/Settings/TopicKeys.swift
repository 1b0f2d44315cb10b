internal import ApusPrimitives

extension ConfigurationKey {
    /// Every broker setting that the server knows, by group.
    static let brokerGroups: [(title: String, keys: [ConfigurationKey])] = [
        ("Node and cluster", nodeKeys),
        ("Metadata quorum", quorumKeys),
        ("ZooKeeper", zooKeeperKeys),
        ("Network", networkKeys),
        ("Security", securityKeys),
        ("Audit events", auditKeys),
        ("Topics and clients", topicManagementKeys),
        ("Replicas", replicaKeys),
        ("Balancing", balanceKeys),
        ("Groups", groupKeys),
        ("Groups of the new consumer protocol", consumerGroupKeys),
        ("Offsets of groups", offsetsKeys),
        ("Share groups", shareGroupKeys),
        ("Share coordinator", shareCoordinatorKeys),
        ("Streams groups", streamsGroupKeys),
        ("Transactions", transactionKeys),
        ("Segments and sizes", logSegmentKeys),
        ("Retention", logRetentionKeys),
        ("Tiered storage", archiveKeys),
        ("Compaction", logCleanerKeys),
        ("Flushing and checkpoints", logFlushKeys),
        ("Records and acknowledgement", logRecordKeys),
    ]

    /// Every broker setting that the server knows, sorted by name.
    package static let brokerKeys: [ConfigurationKey] =
        brokerGroups.flatMap(\.keys).sorted { $0.name < $1.name }

    /// Every topic setting, sorted by name.
    package static let topicKeys: [ConfigurationKey] =
        (storageTopicKeys + recordTopicKeys + compactionTopicKeys + throttleTopicKeys
        + tieringTopicKeys)
        .sorted { $0.name < $1.name }

    // Not from `brokerKeys`: each start reads settings, and needs none of them sorted.
    private static let brokerKeysByName = byName(brokerGroups.flatMap(\.keys))
    private static let topicKeysByName = byName(topicKeys)
    private static let groupKeysByName = byName(ownGroupKeys)

    package static func broker(_ name: String) -> ConfigurationKey? {
        brokerKeysByName[name] ?? ofListener(name)
    }
    /// A broker setting without a listener's prefix.
    static func general(_ name: String) -> ConfigurationKey? { brokerKeysByName[name] }
    package static func topic(_ name: String) -> ConfigurationKey? { topicKeysByName[name] }
    /// A broker setting that is declared, or that Kafka changes while a broker runs.
    package static func changeable(_ name: String) -> ConfigurationKey? {
        broker(name) ?? KnownKeys.changeable(name)
    }
    /// A setting of a single group.
    package static func group(_ name: String) -> ConfigurationKey? { groupKeysByName[name] }

    private static func byName(_ keys: [ConfigurationKey]) -> [String: ConfigurationKey] {
        var table: [String: ConfigurationKey] = [:]
        for key in keys {
            let earlier = table.updateValue(key, forKey: key.name)
            precondition(earlier == nil, "\(key.name) is declared twice")
        }
        return table
    }

    /// A setting of a topic or a group whose type, range and default are a broker setting's.
    ///
    /// - Parameters:
    ///   - first: the broker setting in the new setting's unit, which wins.
    ///   - others: those that count when `first` is not set, best first, with their unit's factor.
    ///   - limit: if it differs from that of `first`.
    static func inheriting(
        _ name: String, from first: String, or others: [Synonym] = [], effect: Effect = .full,
        limit: Limit? = nil, _ documentation: String
    ) -> ConfigurationKey {
        let synonyms = [Synonym(name: first, factor: 1)] + others
        let declared = synonyms.map { synonym in
            guard let key = broker(synonym.name) else {
                preconditionFailure("\(name) takes its default from an unknown \(synonym.name)")
            }
            return (key: key, factor: synonym.factor)
        }
        let fallback = declared.first { $0.key.defaultText != nil }
        let text = fallback.flatMap { scaled($0.key.defaultText, by: $0.factor) }
        return ConfigurationKey(
            name, declared[0].key.kind, default: text, limit: limit ?? declared[0].key.limit,
            .medium,
            update: .clusterWide, effect: effect, synonyms: synonyms, documentation)
    }

    private static func topic(
        _ name: String, from first: String, or others: [Synonym] = [], effect: Effect = .full,
        _ documentation: String
    ) -> ConfigurationKey {
        inheriting(name, from: first, or: others, effect: effect, documentation)
    }

    /// A value in another unit; texts that are no number, and the factor 1, leave it as it is.
    static func scaled(_ text: String?, by factor: Int64) -> String? {
        guard factor != 1, let text, let number = Int64(ConfigurationText.trim(text)) else {
            return text
        }
        return String(ConfigurationText.scale(number, by: factor))
    }

    private static let storageTopicKeys: [ConfigurationKey] = [
        topic(
            "segment.bytes", from: "log.segment.bytes",
            "The size at which the log rolls to a new segment."),
        topic(
            "segment.ms", from: "log.roll.ms",
            or: [Synonym(name: "log.roll.hours", factor: 3_600_000)],
            "The age in milliseconds at which the log rolls to a new segment, even if the current one is not full."
        ),
        topic(
            "segment.jitter.ms", from: "log.roll.jitter.ms",
            or: [Synonym(name: "log.roll.jitter.hours", factor: 3_600_000)],
            "The maximum random jitter subtracted from segment.ms."),
        topic(
            "segment.index.bytes", from: "log.index.size.max.bytes",
            "The maximum size of an index. A full index rolls the segment."),
        topic(
            "index.interval.bytes", from: "log.index.interval.bytes",
            "The approximate number of record bytes between index entries."),
        topic(
            "flush.messages", from: "log.flush.interval.messages",
            "The number of records after which the log is flushed to disk; 1 flushes after each."),
        topic(
            "flush.ms", from: "log.flush.interval.ms",
            or: [Synonym(name: "log.flush.scheduler.interval.ms", factor: 1)],
            "Milliseconds after which appended records are flushed to disk."),
        topic(
            "acknowledge.after.flush", from: "log.acknowledge.after.flush",
            """
            Whether produce requests are acknowledged only once the records are on disk: the \
            leader's with acks=1, and that of every in-sync replica with acks=all. Apus only.
            """),
        topic(
            "retention.bytes", from: "log.retention.bytes",
            "The partition size above which the oldest segments are deleted; negative for no limit."
        ),
        topic(
            "retention.ms", from: "log.retention.ms",
            or: [
                Synonym(name: "log.retention.minutes", factor: 60_000),
                Synonym(name: "log.retention.hours", factor: 3_600_000),
            ],
            """
            The age in milliseconds after which segments are deleted; -1 for no limit. It goes by \
            the records' timestamps. The default counts from their arrival at the earliest.
            """),
        .init(
            "retention.start.timestamp", .long, default: "-1", limit: .atLeast(-1), .low,
            update: .clusterWide,
            """
            The time, in milliseconds since 1970, from which retention.ms counts at the earliest; \
            -1 for none. A restore sets it, so that old records stay. Apus only.
            """),
        topic(
            "cleanup.policy", from: "log.cleanup.policy",
            """
            What happens to old records: delete removes whole segments by age and size, compact \
            keeps the latest record of each key. Both may be set.
            """),
        topic(
            "file.delete.delay.ms", from: "log.segment.delete.delay.ms",
            "Milliseconds between removing a segment from the log and deleting its files."),
        topic(
            "preallocate", from: "log.preallocate", effect: .none("files grow as they are written"),
            "Whether a new segment file is preallocated."),
        .init(
            "internal.segment.bytes", .int, default: nil, limit: .atLeast(14), .low,
            update: .clusterWide,
            isInternal: true,
            "segment.bytes without its lower bound, for tests that need small segments."),
    ]

    private static let recordTopicKeys: [ConfigurationKey] = [
        topic(
            "max.message.bytes", from: "message.max.bytes",
            "The largest record batch accepted from a producer, after compression."),
        topic(
            "message.timestamp.type", from: "log.message.timestamp.type",
            "Whether records keep the producer's timestamp or get the log append time."),
        topic(
            "message.timestamp.before.max.ms", from: "log.message.timestamp.before.max.ms",
            "Records with a timestamp more than this many milliseconds in the past are rejected."),
        topic(
            "message.timestamp.after.max.ms", from: "log.message.timestamp.after.max.ms",
            "Records with a timestamp more than this many milliseconds in the future are rejected."),
        topic(
            "validate.records", from: "log.validate.records",
            """
            Whether every produced record is validated. Use false only with trusted producers. \
            Apus only; Kafka always validates.
            """),
        topic(
            "compression.type", from: "compression.type",
            """
            The codec of stored batches. producer keeps the producer's codec; any other value \
            recompresses batches that differ.
            """),
        topic(
            "compression.gzip.level", from: "compression.gzip.level",
            "The compression level if compression.type is gzip; -1 is gzip's default."),
        topic(
            "compression.lz4.level", from: "compression.lz4.level",
            "The compression level if compression.type is lz4."),
        topic(
            "compression.zstd.level", from: "compression.zstd.level",
            "The compression level if compression.type is zstd."),
        topic(
            "min.insync.replicas", from: "min.insync.replicas",
            """
            The number of in-sync replicas that a produce request with acks=all requires, or all \
            replicas if the topic has fewer. If it is set nowhere, the topic gets 2 once it has three \
            replicas in sync.
            """),
        topic(
            "unclean.leader.election.enable", from: "unclean.leader.election.enable",
            """
            Whether an out-of-sync replica may become leader when no other has been available for \
            `broker.session.timeout.ms`. This can lose records.
            """),
        .init(
            "errors.deadletterqueue.group.enable", .boolean, default: "false", .medium,
            update: .clusterWide, "Whether share groups may write dead letters to this topic."),
    ]

    private static let compactionTopicKeys: [ConfigurationKey] = [
        topic(
            "delete.retention.ms", from: "log.cleaner.delete.retention.ms",
            """
            Milliseconds that a tombstone stays in a compacted log, from the first cleaning that \
            finds it. A consumer that reads the whole log within that time sees it.
            """),
        topic(
            "min.compaction.lag.ms", from: "log.cleaner.min.compaction.lag.ms",
            "The age in milliseconds below which records are not compacted."),
        topic(
            "max.compaction.lag.ms", from: "log.cleaner.max.compaction.lag.ms",
            """
            The age in milliseconds at which records must be compacted, however few they are. The \
            active segment is rolled at that age at the latest.
            """),
        topic(
            "min.cleanable.dirty.ratio", from: "log.cleaner.min.cleanable.ratio",
            "The fraction of a log that must be dirty before it is compacted."),
    ]

    private static let throttleTopicKeys: [ConfigurationKey] = [
        .init(
            "leader.replication.throttled.replicas", .list, default: "", limit: .replicas, .medium,
            update: .clusterWide,
            """
            Replicas whose leader sends no faster than its leader.replication.throttled.rate, as \
            partition:broker (the leader's), or *.
            """),
        .init(
            "follower.replication.throttled.replicas", .list, default: "", limit: .replicas,
            .medium,
            update: .clusterWide,
            """
            Replicas that fetch no faster than their broker's follower.replication.throttled.rate, as \
            partition:broker, or *.
            """),
    ]

    private static let tieringTopicKeys: [ConfigurationKey] = [
        .init(
            "remote.storage.enable", .boolean, default: "false", .medium, update: .clusterWide,
            """
            Whether records are archived in the bucket of remote.storage.url. Where brokers have \
            one, new topics get true unless they are internal or compacted.
            """),
        .init(
            "remote.log.copy.disable", .boolean, default: "false", .medium, update: .clusterWide,
            "Whether uploads and eviction are suspended. The archive stays readable."),
        .init(
            "remote.log.delete.on.disable", .boolean, default: "false", .medium,
            update: .clusterWide,
            "Must be true to turn tiered storage off, which deletes the topic's archive."),
        topic(
            "local.retention.ms", from: "log.local.retention.ms",
            "The age at which archived segments leave the broker's disk; -2 means retention.ms."),
        topic(
            "local.retention.bytes", from: "log.local.retention.bytes",
            "The size above which archived segments leave the broker's disk; -2 means retention.bytes."
        ),
    ]
}
