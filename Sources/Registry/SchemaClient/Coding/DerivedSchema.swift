internal import ApusJSONText

/// The Avro schema of a plain struct: a record with its name and a field for each property.
///
/// An optional is a union with null, and has the default null. Other defaults cannot be seen, so to
/// add a property that is not optional, write the schema.
///
/// - Parameter namespace: nil for none.
/// - Throws: a `SchemaRegistryError` that names a type for which none can be derived.
public func avroSchema(of type: (some Decodable).Type, namespace: String? = nil) throws -> String {
    var derivation = Derivation(namespace: namespace)
    // A value that is nil is Kafka's null, not Avro's.
    let root = (type as? any OptionalValue.Type)?.wrapped ?? type
    return try derivation.schema(of: root, depth: 0).compact
}

private struct Derivation {
    let namespace: String?
    /// The records and enums so far. Their names are ASCII.
    var defined: [String: ObjectIdentifier] = [:]

    mutating func schema(of type: Any.Type, depth: Int) throws -> JSONValue {
        guard depth < 50, advice(on: type).isEmpty else { throw TypeProbe.refusal(of: type) }
        if let scalar = type as? any AvroScalar.Type { return scalar.avroSchema }
        if let optional = type as? any OptionalValue.Type {
            let inner = try schema(of: optional.wrapped, depth: depth + 1)
            return inner.elements == nil ? ["null", inner] : inner
        }
        if let collection = type as? any AvroCollection.Type {
            let element = try schema(of: collection.element, depth: depth + 1)
            if collection.isMap { return ["type": "map", "values": element] }
            return ["type": "array", "items": element]
        }
        // A generic type's name has brackets.
        let words = "\(type)".split { !$0.isASCII || !($0.isLetter || $0.isNumber || $0 == "_") }
        let name = words.joined(separator: "_")
        if defined[name] == ObjectIdentifier(type) { return .string(name) }
        if let enumeration = type as? any CaseIterable.Type {
            let symbols = cases(of: enumeration).map { ($0 as? any RawRepresentable)?.rawValue }
            if let symbols = symbols as? [String] {
                var members = try define(type, as: "enum", name)
                members["symbols"] = .array(symbols.map(JSONValue.string))
                return .object(members)
            }
            if let raw = symbols.first as? any AvroScalar { return Swift.type(of: raw).avroSchema }
        }
        return try probe(type, name, depth: depth)
    }

    private mutating func probe(_ type: Any.Type, _ name: String, depth: Int) throws -> JSONValue {
        guard let decodable = type as? any Decodable.Type, !name.hasPrefix("Dictionary_") else {
            throw TypeProbe.refusal(of: type)
        }
        let probe = TypeProbe()
        do { _ = try decodable.init(from: probe) } catch {
            throw error as? SchemaRegistryError ?? TypeProbe.refusal(of: type)
        }
        if let wrapped = probe.wrapped { return try schema(of: wrapped, depth: depth + 1) }
        var members = try define(type, as: "record", name)
        let fields = try probe.properties.map { property -> JSONValue in
            let schema = try schema(of: property.type, depth: depth + 1)
            var field: JSONMembers = ["name": .string(property.name), "type": schema]
            if schema.elements != nil { field["default"] = .null }
            return .object(field)
        }
        members["fields"] = .array(fields)
        return .object(members)
    }

    private mutating func define(_ type: Any.Type, as kind: String, _ name: String) throws
        -> JSONMembers
    {
        guard defined.updateValue(ObjectIdentifier(type), forKey: name) == nil else {
            throw SchemaRegistryError(
                .invalidSchema, "two types are named \(name); rename one, or write the schema")
        }
        var members: JSONMembers = ["type": .string(kind), "name": .string(name)]
        members["namespace"] = namespace.map(JSONValue.string)
        return members
    }
}
