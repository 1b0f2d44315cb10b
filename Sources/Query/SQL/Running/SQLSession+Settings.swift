internal import ApusPrimitives

extension SQLSession {
    private static let offsetReset = "auto.offset.reset"

    /// Throws unless there is such a setting.
    package static func requireSetting(_ name: String) throws(SQLError) {
        try requireSetting(name, at: TextPlace())
    }

    private static func requireSetting(_ name: String, at place: TextPlace) throws(SQLError) {
        if KSQLSettings.bare(name) == offsetReset || KSQLSettings.reasonToIgnore(name) != nil {
            return
        }
        throw .unsupported(
            "the setting '\(SQLValue.string(name).shortened)'", at: place,
            "there is only 'auto.offset.reset'")
    }

    /// The settings that have an effect, by ksqlDB's names.
    package var properties: [(name: String, value: String)] {
        [
            ("ksql.service.id", catalog.name),
            ("ksql.streams." + Self.offsetReset, followsFromStart ? "earliest" : "latest"),
            ("ksql.streams.processing.guarantee", "exactly_once_v2"),
        ]
    }

    /// Returns a warning if the setting has no effect.
    package mutating func set(_ name: String, to value: String) throws(SQLError) -> String? {
        try set(name, to: value, at: TextPlace())
    }

    mutating func set(_ name: String, to value: String, at place: TextPlace)
        throws(SQLError) -> String?
    {
        try Self.requireSetting(name, at: place)
        if let reason = KSQLSettings.reasonToIgnore(name) {
            return "'\(name.printable)' has no effect, because \(reason)"
        }
        guard case let value = value.lowercased(), value == "earliest" || value == "latest" else {
            throw SQLError("'\(name)' is 'earliest' or 'latest'", at: place)
        }
        followsFromStart = value == "earliest"
        return nil
    }
}
