internal import ApusJSONText
internal import ApusSQL
internal import ApusSchemas

/// The Avro schema of a type, with ksqlDB's names and layout, so that either can continue the other's subject.
///
/// Everything below the root may be null. That includes the keys of a map, so a map is an array of entries.
enum DerivedAvroSchema {
    /// The record's name unless the statement gives one. That of `BIG_ORDERS-key` is `BigOrdersKey`.
    static func name(subject: String, isKey: Bool) -> String {
        let words = subject.split { !$0.isASCII || !$0.isLetter && !$0.isNumber }
        let key = words.map { $0.prefix(1).uppercased() + $0.dropFirst().lowercased() }.joined()
        let short = !isKey ? "KsqlDataSourceSchema" : key.first?.isLetter == true ? key : "_" + key
        return "io.confluent.ksql.avro_schemas." + short
    }

    static func schema(of type: SQLType, named name: String) throws -> ParsedSchema {
        var (budget, taken) = (SchemaBudget(), Set<String>())
        let text = try json(of: type, named: name, &taken, &budget).compact
        let schema = try ParsedSchema(SchemaSource(type: .avro, text: text), budget: &budget)
        if let flaw = schema.flaw { throw SQLSchemaProblem("in Avro, \(flaw)") }
        return schema
    }

    private static func json(
        of type: SQLType, named name: String, _ taken: inout Set<String>,
        _ budget: inout SchemaBudget
    )
        throws -> JSONValue
    {
        // Each nested name repeats those around it.
        try budget.spend(name.utf8.count)
        // The member B of A and the column A_B would have the same name.
        func unique(_ wanted: String) -> String {
            var name = wanted
            while !taken.insert(name).inserted { name += "_\(taken.count)" }
            return name
        }
        switch type {
        case .boolean: return "boolean"
        case .int: return "int"
        case .bigint: return "long"
        case .double: return "double"
        case .string: return "string"
        case .bytes: return "bytes"
        case .date: return logical("date", "Date", ["type": "int"])
        case .time: return logical("time-millis", "Time", ["type": "int"])
        case .timestamp: return logical("timestamp-millis", "Timestamp", ["type": "long"])
        case .decimal(let precision, let scale):
            let parameters: JSONValue = [
                "scale": .string("\(scale)"), "connect.decimal.precision": .string("\(precision)"),
            ]
            return logical(
                "decimal", "Decimal",
                [
                    "type": "bytes", "scale": .integer(scale), "precision": .integer(precision),
                    "connect.parameters": parameters,
                ])
        case .array(let element):
            return [
                "type": "array",
                "items": ["null", try json(of: element, named: name, &taken, &budget)],
            ]
        case .map(let value):
            let name = unique(name)
            let values = try json(of: value, named: name + "_MapValue", &taken, &budget)
            let entry: JSONValue = [
                "type": "record", "name": .string(name),
                "fields": [field("key", "string"), field("value", values)],
                "connect.internal.type": "MapEntry",
            ]
            return ["type": "array", "items": entry, "connect.name": .string(name)]
        case .structure(let members):
            let name = unique(name)
            let fields = try members.map {
                field(
                    $0.avroName,
                    try json(of: $0.type, named: "\(name)_\($0.avroName)", &taken, &budget))
            }
            return [
                "type": "record", "name": .string(name), "fields": .array(fields),
                "connect.name": .string(name),
            ]
        }
    }

    private static func field(_ name: String, _ type: JSONValue) -> JSONValue {
        ["name": .string(name), "type": ["null", type], "default": .null]
    }

    private static func logical(_ name: String, _ connectName: String, _ base: JSONMembers)
        -> JSONValue
    {
        var members = base
        members["connect.version"] = 1
        members["connect.name"] = .string("org.apache.kafka.connect.data." + connectName)
        members["logicalType"] = .string(name)
        return .object(members)
    }
}
