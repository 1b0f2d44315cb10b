internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `HeaderFrom`: copies or moves fields to headers.
final class HeaderFrom: RecordTransform {
    private enum Operation: String, CaseIterable { case move, copy }

    private let part: RecordPart
    private let fields: [String]
    private let headers: [String]
    private let withDefaults: Bool
    /// nil if the fields stay.
    private let removal: ReplaceField?
    private var names: FieldNames
    private var positions = SchemaCache<[Int]>()

    init(_ settings: SettingsReader, _ part: RecordPart) {
        self.part = part
        fields = settings.names("fields", "The fields that become headers.")
        names = settings.fieldNames(fields)
        headers = settings.names("headers", "The name of each field's header.")
        withDefaults = settings.replacesNullWithDefault
        let operation = settings.requiredChoice("operation", or: Operation.copy, "move or copy.")
        removal =
            operation == .move ? ReplaceField(excluding: fields, withDefaults: withDefaults) : nil
        if fields.count != headers.count {
            settings.refuse("headers", "it must have as many elements as fields")
        }
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        let datum = record[part]
        let found: [ConnectDatum]
        if let schema = datum.schema {
            let values = try datum.fieldValues(withDefaults: withDefaults)
            found = try positions.value(for: schema) { try fields.map(schema.requiredIndex) }
                .map { ConnectDatum(schema.fields[$0].schema, values[$0]) }
        } else {
            let entries = try datum.entries()
            try names.check(datum)
            found = fields.map { ConnectDatum(nil, entries[name: $0]) }
        }
        record.headers += zip(headers, found).map { ConnectHeader($0, $1) }
        if let removal { record[part] = try removal.apply(datum) }
        return record
    }
}

/// Kafka's `InsertHeader`: adds a fixed header. An integer gets the narrowest type that holds it.
final class InsertHeader: RecordTransform {
    private let header: ConnectHeader

    init(_ settings: SettingsReader) {
        let name = settings.requiredText("header", "The header's name.")
        let text = settings.presentText("value.literal", "The header's value.")
        var datum = ConnectDatum(.string, .string(text))
        if let number = Int64(text), "\(number)" == text {
            let kind = ConnectSchema.Kind.allCases.first { $0.range?.contains(number) == true }
            datum = ConnectDatum(ConnectSchema(kind ?? .int64), .integer(number))
        } else if let flag = Bool(text) {
            datum = ConnectDatum(ConnectSchema(.boolean), .boolean(flag))
        } else if text == "null" {
            datum = .null
        }
        header = ConnectHeader(name, datum)
    }

    func apply(_ record: ConnectRecord) -> ConnectRecord? {
        var record = record
        record.headers.append(header)
        return record
    }
}

/// Kafka's `DropHeaders`.
final class DropHeaders: RecordTransform {
    private let names: [String]

    init(_ settings: SettingsReader) { names = settings.names("headers", "The headers to drop.") }

    func apply(_ record: ConnectRecord) -> ConnectRecord? {
        var record = record
        record.headers.removeAll { names.contains(exactly: $0.name) }
        return record
    }
}
