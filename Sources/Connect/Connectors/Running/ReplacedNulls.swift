internal import ApusConnectData

/// Finds the first null that the value's converter will write as its field's default, as Kafka's converters do. So a row
/// whose column is NULL reaches the topic with another value.
struct ReplacedNulls {
    /// The setting that prevents it; nil once there is nothing more to say.
    private var remedy: String?
    /// Whether a schema has an optional field with a default.
    private var isAffected = SchemaCache<Bool>()

    init(remedy: String?) { self.remedy = remedy }

    /// Returns a warning at most once.
    mutating func warning(for record: ConnectRecord) -> String? {
        guard let advice = remedy, let schema = record.value.schema,
            isAffected.value(for: schema, { Self.hasOptionalDefault(schema) }),
            let field = Self.replacedField(in: record.value.value, schema)
        else { return nil }
        remedy = nil
        return
            "a null in the field \(field) for \(record.topic) is written as that field's default, as Kafka Connect does; "
            + "to keep nulls, name value.converter in the connector, and set \(advice)"
    }

    private static func hasOptionalDefault(_ schema: ConnectSchema) -> Bool {
        schema.isOptional && schema.parts.defaultValue != nil
            || schema.fields.contains { hasOptionalDefault($0.schema) }
    }

    private static func replacedField(in value: ConnectValue, _ schema: ConnectSchema) -> String? {
        guard case .structure(let values) = value else { return nil }
        for (field, value) in zip(schema.fields, values) {
            if value.isNull, field.schema.parts.defaultValue?.isNull == false { return field.name }
            if let inner = replacedField(in: value, field.schema) { return inner }
        }
        return nil
    }
}
