internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `Flatten`: lifts nested fields to the top, under their joined names. Arrays stay as they are.
///
/// Bound: the joined names of one record have 16 MiB. The converters bound the depth.
final class Flatten: DatumChange {
    private static let mostNameBytes = 16 << 20

    private let delimiter: String
    private let withDefaults: Bool
    private var schemas = SchemaCache<ConnectSchema>()
    private var nameBytes = 0

    init(_ settings: SettingsReader) {
        delimiter = settings.text("delimiter", default: ".", "What joins the names.")
        withDefaults = settings.replacesNullWithDefault
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        nameBytes = 0
        guard let schema = datum.schema else {
            var flat: [ConnectEntry] = []
            try add(try datum.entries(), under: nil, to: &flat)
            try flat.requireDistinctNames()
            return ConnectDatum(nil, .map(flat))
        }
        var values: [ConnectValue] = []
        try addValues(of: datum, to: &values)
        let flat = try schemas.value(for: schema) {
            try schema.replacingFields(fields(of: schema, under: nil))
        }
        return ConnectDatum(flat, .structure(values))
    }

    private func join(_ outer: String?, _ name: String) throws -> String {
        let joined = outer.map { $0 + delimiter + name } ?? name
        nameBytes += joined.utf8.count
        guard nameBytes <= Self.mostNameBytes else {
            throw ConnectError(
                .record, "the joined names have more than \(Self.mostNameBytes >> 20) MiB")
        }
        return joined
    }

    private func add(_ entries: [ConnectEntry], under outer: String?, to flat: inout [ConnectEntry])
        throws
    {
        for entry in entries {
            let name = try join(outer, ConnectDatum(nil, entry.key).javaText)
            if case .map(let inner) = entry.value {
                try add(inner, under: name, to: &flat)
            } else {
                flat.append(ConnectEntry(.string(name), entry.value))
            }
        }
    }

    private func addValues(of datum: ConnectDatum, to flat: inout [ConnectValue]) throws {
        let values = datum.value.isNull ? nil : try datum.fieldValues(withDefaults: withDefaults)
        for (index, field) in (datum.schema?.fields ?? []).enumerated() {
            let value = values?[index] ?? .null
            if field.schema.kind == .structure {
                try addValues(of: ConnectDatum(field.schema, value), to: &flat)
            } else {
                flat.append(value)
            }
        }
    }

    /// A field is optional if a struct around it is. Without a default of its own, it has its part of the struct's.
    private func fields(of schema: ConnectSchema, under outer: String?) throws -> [ConnectSchema
        .Field]
    {
        try schema.fields.flatMap { field -> [ConnectSchema.Field] in
            let name = try join(outer, field.name)
            guard field.schema.kind != .map else {
                throw ConnectError(
                    .record,
                    "\(name.prefix(100)): a map with a schema cannot be flattened; exclude it with ReplaceField"
                )
            }
            let inherited = schema.parts.defaultValue.flatMap {
                ConnectDatum(schema, $0)[field.name]?.value
            }
            let own = field.schema.with {
                $0.isOptional = $0.isOptional || schema.isOptional
                if $0.defaultValue == nil, inherited?.isNull == false {
                    $0.defaultValue = inherited
                }
            }
            return own.kind == .structure ? try fields(of: own, under: name) : [.init(name, own)]
        }
    }
}
