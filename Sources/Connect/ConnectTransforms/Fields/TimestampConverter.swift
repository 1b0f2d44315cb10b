internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `TimestampConverter`: converts between texts, Unix times and the logical types of times.
final class TimestampConverter: DatumChange {
    private enum Target: String, CaseIterable {
        case string, unix
        case date = "Date"
        case time = "Time"
        case timestamp = "Timestamp"
    }

    private enum Precision: String, CaseIterable {
        case seconds, milliseconds, microseconds, nanoseconds

        var perSecond: Int128 {
            switch self {
            case .seconds: 1
            case .milliseconds: 1000
            case .microseconds: 1_000_000
            case .nanoseconds: 1_000_000_000
            }
        }

        /// It rounds toward zero and saturates, as Java's `TimeUnit` does.
        func convert(_ time: Int64, to other: Precision) -> Int64 {
            self == other ? time : Int64(clamping: Int128(time) * other.perSecond / perSecond)
        }
    }

    /// nil stands for the whole key or value.
    private let field: String?
    private let target: Target
    private let precision: Precision
    private let format: SimpleDateFormat?
    private let withDefaults: Bool
    private var plans = SchemaCache<(schema: ConnectSchema, index: Int?)>()

    init(_ settings: SettingsReader) {
        field = settings.optionalText(
            "field", "The field with the time. Without it, the whole is converted.")
        target = settings.requiredChoice(
            "target.type", or: Target.unix, "string, unix, Date, Time or Timestamp.")
        precision = settings.choice(
            "unix.precision", default: Precision.milliseconds, "The unit of Unix times.")
        let pattern = settings.optionalText("format", "The SimpleDateFormat pattern of texts.")
        format = pattern.flatMap { text in
            settings.checking("format") { try SimpleDateFormat(text, host: settings.host) }
        }
        withDefaults = settings.replacesNullWithDefault
        if target == .string, pattern == nil {
            settings.refuse("format", "it is required for the type string")
        }
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        let plan = datum.schema.map { schema in plans.value(for: schema) { makePlan(schema) } }
        guard let field, !datum.value.isNull else {
            return ConnectDatum(plan?.schema, try convert(datum))
        }
        guard let plan, let schema = datum.schema else {
            var entries = try datum.entries()
            entries[name: field] = try ConnectError.naming(field) {
                try convert(ConnectDatum(nil, entries[name: field]))
            }
            return ConnectDatum(nil, .map(entries))
        }
        var values = try datum.fieldValues(withDefaults: withDefaults)
        if let index = plan.index {
            values[index] = try ConnectError.naming(field) {
                try convert(ConnectDatum(schema.fields[index].schema, values[index]))
            }
        }
        return ConnectDatum(plan.schema, .structure(values))
    }

    private func makePlan(_ schema: ConnectSchema) -> (ConnectSchema, Int?) {
        guard let field else { return (targetSchema(isOptional: schema.isOptional), nil) }
        guard let index = schema.index(of: field) else { return (schema, nil) }
        let changed = schema.with {
            $0.fields[index].schema = targetSchema(
                isOptional: schema.fields[index].schema.isOptional)
            $0.defaultValue = nil
        }
        return (changed, index)
    }

    private func targetSchema(isOptional: Bool) -> ConnectSchema {
        switch target {
        case .string: ConnectSchema(ConnectSchema.Kind.string, isOptional: isOptional)
        case .unix: ConnectSchema(.int64, isOptional: isOptional)
        case .date: ConnectSchema(.date, isOptional: isOptional)
        case .time: ConnectSchema(.time, isOptional: isOptional)
        case .timestamp: ConnectSchema(.timestamp, isOptional: isOptional)
        }
    }

    private func convert(_ datum: ConnectDatum) throws -> ConnectValue {
        if datum.value.isNull { return .null }
        let time = try milliseconds(of: datum)
        let day = time.floorDivided(by: SimpleDateFormat.millisecondsInDay)
        switch target {
        case .string: return .string(try requiredFormat().text(of: time))
        case .unix: return .integer(Precision.milliseconds.convert(time, to: precision))
        case .timestamp: return .integer(time)
        case .time: return .integer(day.remainder)
        case .date:
            guard let days = Int32(exactly: day.quotient) else {
                throw ConnectError(
                    .record, "the time is too far away for a date; check unix.precision")
            }
            return .integer(Int64(days))
        }
    }

    private func milliseconds(of datum: ConnectDatum) throws -> Int64 {
        switch (datum.value, datum.schema?.logical) {
        case (.string(let text), _): return try requiredFormat().time(of: text)
        case (.integer(let days), .date?): return days &* SimpleDateFormat.millisecondsInDay
        case (.integer(let time), .time?), (.integer(let time), .timestamp?): return time
        case (.integer(let time), _) where datum.schema?.kind ?? .int64 == .int64:
            return precision.convert(time, to: .milliseconds)
        default:
            let type = datum.schema?.kind.rawValue ?? datum.value.kind
            throw ConnectError(
                .record,
                "a time must be a string, an int64 or one of Kafka's Date, Time and Timestamp, not \(type)"
            )
        }
    }

    private func requiredFormat() throws -> SimpleDateFormat {
        guard let format else {
            throw ConnectError(.record, "the time is a text, so the setting format is required")
        }
        return format
    }
}
