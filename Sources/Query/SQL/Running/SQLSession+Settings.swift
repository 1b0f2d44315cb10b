extension SQLSession {
    /// Settings of ksqlDB that scripts often have, and that change no result here.
    private static let needlessSettings = [
        "cache.max.bytes.buffering": "every change is emitted",
        "statestore.cache.max.bytes": "every change is emitted",
        "commit.interval.ms": "results are committed as soon as they are ready",
        "processing.guarantee": "queries always run exactly once",
        "max.task.idle.ms": "a join always waits for the records that its inputs have",
        "num.stream.threads": "each stage of a query has one thread",
        "ksql.query.pull.table.scan.enabled": "a query may always scan a table",
        "ksql.suppress.enabled": "EMIT FINAL is always allowed",
    ]

    /// Returns a warning if the setting has no effect.
    package mutating func set(_ name: String, to value: String) throws(SQLError) -> String? {
        try set(name, to: value, at: TextPlace())
    }

    mutating func set(_ name: String, to value: String, at place: TextPlace)
        throws(SQLError) -> String?
    {
        let bare = String(name.trimmingPrefix("ksql.streams."))
        if let reason = Self.needlessSettings[bare] {
            return "'\(name)' has no effect, because \(reason)"
        }
        guard bare == "auto.offset.reset" else {
            throw .unsupported(
                "the setting '\(SQLValue.string(name).shortened)'", at: place,
                "there is only 'auto.offset.reset'")
        }
        guard case let value = value.lowercased(), value == "earliest" || value == "latest" else {
            throw SQLError("'\(name)' is 'earliest' or 'latest'", at: place)
        }
        followsFromStart = value == "earliest"
        return nil
    }
}
