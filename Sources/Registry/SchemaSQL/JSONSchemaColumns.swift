internal import ApusJSONText
internal import ApusSQL
internal import ApusSchemas

/// The types of a JSON Schema as those of SQL. Kafka Connect's keywords give the finer types and the order of fields.
struct JSONSchemaColumns {
    let schema: JSONSchema
    let walk: TypeWalk

    func type(of index: Int?) throws -> SQLType {
        guard let type = try index.flatMap(statedType) else {
            throw TypeWalk.refusal("the schema states no type")
        }
        return type
    }

    /// nil if the subschema names no type besides null.
    private func statedType(of index: Int) throws -> SQLType? {
        try walk.visit(index) {
            let node = schema[index]
            let branches = Set(try node.branches.compactMap(statedType))
            if branches.count > 1 { throw Self.ambiguous }
            let parts = try [ownType(of: node), branches.first] + node.allOf.map(statedType)
            return try parts.compactMap { $0 }.reduce(nil, Self.merged)
        }
    }

    private static var ambiguous: SchemaError {
        TypeWalk.refusal("the value may have several types")
    }

    /// The type of a value that satisfies two subschemas.
    private static func merged(_ first: SQLType?, _ second: SQLType) throws -> SQLType? {
        if first == nil || first == second { return second }
        guard case .structure(let fields)? = first, case .structure(let more) = second else {
            throw ambiguous
        }
        let known = Set(fields.map { Array($0.name.utf8) })
        return .structure(fields + more.filter { !known.contains(Array($0.name.utf8)) })
    }

    private func ownType(of node: JSONSchema.Outline) throws -> SQLType? {
        let keywords = node.keywords
        if let logical = try Self.logicalType(keywords) { return logical }
        let names = (keywords["type"].map { $0.elements ?? [$0] } ?? []).compactMap(\.text).filter {
            $0 != "null"
        }
        if names.count > 1 { throw Self.ambiguous }
        switch (
            names.first ?? (node.properties.isEmpty ? "" : "object"),
            keywords["connect.type"]?.text ?? ""
        ) {
        case ("boolean", _): return .boolean
        case ("integer", let width):
            return ["int8", "int16", "int32"].contains(width) ? .int : .bigint
        case ("number", _): return .double
        case ("string", let content): return content == "bytes" ? .bytes : .string
        case ("array", "map"):
            let entry = node.items.map { schema[$0].properties } ?? []
            return .map(try type(of: entry.first { $0.name == "value" }?.value))
        case ("array", _): return .array(try type(of: node.items))
        case ("object", "map"): return .map(try type(of: node.additionalProperties))
        case ("object", _):
            let ranks = node.properties.map {
                schema[$0.value].keywords["connect.index"]?.int ?? .max
            }
            let order = ranks.indices.sorted { (ranks[$0], $0) < (ranks[$1], $1) }
            return try walk.structure(
                order.map { (node.properties[$0].name, node.properties[$0].value) }
            ) { try type(of: $0) }
        default: return keywords["enum"] != nil || keywords["const"]?.text != nil ? .string : nil
        }
    }

    private static func logicalType(_ keywords: JSONMembers) throws -> SQLType? {
        func parameter(_ name: String) -> Int? {
            keywords["connect.parameters"]?[name]?.text.flatMap { Int($0) }
        }
        return switch keywords["title"]?.text ?? "" {
        case "org.apache.kafka.connect.data.Date": .date
        case "org.apache.kafka.connect.data.Time": .time
        case "org.apache.kafka.connect.data.Timestamp": .timestamp
        case "org.apache.kafka.connect.data.Decimal":
            try TypeWalk.decimal(
                precision: parameter("connect.decimal.precision"), scale: parameter("scale"))
        default: nil
        }
    }
}
