internal import ApusConnectData
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives

/// How values with a schema appear in an index: their mapping, and the JSON that fits it.
struct IndexMapping {
    /// Whether a map with strings as keys is an object. Any other map is a list of objects with `key` and `value`.
    let hasCompactMaps: Bool

    func mapping(of schema: ConnectSchema?) -> JSONValue {
        guard let schema else { return ["type": "object"] }
        let type: String
        switch schema.kind {
        case _ where schema.logical == .decimal: type = "double"
        case _ where schema.logical != nil: type = "date"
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
        guard let preset = schema.parts.defaultValue, !preset.isNull,
            let json = try? JSONValue(bytes(of: ConnectDatum(schema, preset)))
        else { return ["type": .string(type)] }
        return ["type": .string(type), "null_value": json]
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
        case .null where schema.parts.defaultValue?.isNull == false:
            try write(schema.parts.defaultValue ?? .null, as: schema, into: &writer)
        case .bytes where schema.logical == .decimal:
            guard let number = ConnectDatum(schema, value).decimal else {
                throw ConnectError(.record, "a decimal is empty or too long, or has no valid scale")
            }
            try write(.double(number.double), as: nil, into: &writer)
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

    /// Creates the index if it is missing, and gives it the schema's mapping unless it has one, as from a template.
    func ensure(_ index: String, for schema: ConnectSchema, on servers: SearchServers) async throws
    {
        let path = "/" + HTTPAddress.escaped(index)
        func require(_ response: SearchServers.Response) throws {
            if response.isSuccess { return }
            throw ConnectError(
                .failure,
                "cannot set up the index \(index): \(response.summary); to leave that to the server, set "
                    + "schema.ignore=true")
        }
        var found = try await servers.call("GET", path + "/_mapping")
        if found.status == 404 {
            let created = try await servers.call("PUT", path)
            if created.errorType != "resource_already_exists_exception" { try require(created) }
            found = try await servers.call("GET", path + "/_mapping")
        }
        try require(found)
        let isMapped = found.json.members?.contains {
            $0.value["mappings"]?.members?.isEmpty == false
        }
        guard isMapped != true, let fields = mapping(of: schema)["properties"] else { return }
        let body: JSONValue = ["properties": fields]
        try require(try await servers.call("PUT", path + "/_mapping", body: body.bytes()))
    }
}
