internal import ApusConnectData
internal import ApusPrimitives

/// Judges the settings that capture does not use. One that Debezium would obey is refused, and any other is accepted.
enum UnusedCaptureSettings {
    /// How the names begin that Kafka Connect reads. They are judged as in any connector.
    private static let connects = [
        "transforms", "predicates", "key.converter", "value.converter", "header.converter",
        "errors.", "topic.creation.", "producer.override.", "consumer.override.", "admin.override.",
        "exactly.once.", "transaction.", "offsets.", "offset.", "tasks.", "config.action.",
        "connector.", "confluent.",
    ]

    /// How the names begin that Debezium or its driver obeys.
    private static let debeziums = [
        "column.", "converters", "post.processors", "snapshot.select.statement.overrides",
        "snapshot.include.collection.list", "snapshot.mode.", "snapshot.query.mode",
        "snapshot.custom.", "database.initial.statements", "database.ssl", "database.options",
        "database.url", "database.targetServerType", "driver.", "slot.stream.params", "slot.seek",
        "message.prefix.include.list", "sourceinfo.struct.maker", "flush.lsn.source", "lsn.flush.",
        "guardrail.", "openlineage.", "internal.log.", "internal.slot.",
    ]

    /// A misspelling of one of these would capture what the user has meant to leave out, or give records the wrong keys.
    private static let delicate =
        ["schema", "table", "column"].flatMap { ["\($0).include.list", "\($0).exclude.list"] }
        + ["message.key.columns"]

    /// Call it after all other reads. Returns warnings.
    static func read(_ settings: SettingsReader) -> [String] {
        readNeedless(settings)
        var warnings: [String] = []
        let channels = settings.list("signal.enabled.channels", "Only source is read.")
        let unheard = settings.unread.filter {
            $0.hasPrefix("signal.") || $0.hasPrefix("notification.")
        }
        settings.ignore("signal.*", "notification.*")
        if !unheard.isEmpty || channels.contains(where: { $0.lowercased() != "source" }) {
            warnings.append(
                "signals are read only from the table in signal.data.collection, and no notifications are written"
            )
        }
        let foreign = settings.unread.filter { name in
            !(connects + debeziums).contains { name.hasPrefix($0) }
                && NearestName.find(name, among: delicate) == nil
        }
        for name in foreign { settings.ignore(name) }
        if !foreign.isEmpty {
            warnings.append(
                "these settings have no effect, as in Debezium: " + foreign.joined(separator: ", "))
        }
        return warnings
    }

    /// Those that tune Debezium, that its connector for PostgreSQL ignores too, or that ask for what Apus does anyway.
    private static func readNeedless(_ settings: SettingsReader) {
        settings.allowOnly(
            "plugin.name", "pgoutput", "decoderbufs", "wal2json", "wal2json_rds",
            "wal2json_streaming",
            "wal2json_rds_streaming")
        if let plugin = settings.peek("plugin.name"), plugin.lowercased() != "pgoutput" {
            settings.notice(
                "plugin.name has no effect here: changes are read with PostgreSQL's own pgoutput")
        }
        settings.allowOnly("topic.naming.strategy", "io.debezium.schema.SchemaTopicNamingStrategy")
        settings.allowOnly("topic.transaction", "transaction")
        settings.allowOnly("source.struct.version", "v2")
        settings.allowOnly("table.ignore.builtin", "true")
        settings.allowOnly(
            "event.processing.failure.handling.mode", "fail", advice: "set errors.tolerance=all")
        settings.allowOnly(
            "replica.identity.autoset.values", advice: "run ALTER TABLE … REPLICA IDENTITY once")
        settings.ignore(
            "schema.history.*", "database.history", "database.history.*", "heartbeat.*",
            "signal.poll.interval.ms", "read.only", "snapshot.tables.order.by.row.count",
            "xmin.fetch.interval.ms",
            "poll.interval.ms", "max.batch.size", "max.queue.size", "max.queue.size.in.bytes",
            "snapshot.fetch.size", "snapshot.max.threads", "snapshot.delay.ms",
            "snapshot.lock.timeout.ms",
            "snapshot.locking.mode", "snapshot.isolation.mode", "streaming.delay.ms",
            "query.fetch.size",
            "incremental.snapshot.*", "slot.max.retries", "slot.retry.delay.ms",
            "slot.drop.on.stop",
            "slot.drop_on_stop", "status.update.interval.ms", "retriable.restart.connector.wait.ms",
            "errors.max.retries", "schema.refresh.mode", "include.schema.changes", "include.query",
            "custom.metric.tags", "topic.cache.size", "database.tcpKeepAlive", "database.server.id",
            "database.include.list", "database.whitelist", "database.exclude.list",
            "database.schema",
            "database.allowPublicKeyRetrieval", "database.connectionTimeZone",
            "database.serverTimezone",
            "database.query.timeout.ms", "connect.timeout.ms", "connect.keep.alive",
            "offset.storage",
            "offset.storage.*", "message.prefix.exclude.list", "bigint.unsigned.handling.mode")
    }
}
