/// What the name of a schema says about a date or a time, be it one of Kafka Connect or of Debezium.
package enum TimeMeaning: Sendable, Equatable {
    /// Days since 1970.
    case date
    /// Since midnight, in units of which a second has so many.
    case time(perSecond: Int64)
    /// Since 1970, likewise.
    case timestamp(perSecond: Int64)
    /// A date in ISO 8601, with a `Z` after it.
    case dateText
    /// A time of day in ISO 8601, with a `Z` or an offset.
    case timeText
    /// A date and a time in ISO 8601.
    case timestampText

    package init?(_ schema: ConnectSchema?) {
        switch (schema?.logical, schema?.name ?? "") {
        case (.date?, _), (_, "io.debezium.time.Date"): self = .date
        case (.time?, _), (_, "io.debezium.time.Time"): self = .time(perSecond: 1000)
        case (_, "io.debezium.time.MicroTime"): self = .time(perSecond: 1_000_000)
        case (_, "io.debezium.time.NanoTime"): self = .time(perSecond: 1_000_000_000)
        case (_, "io.debezium.time.IsoDate"): self = .dateText
        case (_, "io.debezium.time.IsoTime"), (_, "io.debezium.time.ZonedTime"): self = .timeText
        case (_, "io.debezium.time.IsoTimestamp"), (_, "io.debezium.time.ZonedTimestamp"):
            self = .timestampText
        default:
            guard let digits = schema?.timestampDigits else { return nil }
            self = .timestamp(perSecond: (0..<digits).reduce(Int64(1)) { unit, _ in unit * 10 })
        }
    }
}

extension ConnectSchema {
    /// Whether it is Debezium's struct of `scale` and `value`, for a column without a fixed scale.
    package var isVariableDecimal: Bool { name == "io.debezium.data.VariableScaleDecimal" }
}

extension ConnectDatum {
    /// The `op` of one of Debezium's change events. It is nil for any other value.
    package var changeOperation: String? {
        if let name = schema?.name, name.utf8.reversed().starts(with: "Envelope".utf8.reversed()) {
            return self["op"]?.value.text
        }
        // A row may have columns of these names, but hardly a nested source.
        guard let operation = self["op"]?.value.text, self["source"]?["connector"] != nil,
            self["after"] != nil || self["before"] != nil
        else { return nil }
        return operation
    }
}
