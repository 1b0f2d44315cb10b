package import ApusJSONText

// A schema as Kafka's `JsonConverter` writes it.

extension ConnectSchema {
    package var json: JSONValue { .object(members) }

    private var members: JSONMembers {
        var members: JSONMembers = ["type": .string(kind.rawValue)]
        members["keys"] = parts.key?.json
        members[kind == .map ? "values" : "items"] = element?.json
        if kind == .structure {
            members["fields"] = .array(
                fields.map { field in
                    var own = field.schema.members
                    own["field"] = .string(field.name)
                    return .object(own)
                })
        }
        members["optional"] = .bool(isOptional)
        members["name"] = name.map(JSONValue.string)
        members["version"] = parts.version.map(JSONValue.integer)
        members["doc"] = parts.doc.map(JSONValue.string)
        if !parts.parameters.isEmpty {
            members["parameters"] = .object(
                JSONMembers(parts.parameters.map { ($0.name, .string($0.value)) }))
        }
        members["default"] = parts.defaultValue.flatMap {
            try? JSONValue(JSONEncoding().bytes(of: ConnectDatum(self, $0)))
        }
        return members
    }

    /// The depth of the JSON bounds that of the schema.
    package convenience init(json: JSONValue) throws(ConnectError) {
        guard let kind = json["type"]?.text.flatMap(Kind.init) else {
            throw ConnectError(
                .record,
                "a schema's type must be one of \(Kind.allCases.map(\.rawValue).joined(separator: ", "))"
            )
        }
        func nested(_ name: String) throws(ConnectError) -> ConnectSchema? {
            guard let inner = json[name] else {
                throw ConnectError(
                    .record, "the schema of \(kind == .map ? "a map" : "an array") lacks \(name)")
            }
            return inner.isNull ? nil : try ConnectSchema(json: inner)
        }
        var parts = Parts(
            kind: kind, isOptional: json["optional"]?.flag ?? false, name: json["name"]?.text,
            version: json["version"]?.int, doc: json["doc"]?.text)
        parts.parameters = (json["parameters"]?.members ?? [:]).map {
            Parameter($0.name, $0.value.text ?? $0.value.compact)
        }
        if kind == .array { parts.element = try nested("items") }
        if kind == .map {
            parts.key = try nested("keys")
            parts.element = try nested("values")
        }
        if kind == .structure { parts.fields = try Self.fields(json["fields"]?.elements) }
        if let preset = json["default"], !preset.isNull {
            // A schema may have thousands of defaults, so each gets little room.
            var room = 16 << 10
            parts.defaultValue = try JSONDecoding().value(
                of: preset, as: ConnectSchema(parts), room: &room)
        }
        self.init(parts)
    }

    private static func fields(_ elements: [JSONValue]?) throws(ConnectError) -> [Field] {
        guard let elements else {
            throw ConnectError(.record, "the schema of a struct lacks its fields")
        }
        var fields: [Field] = []
        var names = JSONMembers()
        for element in elements {
            guard let name = element["field"]?.text, names[name] == nil else {
                throw ConnectError(
                    .record, "each field of a struct's schema needs a name of its own, as \"field\""
                )
            }
            names[name] = .null
            fields.append(Field(name, try ConnectSchema(json: element)))
        }
        return fields
    }
}
