internal import ApusConnectData
internal import ApusPrimitives
internal import LogCore

/// Kafka's `InsertField`: adds the record's topic, partition, offset or timestamp, or a fixed text, as fields.
final class InsertField: RecordTransform {
    /// The raw values begin the settings' names. The fields are added in this order.
    private enum Source: String, CaseIterable {
        case topic, partition, offset, timestamp
        case fixed = "static"

        func schema(isOptional: Bool) -> ConnectSchema {
            switch self {
            case .topic, .fixed: isOptional ? .optionalString : .string
            case .partition: ConnectSchema(.int32, isOptional: isOptional)
            case .offset: ConnectSchema(.int64, isOptional: isOptional)
            case .timestamp: ConnectSchema(.timestamp, isOptional: isOptional)
            }
        }
    }

    private let part: RecordPart
    private var added: [(source: Source, field: ConnectSchema.Field)] = []
    private let fixedText: String
    private let withDefaults: Bool
    private var schemas = SchemaCache<ConnectSchema>()

    init(_ settings: SettingsReader, _ part: RecordPart) {
        self.part = part
        for source in Source.allCases {
            let documentation = "The name of the field. It is optional unless the name ends with !."
            guard var name = settings.optionalText(source.rawValue + ".field", documentation) else {
                continue
            }
            let isRequired = name.last == "!"
            if isRequired || name.last == "?" { name.removeLast() }
            added.append((source, .init(name, source.schema(isOptional: !isRequired))))
        }
        let documentation = "The text of static.field."
        fixedText =
            settings.has("static.field")
            ? settings.presentText("static.value", documentation)
            : settings.optionalText("static.value", documentation) ?? ""
        withDefaults = settings.replacesNullWithDefault
        if added.isEmpty {
            settings.refuse(
                "static.field", "this setting or another that names a field is required")
        }
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        let datum = record[part]
        if datum.value.isNull { return record }
        guard let schema = datum.schema else {
            var entries = try datum.entries()
            for (source, field) in added {
                let value = try value(of: source, in: record)
                if value.isNull { continue }
                let old = entries[name: field.name]
                guard old.isNull || old.isIdentical(to: value) else {
                    throw ConnectError.repeatedField(field.name)
                }
                entries[name: field.name] = value
            }
            record[part].value = .map(entries)
            return record
        }
        var values = try datum.fieldValues(withDefaults: withDefaults)
        for (source, _) in added { values.append(try value(of: source, in: record)) }
        let wider = try schemas.value(for: schema) {
            try schema.replacingFields(schema.fields + added.map(\.field))
        }
        record[part] = ConnectDatum(wider, .structure(values))
        return record
    }

    private func value(of source: Source, in record: ConnectRecord) throws -> ConnectValue {
        switch source {
        case .topic: return .string(record.topic)
        case .partition: return record.partition.map { .integer(Int64($0)) } ?? .null
        case .timestamp: return record.timestamp.map(ConnectValue.integer) ?? .null
        case .fixed: return .string(fixedText)
        case .offset:
            guard let origin = record.origin else {
                throw ConnectError(
                    .record, "only a sink's records have offsets; remove offset.field")
            }
            return .integer(origin.raw.offset)
        }
    }
}
