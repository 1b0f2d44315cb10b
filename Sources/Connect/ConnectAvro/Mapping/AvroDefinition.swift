internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Writes the Avro schema of a Connect schema.
///
/// A named type is defined where it first occurs. Another type that wants the same name gets a number after it.
struct AvroDefinition {
    private typealias Parameter = AvroMapping.Parameter

    private let mapping: AvroMapping
    private var walk = SchemaWalk()
    /// For each name that was wanted, its different types in order.
    private var variants: [ExactString: [(type: ConnectSchema, name: AvroName)]] = [:]
    private var usedNames: Set<ExactString> = []

    /// Returns its text, and the full name of its record if it is one.
    static func of(_ schema: ConnectSchema, _ mapping: AvroMapping) throws -> (
        text: String, name: String?
    ) {
        var definition = AvroDefinition(mapping)
        let text = try definition.type(of: schema, in: "").compact
        let isRecord = schema.kind == .structure && !schema.isAvroUnion
        return (
            text, isRecord ? try definition.fullName(schema.name ?? AvroMapping.unnamed).full : nil
        )
    }

    private init(_ mapping: AvroMapping) { self.mapping = mapping }

    /// A field's default belongs to a union's first branch, so null comes first unless there is another default.
    private mutating func type(of schema: ConnectSchema, in namespace: String) throws -> JSONValue {
        var branches: [JSONValue] = []
        for branch in schema.isAvroUnion ? schema.fields.map(\.schema) : [schema] {
            branches.append(try required(branch, in: namespace))
        }
        guard schema.isOptional else { return schema.isAvroUnion ? .array(branches) : branches[0] }
        return .array(Self.preset(of: schema) == nil ? ["null"] + branches : branches + ["null"])
    }

    private mutating func required(_ schema: ConnectSchema, in namespace: String) throws
        -> JSONValue
    {
        try walk.enter()
        defer { walk.leave() }
        let plain = try bare(schema, in: namespace)
        guard var members = plain.members else { return plain }
        if mapping.keepsMetadata { addMetadata(of: schema, to: &members) }
        addLogicalType(of: schema, to: &members)
        for parameter in schema.parts.parameters where parameter.name.hasPrefix("avro") {
            members[parameter.name] = .string(parameter.value)
        }
        return members.count == 1 ? members[0].value : .object(members)
    }

    /// An object, or the name of a type that is defined already.
    private mutating func bare(_ schema: ConnectSchema, in namespace: String) throws -> JSONValue {
        switch schema.kind {
        case .int8, .int16, .int32: return ["type": "int"]
        case .int64: return ["type": "long"]
        case .float, .double, .boolean: return ["type": .string(schema.kind.rawValue)]
        case .string: return try enumeration(schema, in: namespace) ?? ["type": "string"]
        case .bytes:
            guard let name = schema.name,
                let size = schema.parameter(Parameter.fixedSize).flatMap({ Int32($0) })
            else { return ["type": "bytes"] }
            return try named("fixed", name, schema, in: namespace) { _, _ in
                ["size": .integer(size)]
            }
        case .array:
            return ["type": "array", "items": try type(of: part(schema.element), in: namespace)]
        case .map where mapping.isAvroMap(schema):
            return ["type": "map", "values": try type(of: part(schema.element), in: namespace)]
        case .map: return ["type": "array", "items": try entry(of: schema, in: namespace)]
        case .structure:
            return try record(schema, schema.name ?? AvroMapping.unnamed, in: namespace)
        }
    }

    private func part(_ schema: ConnectSchema?) throws -> ConnectSchema {
        guard let schema else {
            throw ConnectError(.record, "an array or a map has no schema for its contents")
        }
        return schema
    }

    // MARK: Named types

    private mutating func entry(of map: ConnectSchema, in namespace: String) throws -> JSONValue {
        let pair = ConnectSchema(
            .structure,
            fields: [.init("key", try part(map.parts.key)), .init("value", try part(map.element))])
        let json = try record(pair, map.name ?? AvroMapping.mapEntry, in: namespace)
        guard var members = json.members, map.name != nil || members["name"] != "MapEntry" else {
            return json
        }
        members["connect.internal.type"] = "MapEntry"
        return .object(members)
    }

    private mutating func record(_ schema: ConnectSchema, _ name: String, in namespace: String)
        throws -> JSONValue
    {
        try named("record", name, schema, in: namespace) { definition, name in
            var fields: [JSONValue] = []
            for field in schema.fields {
                fields.append(try definition.field(field, of: schema, in: name.namespace))
            }
            var members = JSONMembers()
            members["doc"] = schema.parameter(Parameter.recordDoc).map(JSONValue.string)
            members["fields"] = .array(fields)
            return members
        }
    }

    private mutating func field(
        _ field: ConnectSchema.Field, of record: ConnectSchema, in namespace: String
    ) throws -> JSONValue {
        var members: JSONMembers = ["name": .string(try valid(field.name))]
        members["type"] = try naming(field.name) { try type(of: field.schema, in: namespace) }
        members["doc"] = record.parameter(Parameter.fieldDoc(field.name)).map(JSONValue.string)
        // Java writes a float with a double's digits here, and a registry finds a schema by its text.
        members["default"] =
            Self.preset(of: field.schema).map { json(of: Self.widened($0), field.schema) }
            ?? (field.schema.isOptional ? .null : nil)
        return .object(members)
    }

