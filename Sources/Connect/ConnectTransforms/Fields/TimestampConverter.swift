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

        var digits: Int {
            switch self {
            case .seconds: 0
            case .milliseconds: 3
            case .microseconds: 6
            case .nanoseconds: 9
            }
        }
    }

    /// nil stands for the whole key or value.
    private let field: String?
    private let target: Target
    private let precision: Precision
    /// Otherwise a schema's name says which unit a number has.
    private let isPrecisionGiven: Bool
    private let rounds: Bool
    private var names: FieldNames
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
        isPrecisionGiven = settings.has("unix.precision")
        rounds = settings.allowsRounding
        names = settings.fieldNames(field.map { [$0] } ?? [])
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
        try names.check(datum)
        guard let plan, let schema = datum.schema else {
            var entries = try datum.entries()
            try entries.change(field) { try convert(ConnectDatum(nil, $0)) }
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
        let (count, digits) = try time(of: datum)
        if target == .unix {
            return .integer(
                try Self.rescale(count, from: digits, to: precision.digits, rounds: !needsFraction))
        }
        // Whoever names a finer unit and a type of milliseconds has asked for the cut.
        let isCut = !needsFraction || isPrecisionGiven && target != .string
        let time = try Self.rescale(count, from: digits, to: 3, rounds: isCut)
        let day = time.floorDivided(by: SimpleDateFormat.millisecondsInDay)
        switch target {
        case .string: return .string(try requiredFormat().text(of: time))
        case .unix, .timestamp: return .integer(time)
        case .time: return .integer(day.remainder)
        case .date:
            guard let days = Int32(exactly: day.quotient) else { throw Self.tooFar }
            return .integer(Int64(days))
        }
    }

    /// Whether digits below a millisecond would be lost unasked.
    private var needsFraction: Bool {
        switch target {
        case .date: false
        case .string: !rounds && format?.fractionDigits ?? 0 > 3
        case .unix: !rounds && precision != .seconds
        case .time, .timestamp: !rounds
        }
    }

    private static var tooFar: ConnectError {
        ConnectError(.record, "the time is too far away for the target type; check unix.precision")
    }

    private static var tooFine: ConnectError {
        ConnectError(
            .record,
            "the time would lose the digits below a millisecond; if they may go, set the transform's allow.rounding=true"
        )
    }

    /// The same time with other digits of a second. Rounding goes to the earlier time.
    private static func rescale(_ count: Int64, from digits: Int, to wanted: Int, rounds: Bool)
        throws -> Int64
    {
        let factor = (0..<abs(digits - wanted)).reduce(Int64(1)) { factor, _ in factor * 10 }
        guard wanted < digits else {
            let (product, overflows) = count.multipliedReportingOverflow(by: factor)
            if overflows { throw tooFar }
            return product
        }
        let (quotient, remainder) = count.floorDivided(by: factor)
        guard rounds || remainder == 0 else { throw tooFine }
        return quotient
    }

    /// A count since 1970, and how many digits of a second that has.
    private func time(of datum: ConnectDatum) throws -> (count: Int64, digits: Int) {
        switch (datum.value, datum.schema?.logical) {
        case (.string(let text), _):
            let format = try requiredFormat()
            let time = try format.time(of: text)
            if needsFraction, format.dropsDigits(of: text, readAs: time) { throw Self.tooFine }
            return (time, 3)
        case (.integer(let days), .date?): return (days &* SimpleDateFormat.millisecondsInDay, 3)
        case (.integer(let time), .time?), (.integer(let time), .timestamp?): return (time, 3)
        case (.integer(let time), _) where datum.schema?.kind ?? .int64 == .int64:
            let named = isPrecisionGiven ? nil : datum.schema?.timestampDigits
            return (time, named ?? precision.digits)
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
