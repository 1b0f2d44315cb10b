internal import ApusConnectData

/// Kafka's `SetSchemaMetadata`: gives the schema another name or version.
final class SetSchemaMetadata: DatumChange {
    private let name: String?
    private let version: Int?
    private let withDefaults: Bool
    private var schemas = SchemaCache<ConnectSchema>()

    init(_ settings: SettingsReader) {
        name = settings.optionalText("schema.name", "The new name.")
        version = settings.optionalInteger(
            "schema.version", in: 0...Int(Int32.max), "The new version.")
        withDefaults = settings.replacesNullWithDefault
        if name == nil, version == nil {
            settings.refuse("schema.name", "this setting or schema.version is required")
        }
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        guard let schema = datum.schema else {
            if datum.value.isNull { return datum }
            throw ConnectError(.record, "it needs a schema; use a converter that yields one")
        }
        let renamed = schemas.value(for: schema) {
            schema.with {
                $0.name = name ?? $0.name
                $0.version = version ?? $0.version
            }
        }
        guard case .structure = datum.value else { return ConnectDatum(renamed, datum.value) }
        return ConnectDatum(renamed, .structure(try datum.fieldValues(withDefaults: withDefaults)))
    }
}