    private mutating func enumeration(_ schema: ConnectSchema, in namespace: String) throws
        -> JSONValue?
    {
        guard mapping.isEnhanced, let name = schema.parameter(Parameter.enumeration) else {
            return nil
        }
        return try named("enum", name, schema, in: namespace) { _, name in
            let symbols = schema.parts.parameters.filter {
                $0.name.exact.hasPrefix(Parameter.enumeration + ".")
            }
            var members = JSONMembers()
            members["doc"] = schema.parameter(Parameter.enumDoc(name.short)).map(JSONValue.string)
            members["symbols"] = .array(symbols.map { .string($0.value) })
            members["default"] = schema.parameter(Parameter.enumDefault(name.short)).map(
                JSONValue.string)
            return members
        }
    }

    private mutating func named(
        _ kind: String, _ wanted: String, _ schema: ConnectSchema, in namespace: String,
        contents: (inout Self, AvroName) throws -> JSONMembers
    ) throws -> JSONValue {
        // What belongs to one use of the type does not make another type.
        let type = schema.with {
            $0.isOptional = false
            $0.defaultValue = nil
            $0.parameters.removeAll { $0.name == Parameter.hasFieldDefault }
            // Nor do a named struct's notes. A number in its name would change when an earlier column is dropped.
            if $0.kind == .structure, $0.name != nil { ($0.parameters, $0.doc) = ([], nil) }
        }
        if let known = variants[wanted]?.first(where: { $0.type == type })?.name {
            return .string(known.namespace.exact == namespace.exact ? known.short : known.full)
        }
        let first = try fullName(wanted)
        var name = first
        var number = max(variants[wanted]?.count ?? 0, 1)
        while !usedNames.insert(name.full).inserted {
            number += 1
            name = AvroName("\(first.full)\(number)", in: "")
        }
        variants[wanted.exact, default: []].append((type, name))
        var members: JSONMembers = ["type": .string(kind), "name": .string(name.short)]
        if name.namespace.exact != namespace.exact {
            members["namespace"] = .string(name.namespace)
        }
        for member in try contents(&self, name) { members[member.name] = member.value }
        return .object(members)
    }

    /// Like Java, it takes any namespace, because Debezium's has the topic's prefix.
    private func fullName(_ name: String) throws -> AvroName {
        let given = AvroName(name, in: "")
        let parts = given.namespace.split(separator: ".").map { mapping.avroName(String($0)) }
        return AvroName(try valid(given.short), in: parts.joined(separator: "."))
    }

    private func valid(_ name: String) throws -> String {
        let result = mapping.avroName(name)
        if AvroName.isAllowed(result) { return result }
        throw ConnectError(
            .record,
            "Avro does not allow the name '\(name.abridged)'; rename it, or set the converter's scrub.invalid.names=true"
        )
    }

    // MARK: Properties

    private func addMetadata(of schema: ConnectSchema, to members: inout JSONMembers) {
        let parameters = schema.parts.parameters.filter { $0.name != Parameter.hasFieldDefault }
        members["connect.doc"] = schema.parts.doc.map(JSONValue.string)
        members["connect.version"] = schema.parts.version.map { .integer($0) }
        if !parameters.isEmpty {
            members["connect.parameters"] = .object(
                JSONMembers(parameters.map { ($0.name, .string($0.value)) }))
        }
        if parameters.count == schema.parts.parameters.count {
            members["connect.default"] = Self.preset(of: schema).map { json(of: $0, schema) }
        }
        members["connect.name"] = schema.name.map(JSONValue.string)
        if schema.kind == .int8 || schema.kind == .int16 {
            members["connect.type"] = .string(schema.kind.rawValue)
        }
    }

    private func addLogicalType(of schema: ConnectSchema, to members: inout JSONMembers) {
        switch schema.logical {
        case .date?: members["logicalType"] = "date"
        case .time?: members["logicalType"] = "time-millis"
        case .timestamp?: members["logicalType"] = "timestamp-millis"
        case .decimal?:
            let precision = schema.parameter(Parameter.precision).flatMap { Int($0) }
            members["scale"] = .integer(schema.scale ?? 0)
            members["precision"] = .integer(precision ?? AvroMapping.defaultPrecision)
            members["logicalType"] = "decimal"
        case nil: break
        }
    }

    private static func preset(of schema: ConnectSchema) -> ConnectValue? {
        schema.parts.defaultValue.flatMap { $0.isNull ? nil : $0 }
    }

    private static func widened(_ value: ConnectValue) -> ConnectValue {
        if case .float(let number) = value { .double(Double(number)) } else { value }
    }

    /// A value as Avro writes a default.
    private func json(of value: ConnectValue, _ schema: ConnectSchema?) -> JSONValue {
        switch value {
        case .null: return .null
        case .boolean(let flag): return .bool(flag)
        case .integer(let number): return .integer(number)
        case .number(let text): return .number(text)
        case .string(let text): return .string(text)
        case .float, .double:
            let text = ConnectDatum(nil, value).javaText
            return Double(text)?.isFinite == true ? .number(text) : .string(text)
        case .bytes(let bytes):
            return .string(String(String.UnicodeScalarView(bytes.array.map(Unicode.Scalar.init))))
        case .array(let elements): return .array(elements.map { json(of: $0, schema?.element) })
        case .map(let entries):
            let pairs = entries.map {
                (json(of: $0.key, schema?.parts.key), json(of: $0.value, schema?.element))
            }
            return schema.map(mapping.isAvroMap) == true
                ? .object(JSONMembers(pairs.map { ($0.text ?? "", $1) }))
                : .array(pairs.map { ["key": $0, "value": $1] })
        case .structure(let values):
            let members = zip(schema?.fields ?? [], values).map {
                (mapping.avroName($0.name), json(of: $1, $0.schema))
            }
            return schema?.isAvroUnion == true
                ? members.first { !$1.isNull }?.1 ?? .null : .object(JSONMembers(members))
        }
    }
}
