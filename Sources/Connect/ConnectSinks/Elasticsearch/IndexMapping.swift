internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// How values with a schema appear in an index: their mapping, and the JSON that fits it.
struct IndexMapping {
    /// Whether a map with strings as keys is an object. Any other map is a list of objects with `key` and `value`.
    let hasCompactMaps: Bool

    func mapping(of schema: ConnectSchema?) -> JSONValue {
        guard let schema else { return ["type": "object"] }
        if schema.isAnyDecimal { return Self.mapping(ofDecimal: schema) }
        switch TimeMeaning(schema) {
        case .time?, .timeText?: return ["type": "keyword"]
        case _?: return ["type": "date"]
        case nil: break
        }
        let type: String
        switch schema.kind {
        case .int8: type = "byte"
        case .int16: type = "short"
        case .int32: type = "integer"
        case .int64: type = "long"
        case .float, .double, .boolean: type = schema.kind.rawValue
        case .bytes: return ["type": "binary"]
        case .string:
            return [
                "type": "text", "fields": ["keyword": ["type": "keyword", "ignore_above": 256]],
            ]
        case .array: return mapping(of: schema.element)
        case .map where isObject(schema): return ["type": "object"]
        case .map:
            let (key, value) = (mapping(of: schema.parts.key), mapping(of: schema.element))
            return ["properties": ["key": key, "value": value]]
        case .structure:
            let fields = schema.fields.map { ($0.name, mapping(of: $0.schema)) }
            return ["properties": .object(JSONMembers(fields))]
        }
        return ["type": .string(type)]
    }

    /// A double has any number of 15 digits. Longer ones can be searched in the field `exact`.
    private static func mapping(ofDecimal schema: ConnectSchema) -> JSONValue {
        let precision = schema.parameter("connect.decimal.precision").flatMap { Int($0) } ?? .max
        if precision <= 15 { return ["type": "double"] }
        return ["type": "double", "fields": ["exact": ["type": "keyword", "ignore_above": 1024]]]
    }

    /// The properties of the dates and decimals that an object's mapping lacks. It is nil if there are none, or if that
    /// mapping has its own rules for new fields.
    func additions(to stored: JSONValue, for schema: ConnectSchema) -> JSONValue? {
        guard ["dynamic", "dynamic_templates", "enabled", "type"].allSatisfy({ stored[$0] == nil })
        else { return nil }
        var added = JSONMembers()
        for field in schema.fields where field.schema.hasDatesOrDecimals {
            guard let inner = stored.mapping(of: field.name) else {
                added[field.name] = mapping(of: field.schema)
                continue
            }
            if let more = additions(to: inner, for: field.schema.element ?? field.schema) {
                added[field.name] = ["properties": more]
            }
        }
        return added.isEmpty ? nil : .object(added)
    }

    func bytes(of datum: ConnectDatum) throws(ConnectError) -> Bytes {
        var writer = JSONWriter()
        try write(datum.value, as: datum.schema, into: &writer)
        return writer.finish()
    }

    private func isObject(_ map: ConnectSchema) -> Bool {
        hasCompactMaps && map.parts.key?.kind == .string
    }

    private func write(
        _ value: ConnectValue, as schema: ConnectSchema?, into writer: inout JSONWriter
    )
        throws(ConnectError)
    {
        guard let schema else {
            return writer.write(json: try JSONEncoding().bytes(of: ConnectDatum(nil, value)))
        }
        switch value {
        case .array(let elements):
            writer.beginArray()
            for element in elements { try write(element, as: schema.element, into: &writer) }
            writer.endArray()
        case .map(let entries) where isObject(schema):
            writer.beginObject()
            for entry in entries {
                writer.name(entry.key.text ?? "null")
                try write(entry.value, as: schema.element, into: &writer)
            }
            writer.endObject()
        case .map(let entries):
            writer.beginArray()
            for entry in entries {
                writer.beginObject()
                writer.name(plain: "key")
                try write(entry.key, as: schema.parts.key, into: &writer)
                writer.name(plain: "value")
                try write(entry.value, as: schema.element, into: &writer)
                writer.endObject()
            }
            writer.endArray()
        case .structure(let values) where values.count == schema.fields.count:
            writer.beginObject()
            for (field, value) in zip(schema.fields, values) {
                writer.name(field.name)
                do { try write(value, as: field.schema, into: &writer) } catch {
                    throw error.within(field: field.name)
                }
            }
            writer.endObject()
        default: writer.write(json: try JSONEncoding().bytes(of: ConnectDatum(schema, value)))
        }
    }
}
