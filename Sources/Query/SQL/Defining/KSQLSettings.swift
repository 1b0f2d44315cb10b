/// The settings of ksqlDB that scripts and clients send, and that change no result here.
///
/// One that would change a result or protect something is not among them, so it is refused.
enum KSQLSettings {
    private static let reasons = [
        "cache.max.bytes.buffering": "every change is emitted",
        "statestore.cache.max.bytes": "every change is emitted",
        "commit.interval.ms": "results are committed as soon as they are ready",
        "processing.guarantee": "queries always run exactly once",
        "max.task.idle.ms": "a join always waits for the records that its inputs have",
        "num.stream.threads": "each stage of a query has one thread",
        "ksql.query.pull.table.scan.enabled": "a query may always scan a table",
        "ksql.suppress.enabled": "EMIT FINAL is always allowed",
    ]

    /// Of Kafka's consumer and producer, and of Kafka Streams.
    private static let tuning: Set = [
        "acceptable.recovery.lag", "acks", "batch.size", "buffer.memory",
        "buffered.records.per.partition", "client.id", "client.rack", "compression.type",
        "connections.max.idle.ms", "default.api.timeout.ms", "delivery.timeout.ms",
        "enable.idempotence", "fetch.max.bytes", "fetch.max.wait.ms", "fetch.min.bytes",
        "heartbeat.interval.ms", "linger.ms", "max.block.ms",
        "max.in.flight.requests.per.connection", "max.partition.fetch.bytes",
        "max.poll.interval.ms", "max.poll.records", "max.request.size", "max.warmup.replicas",
        "metadata.max.age.ms", "metrics.recording.level", "num.standby.replicas", "poll.ms",
        "probing.rebalance.interval.ms", "receive.buffer.bytes", "reconnect.backoff.max.ms",
        "reconnect.backoff.ms", "request.timeout.ms", "retries", "retry.backoff.ms",
        "send.buffer.bytes", "session.timeout.ms", "state.cleanup.delay.ms", "task.timeout.ms",
        "topology.optimization", "transaction.timeout.ms",
    ]

    /// The beginnings of the names with which ksqlDB's servers route, buffer and retry queries.
    private static let families = [
        "ksql.query.pull.", "ksql.query.push.", "ksql.query.retry.", "ksql.suppress.buffer.",
        "request.ksql.",
    ]

    /// The name without what says for which of ksqlDB's clients it is.
    static func bare(_ name: String) -> String {
        let inner = name.trimmingPrefix("ksql.streams.")
        let client = ["consumer.", "producer."].first(where: inner.hasPrefix)
        return String(inner.dropFirst(client?.count ?? 0))
    }

    /// Why the setting has no effect; nil if it is not one of these.
    static func reasonToIgnore(_ name: String) -> String? {
        let bare = bare(name)
        if let reason = reasons[bare] { return reason }
        return tuning.contains(bare) || families.contains(where: name.hasPrefix)
            ? "it tunes a part of ksqlDB that does not exist here" : nil
    }
}
