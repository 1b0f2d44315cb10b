internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `MaskField`: overwrites fields with the empty value of their type, or with a replacement. Null stays.
final class MaskField: DatumChange {
    private let names: [String]
    private let replacement: String?
    private let withDefaults: Bool
    private var spellings: FieldNames
    private var positions = SchemaCache<[Int]>()

    init(_ settings: SettingsReader) {
        names = settings.names("fields", "The fields to mask.")
        spellings = settings.fieldNames(names, hides: true)
        replacement = settings.optionalText(
            "replacement", "What numbers and strings are replaced by.")
        withDefaults = settings.replacesNullWithDefault
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        try spellings.check(datum)
        guard let schema = datum.schema else {
            var entries = try datum.entries()
            for name in names { try entries.change(name) { try mask($0, of: nil) } }
            return ConnectDatum(nil, .map(entries))
        }
        var values = try datum.fieldValues(withDefaults: withDefaults)
        for index in positions.value(for: schema, { names.compactMap(schema.index) }) {
            let field = schema.fields[index]
            values[index] = try ConnectError.naming(field.name) {
                try mask(values[index], of: field.schema)
            }
        }
        return ConnectDatum(schema, .structure(values))
    }

    private func mask(_ value: ConnectValue, of schema: ConnectSchema?) throws -> ConnectValue {
        func number(_ kind: ConnectSchema.Kind) -> ConnectValue? {
            try? ConnectDatum(nil, .string(replacement ?? "0")).cast(to: kind, rounds: true)
        }
        let masked: ConnectValue? =
            switch value {
            case .null: ConnectValue.null
            case .string: .string(replacement ?? "")
            case .integer where schema?.logical == nil: number(schema?.kind ?? .int64)
            case .float: number(.float)
            case .double, .number: number(.double)
            case .bytes:
                schema?.scale.flatMap {
                    BigDecimal((replacement ?? "0").utf8)?.rescaled(to: $0)
                }
                .map { .bytes($0.unscaled) }
            case _ where replacement != nil: nil
            case .integer: .integer(0)
            case .boolean: .boolean(false)
            case .array: .array([])
            case .map: .map([])
            case .structure: nil
            }
        guard let masked else {
            let how = replacement == nil ? "" : " with this replacement"
            throw ConnectError(
                .record,
                "\(value.kind) of this type cannot be masked\(how); ReplaceField can drop it")
        }
        return masked
    }
}
